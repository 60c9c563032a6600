/** One core, `n1`, with everything around it played by the test. */
import { expect } from 'vitest';
import { encodeConfiguration } from '../../../src/protocol/configuration-codec.js';
import type { Configuration, HardState, LogEntry, NodeId } from '../../../src/protocol/log-core.js';
import type { LogCoreOptions } from '../../../src/protocol/log-core-options.js';
import { RaftCore } from '../../../src/protocol/raft/core.js';
import type { OutgoingRaftMessage, RaftEffects, RaftMessage } from '../../../src/protocol/raft/types.js';
import { MemoryLog } from './memory-log.js';

export const ELECTION_TIMEOUT_MS = 100;

interface Setup {
  readonly voters?: readonly NodeId[];
  /** Terms of the entries 1, 2, ... in the log. */
  readonly terms?: readonly number[];
  readonly hardState?: HardState;
  readonly appliedIndex?: number;
  readonly options?: Partial<LogCoreOptions>;
}

export class Bench {
  readonly log = new MemoryLog();
  core: RaftCore;
  nowMs = 0;
  readonly #setup: Setup;

  constructor(setup: Setup = {}) {
    this.#setup = setup;
    const terms = setup.terms ?? [];
    this.log.append(terms.map((term, i) => entry(i + 1, term)));
    this.log.saveHardState(setup.hardState ?? { term: terms.at(-1) ?? 0, votedFor: '' });
    this.core = this.#start();
  }

  /** A process that starts with what is in the log. */
  restart(): void {
    this.core = this.#start();
  }

  #start(): RaftCore {
    const setup = this.#setup;
    return new RaftCore({
      id: 'n1',
      configuration: {
        index: setup.appliedIndex ?? 0,
        configuration: plain(setup.voters ?? ['n1', 'n2', 'n3']),
      },
      log: this.log,
      hardState: this.log.hardState,
      appliedIndex: setup.appliedIndex ?? 0,
      electionTimeoutMs: ELECTION_TIMEOUT_MS,
      heartbeatIntervalMs: 20,
      maxAppendBytes: 1000,
      maxInflightAppends: 8,
      maxInflightAppendBytes: 8000,
      maxUncommittedBytes: 10_000,
      leaseReads: false,
      maxClockDrift: 0.1,
      random: () => 0,
      nowMs: this.nowMs,
      ...setup.options,
    });
  }

  /** Takes effects and writes them; the disk is not durable until `persist`. */
  take(): RaftEffects {
    const effects = this.core.takeEffects();
    this.log.append(effects.entries);
    if (effects.hardState !== undefined) this.log.saveHardState(effects.hardState);
    return effects;
  }

  /** Proposes an entry, and returns the effects. */
  propose(text: string): RaftEffects {
    expect(this.core.propose(Buffer.from(text), this.nowMs).accepted).toBe(true);
    return this.take();
  }

  persist(): void {
    this.core.persisted(this.log.lastIndex(), this.log.term(this.log.lastIndex()));
  }

  /** Delivers a message and returns all messages sent in response, once durable. */
  step(from: NodeId, message: RaftMessage): OutgoingRaftMessage[] {
    this.core.step(from, message, this.nowMs);
    const effects = this.take();
    this.persist();
    return [...effects.messages, ...effects.messagesAfterPersist];
  }

  answer(from: NodeId, message: RaftMessage): RaftMessage | undefined {
    return this.step(from, message).find(({ to }) => to === from)?.message;
  }

  elapse(durationMs: number): RaftEffects[] {
    const all: RaftEffects[] = [];
    for (const endMs = this.nowMs + durationMs; this.nowMs < endMs;) {
      this.nowMs += 10;
      this.core.tick(this.nowMs);
      if (this.core.hasEffects()) all.push(this.take());
    }
    return all;
  }

  lead(): void {
    this.elapse(ELECTION_TIMEOUT_MS);
    const { term } = this.core.status();
    const supporters = this.core.status().configuration.voters.filter((id) => id !== 'n1');
    for (const kind of ['pre-vote-response', 'vote-response'] as const)
      for (const id of supporters) this.step(id, { kind, term: term + 1, granted: true });
    expect(this.core.status().role).toBe('leader');
  }
}

/** Returns a leader whose term has begun, and whose followers keep up. */
export function leadingBench(setup: Setup = {}): Bench {
  const bench = new Bench(setup);
  bench.lead();
  const { term, lastIndex, matchIndexes } = bench.core.status();
  for (const id of matchIndexes.keys()) bench.step(id, accepted(term, lastIndex));
  expect(bench.core.status().commitIndex).toBe(lastIndex);
  bench.take();
  return bench;
}

/** Returns the messages of one kind in these effects, each with its receiver. */
export function listSent(
  effects: readonly RaftEffects[],
  kind: RaftMessage['kind'],
): (RaftMessage & { to: NodeId })[] {
  return effects
    .flatMap(({ messages, messagesAfterPersist }) => [...messages, ...messagesAfterPersist])
    .flatMap(({ to, message }) => (message.kind === kind ? [{ ...message, to }] : []));
}

export function configured(index: number, term: number, configuration: Configuration): LogEntry {
  return { index, term, payload: encodeConfiguration(configuration) };
}

export function plain(voters: readonly NodeId[]): Configuration {
  return { voters, outgoing: [], learners: [] };
}

export function entry(index: number, term: number, text = ''): LogEntry {
  return { index, term, payload: Buffer.from(text) };
}

export function append(
  term: number,
  previous: readonly [index: number, term: number],
  entries: readonly LogEntry[],
  commitIndex = 0,
): RaftMessage {
  return {
    kind: 'append-request',
    term,
    previousIndex: previous[0],
    previousTerm: previous[1],
    commitIndex,
    entries,
  };
}

export function accepted(term: number, index: number): RaftMessage {
  return { kind: 'append-response', term, success: true, index, hintIndex: 0, hintTerm: 0 };
}

export function voteRequest(term: number, lastIndex: number, lastTerm: number, force = false): RaftMessage {
  return { kind: 'vote-request', term, lastIndex, lastTerm, force };
}

export function preVoteRequest(term: number, lastIndex: number, lastTerm: number): RaftMessage {
  return { kind: 'pre-vote-request', term, lastIndex, lastTerm, force: false };
}

export function rejected(term: number, index: number, hintIndex: number, hintTerm: number): RaftMessage {
  return { kind: 'append-response', term, success: false, index, hintIndex, hintTerm };
}

export function heartbeat(term: number, commitIndex = 0, readRound = 0): RaftMessage {
  return { kind: 'heartbeat', term, commitIndex, readRound };
}

export function heartbeatResponse(term: number, readRound = 0): RaftMessage {
  return { kind: 'heartbeat-response', term, readRound };
}
