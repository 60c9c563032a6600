import { expect, test } from 'vitest';
import type { Reply } from '../../src/keyspace/reply.js';
import { disableInlineCollections } from '../support/elements.js';
import { TestMachine } from '../support/nodes/test-machine.js';
import { seededRandom } from '../support/seeded-random.js';

const text = (reply: Reply): string => (reply as Buffer).toString();
const texts = (reply: Reply): string[] => (reply as Buffer[]).map(String);

test('a list keeps its order when elements crowd between two others', () => {
  const machine = new TestMachine();
  const random = seededRandom(7);
  machine.run('rpush', 'list', 'first', 'last');
  const model = ['first', 'last'];
  for (let number = 0; number < 500; number++) {
    // Most insertions go to the same few positions.
    const at = random() < 0.8 ? 1 : Math.floor(random() * model.length);
    const isBefore = random() < 0.5;
    const added = String(number);
    machine.run('linsert', 'list', isBefore ? 'BEFORE' : 'AFTER', model[at]!, added);
    model.splice(isBefore ? at : at + 1, 0, added);
  }
  expect(texts(machine.run('lrange', 'list', 0, -1))).toEqual(model);
  expect(machine.run('llen', 'list')).toBe(model.length);
  expect(text(machine.run('lindex', 'list', 250))).toBe(model[250]);
});

test.each([true, false])('a queue that is never empty goes on in one direction; inline: %s', (isInline) => {
  if (!isInline) disableInlineCollections();
  const machine = new TestMachine();
  machine.run('rpush', 'queue', '0');
  for (let number = 1; number < 2000; number++) {
    machine.run('rpush', 'queue', number);
    expect(text(machine.run('lpop', 'queue'))).toBe(String(number - 1));
  }
  expect(texts(machine.run('lrange', 'queue', 0, -1))).toEqual(['1999']);
});
