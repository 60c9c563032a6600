/** Makes commands that do their work only together with others. They have few keys, ids and elements, so that they meet. */
import { slotPrefix } from '../../src/base/key-mapping.js';
import { RESTORE_FENCE_KEY } from '../../src/base/restore-mark.js';
import { hash32 } from '../../src/base/slots.js';
import { encodeTransaction } from '../../src/commands/internal/transaction.js';
import { ID_BYTES, toElementKey, toRestoredId } from '../../src/keyspace/element-keys.js';
import { encodeMetadata } from '../../src/types/collections/stored-value.js';
import { encodeDump } from '../../src/types/dump/dump.js';
import { memberName } from '../../src/types/members.js';
import { type Makers, one, type Pick } from '../commands/differential/words.js';
import { bytes, command, type TestMachine, type Word } from '../support/nodes/test-machine.js';

/** This is above the runs of `makers.ts`. */
const FIRST_RUN_ID = 10;
const KEYS = ['a', 'b', 'c'];
const NAMES = ['x', 'y'].map(bytes);
const PAYLOADS = [
  encodeDump({ type: 'list', elements: NAMES }),
  encodeDump({ type: 'set', members: NAMES }),
  encodeDump({ type: 'set', members: NAMES.toReversed() }),
  bytes('no dump'),
];

const toRowKey = (pick: Pick): string => `table:${one(pick, ['t', 'u'])}:row:${pick(8)}`;

/** The machine of a run keeps no order of keys, so the reads of an index would find nothing. */
export const TABLE_MAKERS: Makers = {
  set: (pick) => [toRowKey(pick), one(pick, NAMES), ...one(pick, [[], ['PX', 3000]])],
  'quoin.read-rows': (pick) => [
    'table:t:row:',
    one(pick, ['latest', 'begin', 'next', 'end']),
    '',
    one(pick, ['', toRowKey(pick)]),
    ...one(pick, [[], ['table:u:row:']]),
  ],
};

/** Makes the writes of a restore, and the commands that its fence stops. Now and then a later run takes over. */
export function createRestoreMakers(test: TestMachine): Makers {
  let runId = FIRST_RUN_ID;
  const run = (pick: Pick): number => (pick(10) === 0 ? runId - 1 : runId);
  const terms = (pick: Pick): Word[] => [
    run(pick),
    one(pick, ['KEEP', 'KEEP', 'OVERWRITE']),
    one(pick, [0, 0, 1, test.nowMs + 5000]),
  ];
  const operation = (pick: Pick): Word[] => {
    const id = toRestoredId(Buffer.alloc(ID_BYTES, pick(3)));
    const [name, count] = [one(pick, NAMES), 1 + pick(NAMES.length)];
    const element = ['ELEMENT', toElementKey(0, id, 0, memberName(name)).subarray(slotPrefix(0).length), ''];
    const collection = ['COLLECTION', encodeMetadata({ type: 'set', id, count, details: bytes('') }), count];
    return one(pick, [
      ['DUMP', one(pick, PAYLOADS)],
      element,
      collection,
      ['FIELD', name, hash32(one(pick, NAMES)) >>> 0],
      ['DISCARD', id],
      pick(3) === 0 ? ['END'] : element,
    ]);
  };
  return {
    'quoin.restorerun': (pick) => {
      runId += pick(2);
      return pick(4) === 0 ? [] : [run(pick)];
    },
    'quoin.restoreset': (pick) => [one(pick, [...KEYS, RESTORE_FENCE_KEY]), one(pick, NAMES), ...terms(pick)],
    'quoin.restorewrite': (pick) => [one(pick, KEYS), ...terms(pick), ...operation(pick)],
    flushdb: (pick) => ['RUN', runId - pick(2)],
    hset: (pick) => [one(pick, KEYS), one(pick, NAMES), one(pick, NAMES)],
    del: (pick) => [one(pick, [...KEYS, RESTORE_FENCE_KEY])],
    xadd: () => ['queue:q:ready', '*', 'id', 'job'],
    'quoin.exec': (pick) => {
      const args = [bytes(one(pick, KEYS))];
      const fence = { bucketId: 0, key: bytes(RESTORE_FENCE_KEY), version: 0 };
      return encodeTransaction(args[0]!, [fence], [{ bucketId: 0, definition: command('type'), args }]);
    },
  };
}
