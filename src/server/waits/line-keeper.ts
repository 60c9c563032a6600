/**
 * The leader's side of blocking commands: it keeps the wait queues of its groups in memory, notices when their keys change, and
 * wakes waiters. It never takes an element, so a spurious or repeated wake-up costs only an attempt that gets nothing.
 *
 * Invariants:
 * - a new waiter is confirmed as queued only after a read barrier, so its timeout may reply nil without consulting the log;
 * - requests only change the queues. Notices are sent at the end of a loop iteration or in a tick, so this node's own waits may
 *   respond to them at once.
 */
import { DecodeError } from '../../base/bytes.js';
import { placesOf } from '../../base/key-places.js';
import type { NodeId } from '../../protocol/log-core.js';
import type { KeyListener } from '../../store/feed/change-feed.js';
import { commandById } from '../../store/registry.js';
import { Line, type Supply, type Waiter } from './line.js';
import type { Joining, WaitNotice, WaitRequest } from './messages.js';
import type { WaitsHost } from './types.js';
import { RENEW_MS } from './wait.js';

/** How long a queue waits for the result of a wake-up before it skips that node. */
const TURN_MS = 500;
/** A waiter that its node has not renewed for this long is dropped. */
const FORGOTTEN_MS = 3 * RENEW_MS;

export interface AddressedNotice {
  readonly to: NodeId;
  readonly logNumber: number;
  readonly notice: WaitNotice;
}

/** The waiters of one process, by their numbers. */
interface NodeWaiters {
  readonly boot: string;
  readonly waiters: Map<number, Waiter>;
}

export class LineKeeper implements KeyListener {
  readonly #host: WaitsHost;
  readonly #nodes = new Map<NodeId, NodeWaiters>();
  /** Wait queues by the hash of their key, then by their name. */
  readonly #lines = new Map<number, Map<string, Line>>();
  /** Queues to serve at the end of this loop iteration. */
  readonly #changed = new Set<Line>();
  #haveAllChanged = false;
  /** Queues to serve after the next tick, because their slot could not be read. */
  readonly #unread = new Set<Line>();
  readonly #trying = new Set<Waiter>();
  /** The waiters that have arrived in this loop iteration. */
  #arrived: Waiter[] = [];
  #notices: AddressedNotice[] = [];
  #nextTidyMs = 0;

  constructor(host: WaitsHost) {
    this.#host = host;
  }

  keyChanged(token: number): void {
    if (this.#lines.size === 0) return;
    const lines = this.#lines.get(token);
    if (lines !== undefined) for (const line of lines.values()) this.#changed.add(line);
  }

  allChanged(): void {
    this.#haveAllChanged = true;
  }

  receive(from: NodeId, logNumber: number, request: WaitRequest): void {
    const waiters = this.#waitersOf(from);
    let waiter = waiters.get(request.number);
    if (request.kind === 'leave') {
      if (waiter?.logNumber === logNumber) this.#remove(waiter);
      return;
    }
    // The waiter's slot has moved to another group that this node leads.
    if (waiter !== undefined && waiter.logNumber !== logNumber) {
      this.#remove(waiter);
      waiter = undefined;
    }
    waiter ??= this.#add(from, logNumber, request);
    if (waiter === undefined) return;
    waiter.heardAtMs = this.#host.clock.monotonicMs();
    this.#endTurnOf(waiter);
    if (request.isNew) this.#arrived.push(waiter);
    else this.#tell(waiter, { kind: 'queued', number: waiter.number });
  }

  #waitersOf(node: NodeId): Map<number, Waiter> {
    const boot = this.#host.peers.bootOf(node);
    let known = this.#nodes.get(node);
    if (known?.boot !== boot) {
      for (const waiter of known?.waiters.values() ?? []) this.#remove(waiter);
      known = { boot, waiters: new Map() };
      this.#nodes.set(node, known);
    }
    return known.waiters;
  }

