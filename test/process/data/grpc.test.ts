/** The programs of `docs/reference/grpc.md` as they are, except for ports and sizes: stock clients in two languages on three nodes. */
import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { transformSync } from 'esbuild';
import { afterAll, expect, test } from 'vitest';
import { ROOT } from '../../../bench/support/checkout.js';
import { startProcess } from '../../../bench/support/processes.js';
import { callOnce } from '../../../bench/support/redis-cli.js';
import { parsePort, type QuoinCluster } from '../../support/processes/local-cluster.js';
import { beforeAllWithCluster } from '../../support/processes/shared-cluster.js';
import { requireTools } from '../../support/tools.js';

requireTools('protoc', 'python3-grpcio');

const TIMEOUT_MS = 240_000;
/** More than twice what the programs keep in flight. */
const ENTRIES = 2000;
/** Debian's Python, which has the packages; another one may come first in the path. */
const PYTHON = '/usr/bin/python3';

let cluster: QuoinCluster;
let directory: string;

beforeAllWithCluster((shared) => {
  directory = mkdtempSync(join(tmpdir(), 'quoin-grpc-'));
  // What `npm install` would bring.
  mkdirSync(join(directory, 'node_modules'));
  symlinkSync(join(ROOT, 'node_modules/@grpc'), join(directory, 'node_modules/@grpc'));
  symlinkSync(ROOT, join(directory, 'node_modules/quoin'));
  cluster = shared;
});

afterAll(() => {
  rmSync(directory, { recursive: true, force: true });
});

/** The program of the page in this language. */
function documented(language: string): string {
  const page = readFileSync(join(ROOT, 'docs/reference/grpc.md'), 'utf8');
  const program = new RegExp(`^\`\`\`${language}\\n(.*?)^\`\`\``, 'ms').exec(page)?.[1] ?? '';
  return program
    .replace(/[12]0_000/, String(ENTRIES))
    .replaceAll(/127\.0\.0\.1:900([1-3])/g, (_, number) => cluster.nodes[Number(number) - 1]!.grpc);
}

test('a Python gRPC client reads, writes and uses a session', () => {
  const plugin = execFileSync('which', ['grpc_python_plugin'], { encoding: 'utf8' }).trim();
  execFileSync('protoc', [
    `--proto_path=${join(ROOT, 'proto')}`,
    `--python_out=${directory}`,
    `--grpc_out=${directory}`,
    `--plugin=protoc-gen-grpc=${plugin}`,
    'quoin/v1/kv.proto',
  ]);
  const program = join(directory, 'example.py');
  writeFileSync(program, documented('python'));
  const printed = execFileSync(PYTHON, [program], { encoding: 'utf8', timeout: TIMEOUT_MS });
  expect(printed.trim().split('\n')).toEqual(["b'blue'", 'StatusCode.NOT_FOUND', String(ENTRIES)]);
});

test('a gRPC session writes each entry once, although a leader and its own node are killed', async () => {
  // The program kills its node itself, so that this happens in the middle of its writes however fast they are.
  const kill = `process.kill(${await cluster.fetchPid(cluster.node('n1'))}, 'SIGKILL'); console.log('killed');`;
  const code = documented('ts').replace(
    'done += results.length;',
    `if (done < 1000 && done + results.length >= 1000) { ${kill} } $&`,
  );
  const file = join(directory, 'example.mjs');
  writeFileSync(file, transformSync(code, { loader: 'ts' }).code);
  const program = await startProcess(process.execPath, [file], { directory });
  try {
    expect(await program.exited, program.output()).toBe(0);
    expect(program.output()).toMatch(/killed.*done/s);
    const port = parsePort(cluster.node('n2').resp);
    await expect.poll(() => callOnce(port, 'KEYS', 'once:*')).toHaveLength(ENTRIES);
    await expect.poll(() => callOnce(port, 'FLUSHDB')).toBe('OK');
  } finally {
    await program.stop();
  }
});
