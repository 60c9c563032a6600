/** The generated lists of commands in the documentation are current. */
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { COMMAND_LINE_PAGE, renderCommandLine } from '../../scripts/docs/command-line.js';
import { REDIS_COMMANDS_PAGE, renderRedisCommands } from '../../scripts/docs/redis-commands.js';

const REMEDY = 'run `npm run docs:commands`';

test('the page of Redis commands is what their definitions say', () => {
  expect(readFileSync(REDIS_COMMANDS_PAGE, 'utf8'), REMEDY).toBe(renderRedisCommands());
});

test('the page of the command line is what its definitions say', async () => {
  expect(readFileSync(COMMAND_LINE_PAGE, 'utf8'), REMEDY).toBe(await renderCommandLine());
});
