/** A group of three replicas with one slot, which costs a few milliseconds. */
import {
  type Member,
  ReplicaWorld,
  type TestRequest,
  type WorldOptions,
} from '../../../support/nodes/replica-world.js';
import type { Word } from '../../../support/nodes/test-machine.js';

export const NOT_LEADER = { refused: 'not-leader' };
export const LEADERSHIP_LOST = { refused: 'leadership-lost' };

/** Starts a group that is led by its preferred member, and in which every member has set `k` to `old`. */
export function startGroup(options: WorldOptions = {}) {
  const world = new ReplicaWorld({ seed: 'small group', keys: ['k'], ...options });
  const [leader, follower, other] = world.members as [Member, Member, Member];
  world.until('the preferred member leads', () => leader.replica.leading);
  world.run('SET', 'k', 'old');
  const untilApplied = (): void =>
    world.until('all have applied the log', () =>
      world.running.every(
        ({ replica }) =>
          replica.isReady && replica.appliedIndex === world.leader().replica.status().lastIndex,
      ),
    );
  untilApplied();
  return {
    world,
    leader,
    follower,
    other,
    untilApplied,
    /** Hands a request to the first leader, without waiting for its reply. */
    submit: (...words: Word[]): TestRequest => {
      const request = world.request(words);
      leader.replica.enqueue(request);
      return request;
    },
    isolate: ({ id }: Member): void => {
      world.filter = ({ from, to }) => from !== id && to !== id;
    },
    heal: (): void => {
      world.filter = () => true;
    },
    awaitOutcome: (request: TestRequest): unknown => {
      world.until('the request has ended', () => request.outcomes.length > 0, 5000);
      return request.outcome;
    },
  };
}

/** Stops a replica as a broken invariant does, and lets the rest of its world go on. */
export function failReplica(world: ReplicaWorld, { replica }: Member): void {
  replica.guard(() => {
    throw new Error('an entry cannot be applied');
  });
  if (world.failures.splice(0).length !== 1) throw new Error('the failure was not reported once');
}
