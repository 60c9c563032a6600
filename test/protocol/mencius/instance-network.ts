/**
 * Members that decide instances over a simulated network: messages are delayed, lost, duplicated and reordered, links are cut one
 * way, and members lose unsynced state. A seed determines the run. Messages are counted.
 */
import type { NodeId } from '../../../src/protocol/log-core.js';
import { Instances } from '../../../src/protocol/mencius/instances.js';
import { type PromisedRange, Promises } from '../../../src/protocol/mencius/promises.js';
import type { InstanceMessage } from '../../../src/protocol/mencius/types.js';
import { seededRandom } from '../../support/seeded-random.js';

const TICK_MS = 10;

export interface InstanceNetworkOptions {
  readonly members?: number;
  readonly seed?: number;
  readonly isPlainPaxos?: boolean;
  readonly lossRate?: number;
  readonly repeatRate?: number;
  readonly maxDelayMs?: number;
  readonly syncMs?: number;
}

interface Durable {
  readonly contents: Map<number, Buffer>;
  ranges: readonly PromisedRange[];
  highestBallot: number;
}

class MemberNode {
  instances!: Instances;
  life = 0;
  readonly durable: Durable = { contents: new Map(), ranges: [], highestBallot: 0 };
  readonly now: { to: NodeId; message: InstanceMessage }[] = [];
  afterPersist: { to: NodeId; message: InstanceMessage }[] = [];
}

export class InstanceNetwork {
  readonly ids: readonly NodeId[];
  nowMs = 0;
  messages = 0;
  lossRate: number;
  /** The members whose proposed value was displaced, with the instance. */
  readonly displaced: string[] = [];
  /** Return false to drop the message. */
  filter: (from: NodeId, to: NodeId, message: InstanceMessage) => boolean = () => true;
  readonly #options: InstanceNetworkOptions;
  readonly #nodes = new Map<NodeId, MemberNode>();
  readonly #random: () => number;
  #events: { atMs: number; order: number; run: () => void }[] = [];
  #order = 0;
  /** What was decided first, by instance. */
  readonly #decided = new Map<number, string>();

  constructor(options: InstanceNetworkOptions = {}) {
    this.#options = options;
    this.#random = seededRandom(options.seed ?? 1);
    this.lossRate = options.lossRate ?? 0;
    this.ids = Array.from({ length: options.members ?? 3 }, (_, i) => `n${i + 1}`);
    for (const id of this.ids) {
      this.#nodes.set(id, new MemberNode());
      this.start(id);
    }
  }

  at(id: NodeId): Instances {
    return this.#nodes.get(id)!.instances;
  }

