/** `quoin up` writes its nodes' configurations at each start, and loses no edit in silence. */
import { readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, expect, test } from 'vitest';
import { warnOfEditedFile } from '../../../src/cli/up/generated-file.js';
import { addToLayout, prepareCluster } from '../../../src/cli/up/layout.js';
import { createTestDirectory } from '../../support/test-directory.js';
import { MemoryIo } from '../memory-io.js';

let parent: string;
let file: string;

/** Returns the warnings. */
async function prepare(folder = 'cluster'): Promise<string> {
  const io = new MemoryIo();
  const options = { nodes: 1, dir: join(parent, folder), preset: 'practical', basePort: 7001 };
  await prepareCluster(options, (path) => warnOfEditedFile(io, path));
  return io.err;
}

beforeEach(async () => {
  parent = createTestDirectory();
  file = join(parent, 'cluster', 'n1.yaml');
  await prepare();
});

test.each<[string, (text: string) => string]>([
  ['a key at its end', (text) => `${text}storage: { sync: never }\n`],
  ['a key above its header', (text) => `storage: { sync: never }\n${text}`],
  ['another value', (text) => text.replace('format: json', 'format: text')],
  ['other content', () => 'not: [yaml'],
])('a file with %s is kept aside, with one warning that says where settings belong', async (_what, edit) => {
  const written = readFileSync(file, 'utf8');
  expect(written).toContain('quoin up --set');
  writeFileSync(file, edit(written));
  expect(await prepare()).toMatch(/^warning: .*n1\.yaml\.edited.*quoin up --set.*\n$/);
  expect(await prepare()).toBe('');
  expect(readFileSync(file, 'utf8')).toBe(written);
  expect(readFileSync(`${file}.edited`, 'utf8')).toBe(edit(written));
});

test('the header of an earlier release, an added node and a moved directory are not edits', async () => {
  writeFileSync(file, readFileSync(file, 'utf8').replace(/^(#.*\n)+/, '# Written by quoin up.\n'));
  expect(await prepare()).toBe('');
  await addToLayout(join(parent, 'cluster'), { count: 1, spare: false }, async () => undefined);
  renameSync(join(parent, 'cluster'), join(parent, 'moved'));
  expect(await prepare('moved')).toBe('');
});
