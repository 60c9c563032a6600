/** Which starts are rejected and which are not. A rejection has the right code, takes one line, and changes nothing on disk. */
import {
  cpSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import { stringify } from 'yaml';
import { BATCH_HEADER_BYTES, decodeSegmentHeader, readBatchHeader } from '../../../src/wal/format.js';
import { Fleet, portOf, QuoinProcess } from '../../support/processes/fleet.js';
import { connectRealClient } from '../../support/processes/real-clients.js';
import { requireTools } from '../../support/tools.js';

requireTools('linux');

const HEADER_BYTES = 40;

/** The number of keys from the node's earlier run. */
const KEYS = 20;

/** One node, whose directory each test fills again. */
let fleet: Fleet;
/** A directory as a crash leaves it. */
let past: string;
const others: QuoinProcess[] = [];

beforeAll(async () => {
  fleet = await Fleet.prepare({ nodes: 1, sections: { log: { level: 'warn' } } });
  past = join(fleet.directory, 'past');
  fleet.startNode('n1');
  await fleet.untilReady();
  await write(KEYS);
  await fleet.kill('n1');
  renameSync(fleet.node('n1').dataDirectory, past);
});

afterEach(async () => {
  for (const process of others) process.signal('SIGKILL');
  await Promise.all(others.splice(0).map((process) => process.exited));
  await fleet.kill('n1');
  rmSync(fleet.node('n1').dataDirectory, { recursive: true, force: true });
});

afterAll(() => fleet?.stop());

function run(...words: readonly string[]): QuoinProcess {
  const process = new QuoinProcess(words);
  others.push(process);
  return process;
}

/** Returns the single line that a rejected command prints. */
async function rejection(process: QuoinProcess, exitCode = 1): Promise<string> {
  expect({ exit: await process.end(), stderr: process.stderr }).toMatchObject({
    exit: { code: exitCode, signal: null },
  });
  expect(process.stdout).toBe('');
  const lines = process.stderr.trimEnd().split('\n');
  expect(lines).toHaveLength(1);
  return lines[0] ?? '';
}

/** Starts a node with a configuration like the fleet's own, except for these sections. */
function startWith(sections: Readonly<Record<string, object>>): QuoinProcess {
  const path = join(fleet.directory, `other-${others.length}.yaml`);
  writeFileSync(path, stringify({ ...fleet.node('n1').configuration, ...sections }));
  return run('start', '--config', path);
}

/** Returns all files below a directory with their checksums, except the transient lock file. */
function contents(directory: string): Record<string, number> {
  const files: Record<string, number> = {};
  for (const name of readdirSync(directory, { recursive: true, encoding: 'utf8' })) {
    const path = join(directory, name);
    if (!name.startsWith('LOCK') && !name.includes('lock.mdb') && statSync(path).isFile())
      files[name] = crc32(readFileSync(path));
  }
  return files;
}

async function write(count: number): Promise<void> {
  const client = await connectRealClient('ioredis', portOf(fleet.node('n1').resp));
  for (let i = 0; i < count; i++) expect(await client.call('SET', `key${i}`, `value${i}`)).toBe('OK');
  client.close();
}

async function expectKeys(count: number): Promise<void> {
  const client = await connectRealClient('node-redis', portOf(fleet.node('n1').resp));
  for (let i = 0; i < count; i++) expect(await client.call('GET', `key${i}`)).toBe(`value${i}`);
  client.close();
}

/** Gives the node the data directory of an earlier run. */
function restorePast(): void {
  cpSync(past, fleet.node('n1').dataDirectory, { recursive: true });
}

function lastSegment(): string {
  const directory = join(fleet.node('n1').dataDirectory, 'log');
  const names = readdirSync(directory).filter((name) => name.endsWith('.log'));
  return join(directory, names.sort().at(-1) ?? '');
}

/** Returns where the log's last batch ends. Its own last bytes may be zeros, like those behind it. */
function tailOf(path: string): number {
  const bytes = readFileSync(path);
  const { salt } = decodeSegmentHeader(bytes)!;
  for (let end = HEADER_BYTES; ;) {
    const batch = readBatchHeader(bytes, end, salt);
    if (batch === undefined) return end;
    end += BATCH_HEADER_BYTES + batch.lengthBytes;
  }
}

describe('addresses', () => {
  test('a port that is in use fails the start with ADDRESS_IN_USE, for each listener', async () => {
    for (const port of ['resp', 'http', 'grpc'] as const) {
      const address = fleet.node('n1')[port];
      const holder = createServer();
      await new Promise<void>((resolve) => holder.listen(portOf(address), '127.0.0.1', resolve));
      try {
        const line = await rejection(fleet.startNode('n1'));
        expect(line).toMatch(/^quoin: ADDRESS_IN_USE: /);
        expect(line).toContain(address);
      } finally {
        await new Promise((resolve) => holder.close(resolve));
      }
    }
    // No cluster was formed, so the directory can still be used with any other configuration.
    expect(contents(fleet.node('n1').dataDirectory)).toEqual({});
  });
});

describe('data directories', () => {
  test('one that cannot be created fails the start with its path', async () => {
    const file = join(fleet.directory, 'a file');
    writeFileSync(file, 'not a directory');
    const line = await rejection(startWith({ node: { id: 'n1', dataDir: join(file, 'data') } }));
    expect(line).toMatch(/^quoin: DISK_FAILED: /);
    expect(line).toContain(file);
    expect(readFileSync(file, 'utf8')).toBe('not a directory');
  });

  test('one on an unwritable file system fails the start with its path', async () => {
    const line = await rejection(startWith({ node: { id: 'n1', dataDir: '/proc/quoin' } }));
    expect(line).toMatch(/^quoin: DISK_FAILED: .*\/proc\/quoin/);
  });

  test('one with foreign files is rejected, and left unchanged', async () => {
    const { dataDirectory } = fleet.node('n1');
    mkdirSync(dataDirectory);
    writeFileSync(join(dataDirectory, 'thesis.txt'), 'years of work');
    expect(await rejection(fleet.startNode('n1'))).toMatch(/^quoin: FOREIGN_DIRECTORY: .*thesis\.txt/);
    expect(contents(dataDirectory)).toEqual({
      'thesis.txt': crc32('years of work'),
    });
  });

  test('one of another node or cluster is rejected with both names, and left unchanged', async () => {
    restorePast();
    const { dataDirectory } = fleet.node('n1');
    const before = contents(dataDirectory);
    const otherNode = await rejection(startWith({ node: { id: 'n7', dataDir: dataDirectory } }));
    expect(otherNode).toMatch(/^quoin: FOREIGN_DIRECTORY: .*'n1'.*'n7'/);
    const otherCluster = await rejection(startWith({ cluster: { name: 'elsewhere' } }));
    expect(otherCluster).toMatch(/^quoin: WRONG_CLUSTER: .*'quoin'.*'elsewhere'/);
    expect(contents(dataDirectory)).toEqual(before);
  });

  test('one that a live node uses is rejected, and that node keeps serving', async () => {
    fleet.startNode('n1');
    await fleet.untilReady();
    const line = await rejection(
      startWith({ listen: { resp: '127.0.0.1:0', http: '127.0.0.1:0', grpc: '127.0.0.1:0' } }),
    );
    expect(line).toMatch(/^quoin: DIRECTORY_IN_USE: /);
    expect(line).toContain(String(fleet.process('n1').pid));
    await write(3);
    await expectKeys(3);
  });
});

describe('stores', () => {
  test('an overwritten data file fails the start before the node reports ready', async () => {
    restorePast();
    const { dataDirectory } = fleet.node('n1');
    const path = join(dataDirectory, 'store', 'data.mdb');
    const bytes = readFileSync(path);
    writeFileSync(path, 'overwritten');
    // It says first that it has tried to rebuild the store.
    const started = fleet.startNode('n1');
    expect(await started.end()).toEqual({ code: 1, signal: null });
    expect(started.stderr).toMatch(/^quoin: CHECKPOINT_DAMAGED: /m);
    expect(readFileSync(`${path}.damaged`, 'utf8')).toBe('overwritten');
    writeFileSync(path, Buffer.alloc(bytes.length, 0x5a));
    expect(await rejection(fleet.startNode('n1'))).toMatch(/^quoin: FOREIGN_DIRECTORY: .*data\.mdb/);
    writeFileSync(path, bytes);
    fleet.startNode('n1');
    await fleet.untilReady();
    await expectKeys(KEYS);
  });
});

describe('logs', () => {
  test('corruption in the middle fails the start with file and offset, and changes no file', async () => {
    restorePast();
    const path = lastSegment();
    const bytes = readFileSync(path);
    const at = HEADER_BYTES + Math.floor((tailOf(path) - HEADER_BYTES) / 2);
    bytes.writeUInt8(bytes.readUInt8(at) ^ 0x10, at);
    writeFileSync(path, bytes);
    const before = contents(fleet.node('n1').dataDirectory);
    const line = await rejection(fleet.startNode('n1'));
    expect(line).toMatch(/^quoin: LOG_DAMAGED: .*offset \d+/);
    expect(line).toContain(path);
    const offset = Number(/offset (\d+)/.exec(line)?.[1]);
    expect(offset).toBeLessThanOrEqual(at);
    expect(offset).toBeGreaterThan(HEADER_BYTES);
    expect(contents(fleet.node('n1').dataDirectory)).toEqual(before);
  });

  test('missing segments fail the start, and the node starts once they are put back', async () => {
    restorePast();
    const { dataDirectory } = fleet.node('n1');
    const directory = join(dataDirectory, 'log');
    const aside = join(fleet.directory, 'aside');
    renameSync(directory, aside);
    mkdirSync(directory);
    const before = contents(dataDirectory);
    const line = await rejection(fleet.startNode('n1'));
    expect(line).toMatch(
      /^quoin: LOG_DAMAGED: .*files of the log are missing.* Put the missing files back\. /,
    );
    expect(line).toContain(directory);
    expect(contents(dataDirectory)).toEqual(before);
    rmSync(directory, { recursive: true });
    renameSync(aside, directory);
    fleet.startNode('n1');
    await fleet.untilReady();
    await expectKeys(KEYS);
  });

  test('a log without log.json is accepted, and a later loss of a segment is detected', async () => {
    restorePast();
    const { dataDirectory } = fleet.node('n1');
    rmSync(join(dataDirectory, 'log.json'));
    fleet.startNode('n1');
    await fleet.untilReady();
    await expectKeys(KEYS);
    await fleet.kill('n1');
    rmSync(lastSegment());
    expect(await rejection(fleet.startNode('n1'))).toMatch(/^quoin: LOG_DAMAGED: /);
  });
});

describe('configurations and usage', () => {
  test('an unknown key is rejected with its name and line', async () => {
    const path = join(fleet.directory, 'typo.yaml');
    writeFileSync(path, 'node:\n  id: n1\nstorage:\n  chekpointInterval: 10s\n');
    const line = await rejection(run('start', '--config', path));
    expect(line).toMatch(/^quoin: CONFIG_INVALID: .*chekpointInterval/);
    expect(line).toMatch(/typo\.yaml:4\b|line 4\b/);
    expect(line).toContain('checkpointInterval');
  });

  test('a missing configuration file is rejected with its path', async () => {
    const path = join(fleet.directory, 'nowhere.yaml');
    const line = await rejection(run('start', '--config', path));
    expect(line).toMatch(/^quoin: CONFIG_INVALID: /);
    expect(line).toContain(path);
  });

  test('an unknown flag exits with code 2', async () => {
    expect(await rejection(run('start', '--confg', 'x.yaml'), 2)).toMatch(/^quoin: USAGE: .*--confg/);
  });
});