  /** Starts a member from its durable state. */
  start(id: NodeId): void {
    const node = this.#nodes.get(id)!;
    const { contents, ranges, highestBallot } = node.durable;
    node.now.length = 0;
    node.afterPersist = [];
    node.instances = new Instances({
      id,
      members: this.ids,
      retryMs: 50,
      random: this.#random,
      isPlainPaxos: this.#options.isPlainPaxos === true,
      promises: new Promises(ranges, highestBallot),
      sender: {
        send: (to, message) => node.now.push({ to, message }),
        sendWithNext: (to, message) => node.now.push({ to, message }),
        sendAfterPersist: (to, message) => node.afterPersist.push({ to, message }),
      },
    });
    for (const [index, payload] of contents) node.instances.recover(index, payload, true);
    // As in the core, an accepted no-op is known from its ballot alone.
    for (let index = 1; index <= node.instances.promises.reach; index++)
      if (!contents.has(index)) node.instances.recover(index, Buffer.alloc(0), true);
    const life = ++node.life;
    const tick = (): void => {
      if (node.life !== life) return;
      node.instances.tick(this.nowMs);
      this.#flush(id);
      this.later(TICK_MS, tick);
    };
    this.later(TICK_MS * this.#random(), tick);
  }

  /** Crashes the member, which loses its unsynced state. */
  crash(id: NodeId): void {
    this.#nodes.get(id)!.life++;
  }

  do(id: NodeId, work: (instances: Instances) => void): void {
    work(this.at(id));
    this.#flush(id);
  }

  propose(id: NodeId, index: number, value: string): void {
    this.do(id, (instances) => instances.start(index, Buffer.from(value), this.nowMs));
  }

  revoke(id: NodeId, index: number): void {
    const turns = { from: index, through: index, step: this.ids.length };
    this.do(id, (instances) => instances.revoke(turns, this.nowMs));
  }

  later(delayMs: number, run: () => void): void {
    this.#events.push({ atMs: this.nowMs + delayMs, order: this.#order++, run });
  }

  /** Returns the value as text, '' for a no-op, or undefined if this member has not decided it. */
  valueAt(id: NodeId, index: number): string | undefined {
    const status = this.at(id).status(index);
    return status.kind === 'decided' ? status.payload!.toString() : undefined;
  }

  decidedBy(index: number): number {
    return this.ids.filter((id) => this.valueAt(id, index) !== undefined).length;
  }

  until(what: string, condition: () => boolean, withinMs = 60_000): void {
    const deadlineMs = this.nowMs + withinMs;
    while (!condition()) {
      if (this.nowMs > deadlineMs)
        throw new Error(`it did not come to pass within ${withinMs} ms that ${what}`);
      this.#stepOnce();
    }
  }

  /** Waits until `members` members know the instance's value; returns it. */
  decide(index: number, members = this.ids.length): string {
    this.until(`${members} members know instance ${index}`, () => this.decidedBy(index) >= members);
    return this.#decided.get(index)!;
  }

  pass(ms: number): void {
    const untilMs = this.nowMs + ms;
    this.until('time passed', () => this.nowMs >= untilMs, ms + 1000);
  }

  #stepOnce(): void {
    let next = 0;
    for (let i = 1; i < this.#events.length; i++) {
      const [a, b] = [this.#events[i]!, this.#events[next]!];
      if (a.atMs < b.atMs || (a.atMs === b.atMs && a.order < b.order)) next = i;
    }
    const [event] = this.#events.splice(next, 1);
    this.nowMs = Math.max(this.nowMs, event!.atMs);
    event!.run();
  }

  #flush(id: NodeId): void {
    const node = this.#nodes.get(id)!;
    const { instances, life } = node;
    for (const { to, message } of node.now.splice(0)) this.#post(id, to, message);
    if (!instances.hasChanges && node.afterPersist.length === 0) return;
    const { changed, toSelf, displaced } = instances.takeChanges();
    for (const index of displaced) this.displaced.push(`${id}: ${index}`);
    const { ranges, highestBallot } = instances.promises.take();
    const contents = [...changed].map((index) => [index, instances.getContent(index)] as const);
    const promises = node.afterPersist;
    node.afterPersist = [];
    this.later(this.#options.syncMs ?? 1, () => {
      if (node.life !== life) return;
      for (const [index, payload] of contents) node.durable.contents.set(index, payload);
      node.durable.ranges = ranges;
      node.durable.highestBallot = highestBallot;
      for (const { to, message } of promises) this.#post(id, to, message);
      for (const message of toSelf) instances.step(id, message, this.nowMs);
      this.#flush(id);
    });
  }

  #post(from: NodeId, to: NodeId, message: InstanceMessage): void {
    this.messages++;
    if (!this.filter(from, to, message) || this.#random() < this.lossRate) return;
    const done = this.at(from).getDoneIndex(from);
    const { maxDelayMs = 2, repeatRate = 0 } = this.#options;
    const copies = this.#random() < repeatRate ? 2 : 1;
    for (let i = 0; i < copies; i++)
      this.later(0.5 + this.#random() * maxDelayMs, () => {
        const node = this.#nodes.get(to)!;
        node.instances.heardDone(from, done);
        node.instances.step(from, message, this.nowMs);
        this.#flush(to);
        this.#check(to, message);
      });
  }

  /** Checks that no member decides a value other than the first one decided. */
  #check(id: NodeId, { range }: InstanceMessage): void {
    for (let index = range.from; index <= range.through; index += range.step) {
      const value = this.valueAt(id, index);
      if (value === undefined) continue;
      const first = this.#decided.get(index) ?? value;
      this.#decided.set(index, first);
      if (first !== value) throw new Error(`instance ${index} holds '${first}' and, at ${id}, '${value}'`);
    }
  }
}
