import { execFileSync } from 'node:child_process';
import { expect, test } from 'vitest';
import { requireTools } from '../support/tools.js';
import { quoin } from './memory-io.js';

requireTools('bash');

async function scriptFor(shell: string): Promise<string> {
  const { code, out } = await quoin(['completion', shell]);
  expect(code).toBe(0);
  return out;
}

test('bash completes commands, their commands and their options', async () => {
  const script = await scriptFor('bash');
  /** Returns the Tab completions after these words; the last word may be incomplete. */
  const offeredBy = (completion: string, ...words: string[]): string[] => {
    const call = `COMP_WORDS=("$@"); COMP_CWORD=$(($# - 1)); ${completion}; printf '%s\n' "\${COMPREPLY[@]}"`;
    const argv = ['--norc', '-c', `${script}\n${call}`, 'bash', ...words];
    return execFileSync('bash', argv, { encoding: 'utf8' }).trim().split('\n');
  };
  const offered = (...words: string[]): string[] => offeredBy('_quoin', 'quoin', ...words);
  expect(offered('')).toEqual(expect.arrayContaining(['up', 'get', 'bucket', 'completion', '--help']));
  expect(offered('bu')).toEqual(['bucket']);
  expect(offered('bucket', 'cr')).toEqual(['create']);
  expect(offered('bucket', 'create', 'x', '--rep')).toEqual(['--replication']);
  expect(offered('bucket', 'update', 'x', '--rep')).toEqual(['']);
  expect(offered('completion', 'b')).toEqual(['bash']);
  expect(offered('bucket', 'create', 'x', '--engine', '')).toEqual(['memory', 'lmdb', 'rocksdb']);
  expect(offered('up', '--preset', 'ch')).toEqual(['chord']);
  expect(offered('bucket', 'create', 'x', '--acks', 'a')).toEqual(['all']);
  expect(offeredBy('_npx_quoin', 'npx', 'quoin', 'bucket', 'cr')).toEqual(['create']);
  expect(offeredBy('_npx_quoin', 'npx', 'other', 'bu')).toEqual(['']);
  // A value follows: files, which the shell offers itself.
  expect(offered('start', '--config', 'u')).toEqual(['']);
});

test.each([
  ['zsh', /'bucket'\) commands=\('list:list all buckets' /],
  [
    'fish',
    /^complete -c quoin -n 'test \(__quoin_command\) = "bucket create"' -l engine -x -a 'memory lmdb rocksdb' -d /m,
  ],
])('%s gets the commands with their descriptions', async (shell, line) => {
  expect(await scriptFor(shell)).toMatch(line);
});
