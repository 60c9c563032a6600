/** A script that removes many elements of a list by value gets the results of single commands, without a search for each. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { SeededRandom } from '../../../sim/env/random.js';
import { OverlayEngine } from '../../../src/store/scripts/trial/overlay-engine.js';
import { plain } from '../../support/nodes/test-machine.js';
import { evalWords, TrialMachine } from '../../support/nodes/trial-machine.js';

/** Each argument is a command with spaces between its words. */
const COMMANDS = `local replies = {}
  for i, line in ipairs(ARGV) do
    local words = {}
    for word in line:gmatch('%S+') do words[#words + 1] = word end
    replies[i] = redis.call(unpack(words))
  end
  return replies`;

function createMachine(values: readonly string[]): TrialMachine {
  const machine = new TrialMachine();
  for (const key of ['a', 'b']) machine.run('rpush', key, ...values);
  return machine;
}

function runScript(machine: TrialMachine, lines: readonly string[]): unknown {
  const { logged } = machine.try([machine.queue(evalWords(COMMANDS, 'a', ...lines))], 'large');
  return plain(machine.apply(machine.encode(logged))[1]!);
}

test('removals by value agree with single commands, whatever else happens to the lists', () => {
  const random = new SeededRandom('list index');
  const pickValue = (): string => `${random.integer(300)}`.padEnd(random.integer(20) === 0 ? 200 : 0, 'x');
  const pickLine = (): string => {
    const key = random.integer(30) === 0 ? 'b' : 'a';
    if (random.integer(8) > 0) return `lrem ${key} ${random.integer(5) - 2} ${pickValue()}`;
    return random.pick([
      `lpush ${key} ${pickValue()}`,
      `rpush ${key} ${pickValue()}`,
      `lset ${key} ${random.integer(50)} ${pickValue()}`,
      `linsert ${key} before ${pickValue()} ${pickValue()}`,
      `lpop ${key}`,
      'rpoplpush b a',
    ]);
  };
  const values = Array.from({ length: 400 }, pickValue);
  const lines = [...Array.from({ length: 300 }, pickLine), 'lrange a 0 -1', 'lrange b 0 -1'];
  const direct = createMachine(values);
  const expected = lines.map((line) => {
    const [name, ...words] = line.split(' ');
    return plain(direct.run(name!, ...words));
  });
  expect(runScript(createMachine(values), lines)).toEqual(expected);
});

test('removing all elements by value reads each of them a few times', () => {
  const values = Array.from({ length: 1000 }, (_, i) => `${i}`);
  const machine = createMachine(values);
  const reads = vi.spyOn(OverlayEngine.prototype, 'get');
  onTestFinished(() => reads.mockRestore());
  const lines = values.toReversed().flatMap((value) => [`lrem a 1 ${value}`, `rpush b ${value}`]);
  runScript(machine, lines);
  expect(reads.mock.calls.length).toBeLessThan(20 * values.length);
  expect([machine.run('llen', 'a'), machine.run('llen', 'b')]).toEqual([0, 2000]);
});