  /** Queues a waiter. Returns undefined if this node does not know the bucket yet; the waiter will retry. */
  #add(node: NodeId, logNumber: number, { number, bucketId, commandId, args }: Joining): Waiter | undefined {
    const bucket = this.#host.known.bucketsById.get(bucketId);
    if (bucket === undefined) return undefined;
    // Copy the arguments, so that a long wait does not keep a whole frame in memory.
    const waiting = commandById(commandId)?.waitingOf?.(args.map((word) => Buffer.from(word)));
    if (waiting === undefined) throw new DecodeError(`command ${commandId} cannot wait`);
    const waiter: Waiter = { node, number, logNumber, lines: new Set(), turn: undefined, heardAtMs: 0 };
    for (const [index, demand] of waiting.demands.entries()) {
      const token = placesOf(bucket).tokenOf(demand.key);
      const name = `${logNumber} ${bucketId} ${demand.key.length} ${demand.key.toString('latin1')}${demand.line}`;
      const lines = this.#lines.get(token) ?? new Map<string, Line>();
      const line = lines.get(name) ?? new Line(name, logNumber, bucketId, token, demand);
      this.#lines.set(token, lines.set(name, line));
      line.add(waiter, index, demand.appetite);
      waiter.lines.add(line);
    }
    this.#waitersOf(node).set(number, waiter);
    return waiter;
  }

  #remove(waiter: Waiter): void {
    this.#endTurnOf(waiter);
    this.#nodes.get(waiter.node)?.waiters.delete(waiter.number);
    for (const line of waiter.lines) {
      line.remove(waiter);
      if (!line.isEmpty) continue;
      const lines = this.#lines.get(line.token)!;
      lines.delete(line.name);
      if (lines.size === 0) this.#lines.delete(line.token);
    }
    waiter.lines.clear();
  }

  #endTurnOf(waiter: Waiter): void {
    waiter.turn?.line.trying.delete(waiter);
    waiter.turn = undefined;
    this.#trying.delete(waiter);
    for (const line of waiter.lines) this.#changed.add(line);
  }

  /** Serves the queues that have changed, and returns the notices to send. */
  serve(): readonly AddressedNotice[] {
    if (this.#haveAllChanged) for (const token of this.#lines.keys()) this.keyChanged(token);
    this.#haveAllChanged = false;
    if (this.#arrived.length > 0) this.#admitArrived();
    for (const line of this.#changed) {
      const supply = line.isEmpty ? 0 : this.#supplyOf(line);
      if (typeof supply === 'number') for (const waiter of line.next(supply)) this.#call(waiter, line, true);
    }
    if (this.#changed.size > 0) this.#changed.clear();
    const notices = this.#notices;
    if (notices.length > 0) this.#notices = [];
    return notices;
  }

  #supplyOf(line: Line): Supply {
    const replica = this.#host.logs.data(line.logNumber);
    let supply: Supply = 'unknown';
    if (replica?.isReady === true) {
      replica.machine.feed.listener = this;
      supply = line.supplyIn(replica.machine);
    }
    if (supply === 'unknown') this.#unread.add(line);
    return supply;
  }

  /** Confirms the new waiters for which nothing is available. They share one read barrier per log. */
  #admitArrived(): void {
    const byLog = new Map<number, Waiter[]>();
    for (const waiter of this.#arrived) {
      if (!this.#findsNothing(waiter)) continue;
      const waiters = byLog.get(waiter.logNumber) ?? [];
      byLog.set(waiter.logNumber, waiters);
      waiters.push(waiter);
    }
    this.#arrived = [];
    for (const [logNumber, waiters] of byLog)
      this.#host.logs.data(logNumber)?.awaitPresent({
        passed: () => {
          for (const waiter of waiters)
            if (this.#findsNothing(waiter)) this.#tell(waiter, { kind: 'queued', number: waiter.number });
        },
        // The waiters' nodes will retry.
        refused: () => {},
      });
  }

  /** Returns whether a new waiter has to wait. It is woken at once if its command would fail, or if there is enough for all waiters. */
  #findsNothing(waiter: Waiter): boolean {
    if (waiter.turn !== undefined || waiter.lines.size === 0) return false;
    for (const line of waiter.lines) {
      const supply = this.#supplyOf(line);
      if (supply === 'unknown') return false;
      if (supply === 'other-type' || line.hasSpareFor(waiter, supply)) {
        this.#call(waiter, line, false);
        return false;
      }
    }
    return true;
  }

  #call(waiter: Waiter, line: Line, isInOrder: boolean): void {
    waiter.turn = { line, isInOrder, dueMs: this.#host.clock.monotonicMs() + TURN_MS, isOverdue: false };
    line.trying.add(waiter);
    this.#trying.add(waiter);
    this.#tell(waiter, { kind: 'turn', number: waiter.number, demand: line.demandOf(waiter) });
  }

  #tell({ node, logNumber }: Waiter, notice: WaitNotice): void {
    this.#notices.push({ to: node, logNumber, notice });
  }

  tick(nowMs: number): void {
    const { self, peers } = this.#host;
    for (const line of this.#unread) this.#changed.add(line);
    this.#unread.clear();
    for (const waiter of this.#trying) {
      const turn = waiter.turn!;
      const isDue = nowMs >= turn.dueMs;
      if (!turn.isOverdue && (isDue || (waiter.node !== self && !peers.connected(waiter.node)))) {
        turn.isOverdue = true;
        for (const line of waiter.lines) this.#changed.add(line);
      }
      if (!isDue) continue;
      // The wake-up or its result may have been lost, so send it again.
      turn.dueMs = nowMs + TURN_MS;
      this.#tell(waiter, { kind: 'turn', number: waiter.number, demand: turn.line.demandOf(waiter) });
    }
    if (nowMs < this.#nextTidyMs) return;
    this.#nextTidyMs = nowMs + RENEW_MS;
    for (const { waiters } of this.#nodes.values())
      for (const waiter of waiters.values())
        if (nowMs - waiter.heardAtMs > FORGOTTEN_MS) this.#remove(waiter);
  }
}
