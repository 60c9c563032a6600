/** What a start loads from the build. One careless import can add a tenth to its time. */
import { cpSync, readdirSync, readFileSync, rmSync, symlinkSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { cleanUp, end, newDirectory, ROOT, run } from '../../support/processes/applications.js';

const STATIC_IMPORT = /(?:from|import)\s*"(\.[^"]+)"/g;

afterEach(cleanUp);

function listLoadedFiles(entry: string): string[] {
  const files = new Set([join(ROOT, 'dist/src', entry)]);
  for (const file of files)
    for (const [, path] of readFileSync(file, 'utf8').matchAll(STATIC_IMPORT))
      files.add(join(dirname(file), path!));
  return [...files];
}

function listSources(file: string): string[] {
  return (JSON.parse(readFileSync(`${file}.map`, 'utf8')) as { sources: string[] }).sources;
}

test.each([
  ['index.js', ['@exodus', 'croner', 'fastest-levenshtein']],
  ['embed/worker.js', ['luaparse', '@exodus']],
])('%s loads few files, all ASCII, and of the bundled packages only %j', (entry, expected) => {
  const files = listLoadedFiles(entry);
  const packages = files
    .flatMap(listSources)
    .flatMap((path) => /node_modules\/([^/]+)/.exec(path)?.[1] ?? []);
  expect([...new Set(packages)]).toEqual(expected);
  expect(files.length).toBeLessThan(25);
  expect(files.flatMap((file) => readFileSync(file, 'utf8').match(/\P{ASCII}.*/gu) ?? [])).toEqual([]);
});

test('a first open with invalid options ends the thread that it has prestarted', async () => {
  const program = await run(`import { open } from 'quoin';
    const events = [];
    process.on('worker', (worker) => worker.on('exit', (code) => events.push(code)));
    await open(${JSON.stringify(newDirectory())}, { shared: false, node: { id: '' } }).catch(({ code }) => events.push(code));
    console.log(events.join());`);
  expect([await end(program), program.output()]).toEqual([0, '0,CONFIG_INVALID\n']);
});

function copyPackage(): string {
  const installed = newDirectory();
  for (const path of ['package.json', 'dist/src'])
    cpSync(join(ROOT, path), join(installed, path), {
      recursive: true,
      filter: (file) => !/\.(map|c?ts)$/.test(file),
    });
  symlinkSync(join(ROOT, 'node_modules'), join(installed, 'node_modules'));
  return installed;
}

test('open loads the schemas only for settings, and the commands only for users', async () => {
  const installed = copyPackage();
  const chunks = join(installed, 'dist/src/chunks');
  for (const [unused, options] of [
    ['src/access/rules.ts', "{ buckets: [{ name: 'shop' }], storage: { sync: 'always' } }"],
    ['src/config/parse.ts', '{ logger: undefined }'],
  ] as const) {
    const ofNode = listLoadedFiles('embed/worker.js');
    const removed = readdirSync(chunks).filter((name) => {
      const file = join(ROOT, 'dist/src/chunks', name);
      return !ofNode.includes(file) && listSources(file).some((path) => path.endsWith(unused));
    });
    expect(removed).not.toEqual([]);
    for (const name of removed) rmSync(join(chunks, name));
    const program = await run(`import { open } from ${JSON.stringify(join(installed, 'dist/src/index.js'))};
      await (await open(${JSON.stringify(newDirectory())}, ${options})).close();`);
    expect([await end(program), program.output()]).toEqual([0, '']);
  }
});

test('a store keeps serving keys after an update has removed the code that pub/sub loads lazily', async () => {
  const installed = copyPackage();
  const program = await run(`import { rmSync } from 'node:fs';
    import { open } from ${JSON.stringify(join(installed, 'dist/src/index.js'))};
    const store = await open(${JSON.stringify(newDirectory())});
    rmSync(${JSON.stringify(join(installed, 'dist'))}, { recursive: true });
    await store.publish('news', 'hello').catch(() => console.log('failed'));
    await store.bucket().set('key', 'served');
    console.log(await store.bucket().getText('key'));
    await store.close();`);
  expect([await end(program), program.output()]).toEqual([0, expect.stringContaining('failed\nserved\n')]);
});
