import { type ChildProcess, spawn } from 'node:child_process';
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { freeBasePort, quoinPortOffsets } from '../../../bench/support/ports.js';
import { waitFor } from '../../../bench/support/wait.js';
import { quoin } from '../../cli/memory-io.js';

const ROOT = join(import.meta.dirname, '../../..');
const QUOIN = join(ROOT, 'bin/quoin');
const TIMEOUT_MS = 240_000;

interface ReadyNode {
  readonly id: string;
  readonly pid: number;
  readonly resp: string;
  readonly http: string;
  readonly grpc: string;
  readonly dir: string;
}

class Running {
  readonly child: ChildProcess;
  out = '';
  err = '';
  readonly ended: Promise<{ code: number | null; signal: string | null }>;

  constructor(command: string, ...argv: string[]) {
    this.child = spawn(command, argv, { cwd: ROOT, stdio: ['ignore', 'pipe', 'pipe'] });
    this.child.stdout?.on('data', (chunk: Buffer) => {
      this.out += chunk.toString();
    });
    this.child.stderr?.on('data', (chunk: Buffer) => {
      this.err += chunk.toString();
    });
    this.ended = new Promise((resolve) => {
      this.child.once('close', (code, signal) => resolve({ code, signal }));
    });
  }

  /** The one line that `up --json` prints. */
  async ready(): Promise<readonly ReadyNode[]> {
    const hasLine = (): true | undefined => this.out.includes('\n') || undefined;
    // With `--detach` the command ends right after the line, which can be before the next poll.
    await Promise.race([waitFor('a ready line', TIMEOUT_MS, hasLine), this.ended]);
    if (!hasLine()) throw new Error(`ended before it was ready: ${this.err}`);
    const line = JSON.parse(this.out) as { readonly ready: boolean; readonly nodes: readonly ReadyNode[] };
    expect(line.ready).toBe(true);
    return line.nodes;
  }
}

function isAlive(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return true;
  } catch {
    return false;
  }
}

const gone = (nodes: readonly ReadyNode[]) =>
  waitFor('all nodes to be gone', TIMEOUT_MS, () =>
    nodes.some((node) => isAlive(node.pid)) ? undefined : true,
  );

const serving = (http: string) =>
  waitFor(
    `${http} to serve`,
    TIMEOUT_MS,
    async () => ((await fetch(`http://${http}/readyz`)).ok ? true : undefined),
    200,
  );

