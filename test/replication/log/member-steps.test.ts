import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import type { Configuration, LogStatus } from '../../../src/protocol/log-core.js';
import { type MemberStep, nextMemberStep } from '../../../src/replication/log/leadership/member-steps.js';

const COMMIT_INDEX = 10;

/** As the leader n1 sees it. `behind`: members that have not caught up; `silent`: those that do not answer. */
function statusOf(
  configuration: Partial<Configuration>,
  {
    behind = [],
    silent = [],
    ...changes
  }: { behind?: string[]; silent?: string[] } & Partial<LogStatus> = {},
): LogStatus {
  const whole: Configuration = { voters: [], outgoing: [], learners: [], ...configuration };
  const others = [...whole.voters, ...whole.learners].filter((member) => member !== 'n1');
  return {
    role: 'leader',
    term: 1,
    leader: 'n1',
    commitIndex: COMMIT_INDEX,
    appliedIndex: COMMIT_INDEX,
    lastIndex: COMMIT_INDEX,
    configuration: whole,
    configurationIndex: 1,
    matchIndexes: new Map(others.map((id) => [id, behind.includes(id) ? 1 : COMMIT_INDEX])),
    activePeers: new Set(others.filter((id) => !silent.includes(id))),
    ...changes,
  };
}

const stepTo = (wanted: readonly string[], status: LogStatus, gone: readonly string[] = []): MemberStep =>
  nextMemberStep(wanted, status, (member) => gone.includes(member));

describe('the next step of a membership change', () => {
  test('is none if the voters are the target members', () => {
    expect(stepTo(['n2', 'n1'], statusOf({ voters: ['n1', 'n2'] }))).toBe('settled');
  });

  test('waits for a change in flight', () => {
    const joint = statusOf({ voters: ['n1', 'n2'], outgoing: ['n1'] });
    expect(stepTo(['n1'], joint)).toBe('wait');
    expect(stepTo(['n1'], statusOf({ voters: ['n1', 'n2'] }, { configurationIndex: 11 }))).toBe('wait');
  });

  test('adds a new member as a learner, and swaps it for a leaving voter once it has caught up', () => {
    const wanted = ['n1', 'n2', 'n4'];
    const voters = ['n1', 'n2', 'n3'];
    expect(stepTo(wanted, statusOf({ voters }))).toEqual({ voters, learners: ['n4'] });
    const learning = { voters, learners: ['n4'] };
    expect(stepTo(wanted, statusOf(learning, { behind: ['n4'] }))).toBe('wait');
    expect(stepTo(wanted, statusOf(learning, { silent: ['n4'] }))).toBe('wait');
    expect(stepTo(wanted, statusOf(learning))).toEqual({ voters: wanted, learners: [] });
  });

  test('promotes a log replica after the data nodes', () => {
    const isLogMember = (member: string): boolean => member === 'l1';
    const step = (learners: readonly string[], behind: string[]): MemberStep => {
      const status = statusOf({ voters: ['n1'], learners }, { behind });
      return nextMemberStep(['n1', 'n2', 'l1'], status, () => false, isLogMember);
    };
    expect(step(['n2', 'l1'], ['n2'])).toBe('wait');
    expect(step(['n2', 'l1'], [])).toEqual({ voters: ['n1', 'n2'], learners: ['l1'] });
  });

  test('keeps an old voter for an unresponsive learner, and removes a dead voter first', () => {
    const status = statusOf({ voters: ['n1', 'n2', 'n3'], learners: ['n4', 'n5'] }, { silent: ['n5', 'n3'] });
    expect(stepTo(['n1', 'n4', 'n5'], status)).toEqual({
      voters: ['n1', 'n2', 'n4'],
      learners: ['n5'],
    });
  });

  test('removes a voter with a lost disk before the leader or any live voter', () => {
    const learners = ['n3@new', 'n4', 'n5'];
    const status = statusOf({ voters: ['n1', 'n2', 'n3'], learners });
    expect(stepTo(learners, status, ['n3'])).toEqual({
      voters: ['n1', 'n2', 'n3@new'],
      learners: ['n4', 'n5'],
    });
    expect(stepTo(learners, status)).toMatchObject({ voters: ['n1', 'n3', 'n3@new'] });
  });
});

test('membership steps reach any target without shrinking the group on the way', async () => {
  const members = fc.uniqueArray(fc.constantFrom('n1', 'n2', 'n3', 'n4', 'n5', 'n6'), {
    minLength: 1,
    maxLength: 5,
  });
  await fc.assert(
    fc.property(members, members, (others, wanted) => {
      const first = [...new Set(['n1', ...others])];
      let configuration: Configuration = { voters: first, outgoing: [], learners: [] };
      for (let steps = 0; ; steps++) {
        expect(steps).toBeLessThan(20);
        const step = stepTo(wanted, statusOf(configuration));
        expect(step).not.toBe('wait');
        if (typeof step === 'string') break;
        expect(step.voters.length).toBeGreaterThanOrEqual(Math.min(first.length, wanted.length));
        configuration = { ...step, outgoing: [] };
      }
      expect([...configuration.voters].sort()).toEqual([...wanted].sort());
    }),
    { seed: 3, numRuns: 200 },
  );
});

test.each<[string, string[], Partial<Configuration>, string[]]>([
  ['is removed if it is not wanted any more', ['n1'], { learners: ['n2'] }, []],
  ['is exchanged for another that is wanted', ['n1', 'n3'], { learners: ['n2'] }, ['n3']],
  ['is removed while another one still catches up', ['n1', 'n3'], { learners: ['n2', 'n3'] }, ['n3']],
])('a learner %s', (_, wanted, configuration, learners) => {
  const status = statusOf(
    { voters: ['n1'], ...configuration },
    { behind: ['n3'], configurationIndex: COMMIT_INDEX },
  );
  expect(stepTo(wanted, status)).toEqual({ voters: ['n1'], learners });
});
