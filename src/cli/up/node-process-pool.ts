/**
 * Runs nodes as child processes. A node that dies is started again after a pause, which grows with each further death. `quoin up`
 * uses this class for the nodes of a local cluster, and `quoin supervisor` for those of its machine.
 */
import type { NodeLayout } from './layout.js';
import { NodeProcess } from './node-process.js';

/** How long a node may take to stop before it is killed. */
const STOP_GRACE_MS = 10_000;
const FIRST_BACKOFF_MS = 500;
const LAST_BACKOFF_MS = 30_000;
/** After running for this long, a node that dies restarts with the first back-off again. */
const STEADY_MS = 60_000;

/** Called when a node has exited although this class did not stop it. Returns whether to restart it after `backoffMs`. */
export type OnDeath = (child: NodeProcess, backoffMs: number) => boolean;

export class NodeProcessPool {
  readonly #overrides: readonly string[];
  readonly #onDeath: OnDeath;
  /** The current or last process of each node. */
  readonly #processes = new Map<string, NodeProcess>();
  readonly #restarts = new Map<string, NodeJS.Timeout>();
  /** Processes that this class has asked to stop. */
  readonly #stopped = new WeakSet<NodeProcess>();

  /** `overrides` are `key=value` texts for the configuration of every node. */
  constructor(overrides: readonly string[], onDeath: OnDeath) {
    this.#overrides = overrides;
    this.#onDeath = onDeath;
  }

  start(node: NodeLayout): void {
    clearTimeout(this.#restarts.get(node.id));
    this.#start(node, FIRST_BACKOFF_MS);
  }

  #start(node: NodeLayout, backoffMs: number): void {
    const started = performance.now();
    const child = new NodeProcess(node, this.#overrides);
    this.#processes.set(node.id, child);
    void child.exited.then(() => {
      if (this.#stopped.has(child)) return;
      const pauseMs = performance.now() - started >= STEADY_MS ? FIRST_BACKOFF_MS : backoffMs;
      if (this.#onDeath(child, pauseMs)) this.#startLater(node, pauseMs);
    });
  }

  #startLater(node: NodeLayout, pauseMs: number): void {
    const timer = setTimeout(() => {
      this.#restarts.delete(node.id);
      this.#start(node, Math.min(pauseMs * 2, LAST_BACKOFF_MS));
    }, pauseMs);
    this.#restarts.set(node.id, timer);
  }

  get(id: string): NodeProcess | undefined {
    return this.#processes.get(id);
  }

  all(): readonly NodeProcess[] {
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

  async stopAll(): Promise<void> {
    await Promise.all([...this.#processes.keys()].map((id) => this.stop(id)));
  }

  killAll(): void {
    for (const id of this.#processes.keys()) this.#end(id, 'SIGKILL');
  }

  #end(id: string, signal: NodeJS.Signals): NodeProcess | undefined {
    clearTimeout(this.#restarts.get(id));
    this.#restarts.delete(id);
    const child = this.#processes.get(id);
    if (child === undefined) return undefined;
    this.#stopped.add(child);
    child.kill(signal);
    return child;
  }
}
