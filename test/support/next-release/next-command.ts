/** QUOIN.NEXT key -> a number that grows by one with each call. It is the command that the next release adds. */
import { defineCommand } from '../../../src/commands/definition.js';
import { incr } from '../../../src/commands/string/incr.js';

export const quoinNext = defineCommand({
  ...incr,
  name: 'quoin.next',
  id: 9000,
  level: 2,
  since: '99.0.0',
  summary: 'Counts up a key.',
});
