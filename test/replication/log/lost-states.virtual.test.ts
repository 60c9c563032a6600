/** Members that have lost their states but kept their logs, including a majority at once. */
import { afterAll, expect, test } from 'vitest';
import { changeLimits } from '../../../sim/limits.js';
import { MENCIUS } from '../../../src/replication/log/mencius-protocol.js';
import { PRIMARY } from '../../../src/replication/log/primary/primary-protocol.js';
import { RAFT } from '../../../src/replication/log/raft-protocol.js';
import { type Member, ReplicaWorld, type WorldOptions } from '../../support/nodes/replica-world.js';

/** Logs are truncated up to the last checkpoint. */
afterAll(changeLimits({ retainedLogEntries: 0 }));

/** Mencius keeps this many entries more than others do. */
const WRITES = 700;
const KEYS = ['n', 'k'];

/** Returns a group whose logs have been compacted, since all states include the dropped entries. */
function worldOf(options: WorldOptions): ReplicaWorld {
  const world = new ReplicaWorld({ checkpointIntervalMs: 200, ...options });
  for (let i = 0; i < WRITES; i++) world.run('INCR', 'n');
  world.run('SET', 'k', 'v');
  world.agree();
  world.until('all logs have lost their beginning', () =>
    world.members.every(({ replica }) => replica.groupLog.firstIndex() > 1),
  );
  return world;
}

function restart(members: readonly Member[], withoutState: readonly Member[]): void {
  for (const member of members) member.crash('keep');
  for (const member of withoutState) member.loseState();
  for (const member of members) member.start();
}

test.each([RAFT, PRIMARY, MENCIUS])(
  'a $replication group recovers when only one member still has its state',
  (protocol) => {
    const world = worldOf({ seed: 'one state', protocol, keys: KEYS });
    const [, second, third] = world.members as [Member, Member, Member];
    restart(world.members, [second, third]);
    expect(world.run('INCR', 'n')).toBe(WRITES + 1);
    expect(world.run('GET', 'k')).toBe('v');
    world.until('all have their states', () => world.members.every(({ replica }) => !replica.stateMissing));
    world.agree();
  },
);

test.each([RAFT, PRIMARY, MENCIUS])(
  'a $replication group recovers when the only member with a state lacks the latest entries',
  (protocol) => {
    const world = worldOf({ seed: 'behind', protocol, keys: KEYS });
    const [first, second, third] = world.members as [Member, Member, Member];
    first.crash('keep');
    expect(world.run('INCR', 'n')).toBe(WRITES + 1);
    // A primary answers before others have the write.
    world.agree();
    restart([second, third], [second, third]);
    first.start();
    expect(world.run('INCR', 'n')).toBe(WRITES + 2);
    world.until('all have their states', () => world.members.every(({ replica }) => !replica.stateMissing));
    world.agree();
  },
);

test.each([RAFT, PRIMARY, MENCIUS])(
  'a $replication group recovers when the followers lose their states under the same leader',
  (protocol) => {
    // The group has all slots: with few, the members get their states even if they never ask who votes.
    const world = worldOf({ seed: 'leader stays', protocol });
    // The logs end where they begin, so the leader has no newer state to send until it commits again.
    world.pass(1000);
    const others = world.members.filter(({ replica }) => !replica.leading);
    restart(others, others);
    world.until('all have their states', () => world.members.every(({ replica }) => !replica.stateMissing));
    expect(world.run('INCR', 'n')).toBe(WRITES + 1);
    world.agree();
  },
);

test.each([RAFT, PRIMARY, MENCIUS])(
  'a $replication group accepts nothing until a member with a state returns',
  (protocol) => {
    const world = worldOf({ seed: 'no state', protocol, keys: KEYS });
    const [first, ...others] = world.members as [Member, Member, Member];
    first.crash('keep');
    restart(others, others);
    world.pass(20_000);
    expect(others.map(({ replica }) => replica.leading || replica.accepts)).toEqual([false, false]);
    first.start();
    expect(world.run('INCR', 'n')).toBe(WRITES + 1);
    world.agree();
  },
);
