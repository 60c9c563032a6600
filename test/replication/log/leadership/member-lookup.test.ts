/** Which responses a member accepts after it has lost the list of members with its state. `../lost-states.virtual.test.ts` has whole recoveries. */
import { expect, onTestFinished, test } from 'vitest';
import { changeLimits } from '../../../../sim/limits.js';
import { ByteWriter } from '../../../../src/base/encoding/bytes.js';
import { encodeConfiguration } from '../../../../src/protocol/configuration-codec.js';
import { plain } from '../../../protocol/raft/bench.js';
import { startGroup } from '../replica/small-group.js';

test('a member takes only the first response that is not older than its log', () => {
  onTestFinished(changeLimits({ retainedLogEntries: 0 }));
  const { world, follower, untilApplied } = startGroup({ checkpointIntervalMs: 50 });
  world.until('its log is compacted', () => follower.replica.groupLog.firstIndex() > 2);
  // This write makes the compaction durable.
  world.run('SET', 'k', 'new');
  untilApplied();
  follower.crash('keep');
  follower.loseState();
  follower.start();
  const { replica } = follower;
  const respond = (index: number, voters: string[]): readonly string[] => {
    const writer = new ByteWriter(64);
    writer.varint(index);
    writer.varint(0);
    writer.bytes(encodeConfiguration(plain(voters)));
    replica.memberLookup.handleResponse('n1', writer.take());
    return replica.status().configuration.voters;
  };
  const baseIndex = replica.groupLog.firstIndex() - 1;
  expect(respond(baseIndex - 1, ['n2'])).toEqual([]);
  expect(respond(baseIndex, ['n1', 'n2', 'n3'])).toEqual(['n1', 'n2', 'n3']);
  expect([respond(baseIndex + 1, ['n2']), world.failures]).toEqual([['n1', 'n2', 'n3'], []]);
});
