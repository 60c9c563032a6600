/** The members of a shard replace its primary when its process is killed. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { freeBasePort, quoinPortOffsets } from '../../../bench/support/ports.js';
import { waitFor } from '../../../bench/support/wait.js';
import { formatShardFile } from '../../../src/config/index.js';
import { QuoinProcess, TIMEOUT_MS } from '../../support/processes/fleet.js';

const directory = mkdtempSync(join(tmpdir(), 'quoin-lost-primary-'));
const processes: QuoinProcess[] = [];

afterAll(async () => {
  for (const one of processes) one.signal('SIGTERM');
  await Promise.all(processes.map((one) => one.exited));
  rmSync(directory, { recursive: true, force: true });
});

test('a shard of three nodes takes writes again after its primary was killed, and has all that it acknowledged', async () => {
  const basePort = await freeBasePort(quoinPortOffsets(3));
  const addresses = [0, 1, 2].map((index) => `127.0.0.1:${basePort + 1000 + index}`);
  const [address = '', ...replicas] = addresses;
  const file = join(directory, 'shards.yaml');
  writeFileSync(file, formatShardFile([{ name: 'shard0', address, replicas }]));
  const ask = async (host: string, path: string): Promise<string | undefined> => {
    try {
      const answer = await fetch(`http://${host}${path}`, { signal: AbortSignal.timeout(TIMEOUT_MS) });
      return answer.ok ? await answer.text() : undefined;
    } catch {
      return undefined;
    }
  };
  for (const host of addresses)
    processes.push(
      new QuoinProcess([
        ...['start', '--config', file, '--http-address', host],
        ...['--db-location', join(directory, host.replace(':', '-'))],
      ]),
    );
  for (const host of addresses)
    await waitFor(`the node at ${host} to be ready`, TIMEOUT_MS, () => ask(host, '/readyz'));

  const survivor = replicas[0]!;
  const acknowledged: number[] = [];
  let attempts = 0;
  const write = async (): Promise<void> => {
    const number = attempts++;
    if ((await ask(survivor, `/put?key=k${number}&value=v${number}`)) !== undefined)
      acknowledged.push(number);
  };
  while (acknowledged.length < 100) await write();
  // The primary is killed while writes are in flight.
  const inFlight = Array.from({ length: 20 }, write);
  processes[0]!.signal('SIGKILL');
  await Promise.all([...inFlight, processes[0]!.exited]);
  const before = acknowledged.length;
  await waitFor('another primary to take writes', TIMEOUT_MS, async () => {
    await write();
    return acknowledged.length > before || undefined;
  });
  for (const number of acknowledged) expect(await ask(survivor, `/get?key=k${number}`)).toBe(`v${number}`);
});
