/**
 * Runs nodes as child processes. A node that dies is started again after a pause, which grows with each further death. `quoin up`
 * uses this class for the nodes of a local cluster, and `quoin supervisor` and `quoin start --processes` for those of a machine.
 */
import type { SpawnedNode } from './node-process.js';

/** How long a node may take to stop before it is killed. */
const STOP_GRACE_MS = 10_000;
const FIRST_BACKOFF_MS = 500;
const LAST_BACKOFF_MS = 30_000;
/** After running for this long, a node that dies restarts with the first back-off again. */
const STEADY_MS = 60_000;

/** Called when a node has exited although this class did not stop it. Returns whether to restart it after `backoffMs`. */
type OnDeath<Spec, Child> = (child: Child, backoffMs: number, node: Spec) => boolean;

export class NodeProcessPool<Spec extends { readonly id: string }, Child extends SpawnedNode> {
  readonly #launch: (node: Spec) => Child;
  readonly #onDeath: OnDeath<Spec, Child>;
  /** The current or last process of each node. */
  readonly #processes = new Map<string, Child>();
  readonly #restarts = new Map<string, NodeJS.Timeout>();
  /** Processes that this class has asked to stop. */
  readonly #stopped = new WeakSet<Child>();

  constructor(launch: (node: Spec) => Child, onDeath: OnDeath<Spec, Child>) {
    this.#launch = launch;
    this.#onDeath = onDeath;
  }

  start(node: Spec): void {
    clearTimeout(this.#restarts.get(node.id));
    this.#start(node, FIRST_BACKOFF_MS);
  }

  #start(node: Spec, backoffMs: number): void {
    const started = performance.now();
    const child = this.#launch(node);
    this.#processes.set(node.id, child);
    void child.exited.then(() => {
      if (this.#stopped.has(child)) return;
      const pauseMs = performance.now() - started >= STEADY_MS ? FIRST_BACKOFF_MS : backoffMs;
      if (this.#onDeath(child, pauseMs, node)) this.#startLater(node, pauseMs);
    });
  }

  #startLater(node: Spec, pauseMs: number): void {
    const timer = setTimeout(() => {
      this.#restarts.delete(node.id);
      this.#start(node, Math.min(pauseMs * 2, LAST_BACKOFF_MS));
    }, pauseMs);
    this.#restarts.set(node.id, timer);
  }

  get(id: string): Child | undefined {
    return this.#processes.get(id);
  }

  all(): readonly Child[] {
    return [...this.#processes.values()];
  }

  /** Forgets a node that has ended. */
  forget(id: string): void {
    this.#processes.delete(id);
  }

  /** Asks a node to stop, and kills it when it does not in time. It stays down. */
  async stop(id: string): Promise<void> {
    const child = this.#end(id, 'SIGTERM');
    const grace = setTimeout(() => child?.kill('SIGKILL'), STOP_GRACE_MS);
    await child?.exited;
    clearTimeout(grace);
  }

  /** Ends a node at once. It stays down. */
  async kill(id: string): Promise<void> {
    await this.#end(id, 'SIGKILL')?.exited;
  }

  /** With `waitsForever` no node is killed for being slow. */
  async stopAll({ waitsForever = false } = {}): Promise<void> {
    const ids = [...this.#processes.keys()];
    await Promise.all(
      ids.map(async (id) => await (waitsForever ? this.#end(id, 'SIGTERM')?.exited : this.stop(id))),
    );
  }

  killAll(): void {
    for (const id of this.#processes.keys()) this.#end(id, 'SIGKILL');
  }

  #end(id: string, signal: NodeJS.Signals): Child | undefined {
    clearTimeout(this.#restarts.get(id));
    this.#restarts.delete(id);
    const child = this.#processes.get(id);
    if (child === undefined) return undefined;
    this.#stopped.add(child);
    child.kill(signal);
    return child;
  }
}
