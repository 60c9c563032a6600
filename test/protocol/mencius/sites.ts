/**
 * Three sites far from each other, each with a member of one group and a client that writes without pause. Time is virtual: a message takes
 * half of what a round trip between its sites does, a sync a fifth of a millisecond, and the rest nothing.
 */
import type { LogCore, NodeId } from '../../../src/protocol/log-core.js';
import type { LogCoreOptions } from '../../../src/protocol/log-core-options.js';
import { seededRandom } from '../../support/seeded-random.js';
import { MemoryLog } from '../raft/memory-log.js';

export const SITES: readonly NodeId[] = ['a', 'b', 'c'];
/** Round-trip times between the sites. */
const DISTANCES_MS: Readonly<Record<string, number>> = { ab: 50, ac: 80, bc: 120 };
const SYNC_MS = 0.2;
const TICK_MS = 10;
const LONGEST_MS = 100_000;
const ELECTION_TIMEOUT_MS = 1000;

function oneWayMs(from: NodeId, to: NodeId): number {
  return from === to ? 0 : DISTANCES_MS[[from, to].sort().join('')]! / 2;
}

class Site {
  readonly id: NodeId;
  readonly log = new MemoryLog();
  readonly core: LogCore;
  /** Callbacks that wait for an entry, by its index. */
  readonly waiting = new Map<number, () => void>();
  isBusy = false;

  constructor(
    id: NodeId,
    createCore: (options: LogCoreOptions) => LogCore,
    random: () => number,
    leader: NodeId | undefined,
  ) {
    this.id = id;
    this.core = createCore({
      id,
      configuration: { index: 0, configuration: { voters: SITES, outgoing: [], learners: [] } },
      log: this.log,
      hardState: this.log.hardState,
      appliedIndex: 0,
      electionTimeoutMs: ELECTION_TIMEOUT_MS,
      ...(id === leader ? { firstElectionWaitMs: 1 } : {}),
      heartbeatIntervalMs: 100,
      maxAppendBytes: 1 << 20,
      maxInflightAppends: 64,
      maxInflightAppendBytes: 1 << 24,
      maxUncommittedBytes: 1 << 24,
      leaseReads: false,
      maxClockDrift: 0.1,
      random,
      nowMs: 0,
    });
  }
}

export class Sites {
  nowMs = 0;
  readonly #sites: ReadonlyMap<NodeId, Site>;
  #events: { readonly atMs: number; readonly order: number; readonly run: () => void }[] = [];
  #order = 0;

  /** `leader`: the member that leads, in protocols with a leader. */
  constructor(createCore: (options: LogCoreOptions) => LogCore, leader?: NodeId) {
    const random = seededRandom(1);
    this.#sites = new Map(SITES.map((id) => [id, new Site(id, createCore, random, leader)]));
    for (const site of this.#sites.values()) this.#tick(site);
  }

  #tick(site: Site): void {
    site.core.tick(this.nowMs);
    this.#work(site);
    this.#later(TICK_MS, () => this.#tick(site));
  }

  #later(delayMs: number, run: () => void): void {
    this.#events.push({ atMs: this.nowMs + delayMs, order: this.#order++, run });
  }

  #until(isOver: () => boolean): void {
    const deadlineMs = this.nowMs + LONGEST_MS;
    while (!isOver()) {
      if (this.nowMs > deadlineMs) throw new Error('what was waited for does not happen');
      this.#events.sort((left, right) => right.atMs - left.atMs || right.order - left.order);
      const event = this.#events.pop()!;
      this.nowMs = event.atMs;
      event.run();
    }
  }

  /** Waits until this site leads. */
  elect(id: NodeId): void {
    const { core } = this.#sites.get(id)!;
    this.#until(() => core.status().role === 'leader' && core.status().commitIndex > 0);
  }

  /** Returns the mean write latency by site. `leader` takes all writes; if it is undefined, each site takes those of its own client. */
  writeMs(leader: NodeId | undefined, durationMs: number): readonly number[] {
    const untilMs = this.nowMs + durationMs;
    const times = SITES.map((): number[] => []);
    for (const [rank, id] of SITES.entries()) this.#write(id, leader ?? id, times[rank]!);
    this.#until(() => this.nowMs >= untilMs);
    return times.map((all) => all.reduce((sum, ms) => sum + ms, 0) / all.length);
  }

  #write(client: NodeId, at: NodeId, times: number[]): void {
    const begunAtMs = this.nowMs;
    const site = this.#sites.get(at)!;
    this.#later(oneWayMs(client, at), () => {
      const outcome = site.core.propose(Buffer.from(`${client} ${begunAtMs}`), this.nowMs);
      if (!outcome.accepted) {
        this.#later(1, () => this.#write(client, at, times));
        return;
      }
      site.waiting.set(outcome.index, () =>
        this.#later(oneWayMs(at, client), () => {
          times.push(this.nowMs - begunAtMs);
          this.#write(client, at, times);
        }),
      );
      this.#work(site);
    });
  }

  /** One iteration of a site's event loop. */
  #work(site: Site): void {
    if (site.isBusy) return;
    site.isBusy = true;
    this.#later(0, () => {
      site.isBusy = false;
      const { core, log } = site;
      if (!core.hasEffects()) return;
      const effects = core.takeEffects();
      const send = ({ to, message }: (typeof effects.messages)[number]): void =>
        this.#later(oneWayMs(site.id, to), () => {
          const receiver = this.#sites.get(to)!;
          receiver.core.step(site.id, message, this.nowMs);
          this.#work(receiver);
        });
      for (const outgoing of effects.messages) send(outgoing);
      if (effects.hardState !== undefined) log.saveHardState(effects.hardState);
      log.append(effects.entries);
      const last = effects.entries.at(-1);
      if (effects.hardState !== undefined || last !== undefined || effects.messagesAfterPersist.length > 0)
        this.#later(SYNC_MS, () => {
          core.persisted(last?.index ?? 0, last?.term ?? 0);
          for (const outgoing of effects.messagesAfterPersist) send(outgoing);
          this.#work(site);
        });
      for (const { index } of effects.committed) {
        site.waiting.get(index)?.();
        site.waiting.delete(index);
      }
      if (effects.committed.length > 0) core.applied(effects.committed.at(-1)!.index);
      this.#work(site);
    });
  }
}