describe('quoin up', () => {
  let dir: string;
  let basePort: number;
  const started: Running[] = [];
  const runCommand = (command: string, ...argv: string[]): Running => {
    const running = new Running(command, ...argv);
    started.push(running);
    return running;
  };
  const run = (...argv: string[]): Running => runCommand(process.execPath, QUOIN, ...argv);
  const place = (): string[] => ['--json', '--base-port', String(basePort), '--dir', join(dir, 'data')];
  const up = (...argv: string[]): Running => run('up', ...place(), ...argv);

  beforeEach(async () => {
    dir = mkdtempSync(join(tmpdir(), 'quoin-up-'));
    basePort = await freeBasePort(quoinPortOffsets(3));
  });

  afterEach(async () => {
    for (const running of started) running.child.kill('SIGTERM');
    await Promise.all(started.splice(0).map((running) => running.ended));
    rmSync(dir, { recursive: true, force: true });
  });

  test('runs three nodes, and reports when one dies', async () => {
    const first = up();
    const nodes = await first.ready();
    expect(nodes.map(({ pid: _pid, ...rest }) => rest)).toEqual(
      [0, 1, 2].map((index) => ({
        id: `n${index + 1}`,
        roles: ['storage', 'coordinator'],
        resp: `127.0.0.1:${basePort + index}`,
        http: `127.0.0.1:${basePort + 1000 + index}`,
        grpc: `127.0.0.1:${basePort + 2000 + index}`,
        dir: join(dir, 'data', `n${index + 1}`),
        log: join(dir, 'data', `n${index + 1}.log`),
      })),
    );
    const put = await fetch(`http://${nodes[0]?.http}/v1/kv/raft/kept`, { method: 'PUT', body: 'data' });
    expect(put.status).toBe(204);

    const victim = nodes[1];
    if (victim === undefined) throw new Error('a second node');
    process.kill(victim.pid, 'SIGKILL');
    await waitFor('the report', TIMEOUT_MS, () =>
      / died, SIGKILL: killed from outside.*; it stays dead/.test(first.err) ? true : undefined,
    );
    const configuration = join(dir, 'data', 'n2.yaml');
    await expect.poll(() => first.err).toContain(configuration);
    const back = run('start', '--config', configuration);
    await serving(victim.http);
    await expect.poll(() => back.out).toContain('quoin n2 ready');
    process.kill(nodes[2]?.pid ?? 0, 'SIGTERM');
    await waitFor('the report', TIMEOUT_MS, () =>
      first.err.includes(`node n3 (pid ${nodes[2]?.pid}) stopped, exit code 0; it stays dead`)
        ? true
        : undefined,
    );
    back.child.kill('SIGTERM');
    expect(await back.ended).toEqual({ code: 0, signal: null });

    first.child.kill('SIGTERM');
    expect(await first.ended).toEqual({ code: 0, signal: null });
    await gone(nodes);
    expect(first.out.trimEnd().split('\n')).toHaveLength(1);
  });

  test('--restart restarts a dead node, and the nodes exit when quoin up is killed', async () => {
    const running = up('--restart', '--nodes', '1');
    const [victim] = await running.ready();
    if (victim === undefined) throw new Error('a node');
    process.kill(victim.pid, 'SIGKILL');
    await waitFor('the report', TIMEOUT_MS, () =>
      running.err.includes('back in 500 ms') ? true : undefined,
    );
    await serving(victim.http);
    const { nodes } = JSON.parse((await quoin(['ps', '--json', '--dir', join(dir, 'data')])).out) as {
      nodes: ReadyNode[];
    };
    expect(nodes.map(({ pid }) => isAlive(pid))).toEqual([true]);
    running.child.kill('SIGKILL');
    await gone(nodes);
  });

  test('--ephemeral leaves nothing behind after Ctrl-C', async () => {
    const running = run('up', '--json', '--ephemeral', '--nodes', '1', '--base-port', String(basePort));
    const nodes = await running.ready();
    const place = join(nodes[0]?.dir ?? '', '..');
    expect(existsSync(place)).toBe(true);
    running.child.kill('SIGINT');
    expect(await running.ended).toEqual({ code: 0, signal: null });
    await gone(nodes);
    expect(existsSync(place)).toBe(false);
  });

  test('stops cleanly when its parent npm gets SIGTERM', async () => {
    const running = runCommand('npm', 'start', '--silent', '--', '--nodes', '1', ...place());
    const nodes = await running.ready();
    running.child.kill('SIGTERM');
    await gone(nodes);
    // The stop was clean: a killed node would leave its lock file behind.
    expect(existsSync(join(nodes[0]?.dir ?? '', 'LOCK'))).toBe(false);
  });

  test('stops an unresponsive node, and reports which node failed to start and why', async () => {
    const running = up('--nodes', '1');
    const nodes = await running.ready();
    const pid = nodes[0]?.pid ?? 0;
    process.kill(pid, 'SIGSTOP');
    running.child.kill('SIGTERM');
    // The second request does not wait for anything.
    running.child.kill('SIGINT');
    await gone(nodes);
    expect((await running.ended).code).toBe(0);

    const data = join(dir, 'data', 'n1');
    rmSync(data, { recursive: true });
    writeFileSync(data, 'this is not a directory');
    const second = up('--nodes', '1');
    expect(await second.ended).toEqual({ code: 1, signal: null });
    expect(second.out).toBe('');
    expect(second.err.trimEnd().split('\n')).toHaveLength(1);
    expect(JSON.parse(second.err)).toMatchObject({
      error: 'DISK_FAILED',
      message: expect.stringMatching(/^node n1 ended before it was ready \(exit code 1\): .+/),
    });
    expect(readFileSync(data, 'utf8')).toBe('this is not a directory');
    expect(readdirSync(join(dir, 'data'))).toContain('n1.log');
  });

  test('a --set that the nodes reject is forgotten, so the next start works', async () => {
    const first = up('--nodes', '1', '--set', 'cluster.name=kept', 'buckets=[{ name: carts }]');
    await first.ready();
    first.child.kill('SIGTERM');
    await first.ended;
    const rejected = up('--set', 'buckets=[{ name: carts, ttl: 1h }]');
    await rejected.ended;
    expect(rejected.out + rejected.err).toContain('quoin bucket update carts --ttl 1h');
    await up().ready();
  });

  test('--detach says why an empty shard waits, and is ready once its nodes are admitted', async () => {
    basePort = await freeBasePort(quoinPortOffsets(4));
    const data = join(dir, 'data');
    const first = up('--preset', 'simple');
    const nodes = await first.ready();
    first.child.kill('SIGTERM');
    await first.ended;
    const ids = ['shard0', 'shard0-replica1'];
    for (const id of ids) rmSync(join(data, id), { recursive: true });
    const second = up('--detach');
    const admit = (...named: string[]) =>
      quoin(['cluster', 'admit', ...named, '--accept-loss', '--url', nodes.map(({ resp }) => resp).join()]);
    try {
      const isExplained = (id: string): boolean => second.err.includes(`admit ${id} --accept-loss`);
      await waitFor('the reasons', 60_000, () => ids.every(isExplained) || undefined);
      expect(await admit('shard0')).toMatchObject({ code: 0, err: '' });
      expect((await admit('misspelt', 'shard0')).err).toContain("no node 'misspelt' waits");
      expect((await admit(...ids)).out).toContain('shard0 begins again without keys');
      await second.ready();
    } finally {
      await quoin(['stop', '--dir', data]);
    }
  });

  test('--detach leaves a cluster running that ps, logs and stop find, with TLS too', async () => {
    const data = join(dir, 'data');
    const command = async (...argv: string[]) => {
      if (argv[0] !== 'up') return await quoin([...argv, '--dir', data]);
      const running = run(...argv, '--dir', data);
      const { code } = await running.ended;
      return { code, out: running.out, err: running.err };
    };
    const ephemeral = run(
      'up',
      '--detach',
      '--ephemeral',
      '--nodes',
      '1',
      '--base-port',
      `${basePort}`,
      '--json',
    );
    const place = join((await ephemeral.ready())[0]?.dir ?? '', '..');
    await ephemeral.ended;
    const removed = run('stop', '--dir', place);
    expect(await removed.ended).toEqual({ code: 0, signal: null });
    expect([removed.out, existsSync(place)]).toEqual(['stopped; its data is removed\n', false]);

    const upDetached = ['up', '--detach', '--tls', '--nodes', '1', '--base-port', `${basePort}`];
    upDetached.push('--set', 'cluster.name=kept');
    const started = await command(...upDetached);
    expect(started).toMatchObject({ code: 0, err: '' });
    try {
      const shown = JSON.parse((await command('ps', '--json')).out) as {
        readonly nodes: readonly ReadyNode[];
      };
      const [node] = shown.nodes;
      expect(shown.nodes).toMatchObject([{ id: 'n1', state: 'serving' }]);
      expect(started.out).toContain(`n1    ${node?.pid} `);
      expect((await command('logs')).out).toMatch(/^n1 \| /);

      const put = `. '${data}/client.env' && '${process.execPath}' '${QUOIN}' put greeting hello`;
      const shell = runCommand('sh', '-c', put);
      await shell.ended;
      expect([shell.out, shell.err]).toEqual(['OK\n', '']);

      const again = await command(...upDetached);
      expect(again.code).toBe(1);
      expect(again.err).toMatch(/ADDRESS_IN_USE: .* by node n1 of .*: the cluster in .* is running already/);

      expect(await command('stop')).toMatchObject({
        code: 0,
        out: expect.stringContaining('the data stays'),
      });
      const stopped = JSON.parse((await command('ps', '--json')).out) as unknown;
      expect(stopped).toMatchObject({ pid: null, nodes: [{ state: 'stopped', pid: null }] });

      // Number of nodes, ports, --tls and --set come from the directory.
      const back = await command('up', '--detach', '--json');
      expect(JSON.parse(back.out)).toMatchObject({
        nodes: [{ id: 'n1', resp: `127.0.0.1:${basePort}` }],
        ca: join(data, 'ca.crt'),
      });
      const get = runCommand(
        'sh',
        '-c',
        `. '${data}/client.env' && '${process.execPath}' '${QUOIN}' get greeting`,
      );
      await get.ended;
      expect([get.out, get.err]).toEqual(['hello\n', '']);
    } finally {
      await command('stop');
    }
  });
});
