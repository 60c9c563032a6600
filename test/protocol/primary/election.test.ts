/** A member without a state must not get elected over the last member that has one, which would then drop it. */
import { expect, it } from 'vitest';
import { PrimaryCore } from '../../../src/protocol/primary/core.js';
import { MemoryLog } from '../raft/memory-log.js';

const ELECTION_TIMEOUT_MS = 150;

it.each([
  ['is the beginning of its own', 1, true],
  ['has another entry at the same index', 2, false],
  ['is longer, in an earlier term', 3, false],
])(
  "a member without a state, where the candidate's log %s (%i entries), campaigns: %s",
  (_case, lastIndex, campaigns) => {
    const log = new MemoryLog();
    log.append([1, 2].map((index) => ({ index, term: index, payload: Buffer.alloc(0) })));
    const core = new PrimaryCore({
      ...{
        id: 'n1',
        log,
        hardState: { ...log.hardState, term: 2 },
        appliedIndex: 0,
        nowMs: 0,
        random: () => 0,
      },
      configuration: { index: 0, configuration: { voters: ['n1', 'n2', 'n3'], outgoing: [], learners: [] } },
      ...{
        electionTimeoutMs: ELECTION_TIMEOUT_MS,
        heartbeatIntervalMs: 30,
        maxClockDrift: 0.1,
        leaseReads: false,
      },
      ...{
        maxAppendBytes: 64,
        maxInflightAppends: 4,
        maxInflightAppendBytes: 128,
        maxUncommittedBytes: 2000,
      },
    });
    core.setYieldsToOthers(true);
    let nowMs = 0;
    const passElectionTimeouts = (): void => {
      for (const endMs = nowMs + 3 * ELECTION_TIMEOUT_MS; nowMs < endMs; nowMs += 10) core.tick(nowMs);
    };
    passElectionTimeouts();

    core.step('n2', { kind: 'pre-vote-request', term: 3, lastIndex, lastTerm: 1, force: false }, nowMs);
    expect(core.takeEffects().messages).toMatchObject([
      { to: 'n2', message: { kind: 'pre-vote-response', granted: false } },
    ]);
    passElectionTimeouts();
    expect(core.status().role).toBe(campaigns ? 'pre-candidate' : 'follower');
  },
);
