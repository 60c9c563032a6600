/**
 * The part `restart`: what a write costs the disk as a node grows, and how long the node takes to answer again, after a kill at a bad
 * moment and after a clean stop. The node has its default settings, and its keys are overwritten as fast as it allows.
 */
import { cp, rm } from 'node:fs/promises';
import { RespClient } from '../../src/client/transport/resp-client.js';
import type { Part, Run } from '../compare/part.js';
import { formatMedian } from '../compare/rounds.js';
import { fillTo, formatNumber, VALUE } from '../support/elements.js';
import { syncFiles } from '../support/file-cache.js';
import { processorSeconds, readDiskBytes } from '../support/single-node.js';
import { countCheckpoints, StoredNode } from '../support/stored-node.js';
import { type CheckpointCycle, CheckpointCycles } from './checkpoint-cycles.js';

const PIPELINE = 512;
const PIPELINES_IN_FLIGHT = 4;
const REPLY_TIMEOUT_MS = 120_000;
const LOAD_TIMEOUT_MS = 400_000;
/** Cycles and restarts can be long. Each is repeated for further rounds only while it has taken less than this multiple of `--seconds`. */
const TIME_LIMIT_IN_LOADS = 8;

interface Start {
  /** From the start of the process to its first answer. */
  readonly seconds: number;
  readonly processorSeconds: number;
}

interface RestartRound {
  readonly afterKill: Start;
  readonly stopSeconds: number;
  readonly afterStop: Start;
}

export interface RestartFigures {
  readonly keys: number;
  readonly cycles: readonly CheckpointCycle[];
  readonly rounds: readonly RestartRound[];
}

/** Overwrites random keys until `isDone`, which gets the number of acknowledged writes. An overloaded node may reject some. */
async function overwrite(
  port: number,
  keys: number,
  isDone: (writes: number) => boolean | Promise<boolean>,
): Promise<void> {
  const client = await RespClient.connect({ host: '127.0.0.1', port, timeoutMs: REPLY_TIMEOUT_MS });
  const deadlineMs = performance.now() + LOAD_TIMEOUT_MS;
  let writes = 0;
  let isOver = false;
  const write = (): Promise<unknown> =>
    client.command('SET', `key:${formatNumber(Math.floor(Math.random() * keys))}`, VALUE);
  const sendPipelines = async (): Promise<void> => {
    while (!isOver) {
      if (!client.usable) throw new Error('the node has closed the connection');
      if (performance.now() > deadlineMs) throw new Error(`no end of the load within ${LOAD_TIMEOUT_MS} ms`);
      const replies = await Promise.allSettled(Array.from({ length: PIPELINE }, write));
      writes += replies.filter(({ status }) => status === 'fulfilled').length;
      if (await isDone(writes)) isOver = true;
    }
  };
  await Promise.all(Array.from({ length: PIPELINES_IN_FLIGHT }, sendPipelines)).finally(() => client.close());
}

async function measureSeconds(work: () => Promise<void>): Promise<number> {
  const startedMs = performance.now();
  await work();
  return (performance.now() - startedMs) / 1000;
}

/** Returns a function that says whether a step needs a further round, given the number that it has had. */
function limitRounds({ options }: Run): (rounds: number) => boolean {
  const endMs = performance.now() + TIME_LIMIT_IN_LOADS * options.seconds * 1000;
  return (rounds) => rounds === 0 || (rounds < options.rounds && performance.now() < endMs);
}

/** Measures whole cycles, and kills the node late in the next one. */
async function writeUntilKilled(run: Run, node: StoredNode, keys: number): Promise<CheckpointCycle[]> {
  const cycles = new CheckpointCycles();
  const needsMore = limitRounds(run);
  await overwrite(node.port, keys, async (writes) => {
    const checkpoints = await countCheckpoints(node.port);
    cycles.observe({ checkpoints, writes, diskBytes: readDiskBytes(node.pid, 'write') });
    return cycles.isLate && !needsMore(cycles.all.length);
  });
  await node.stop('SIGKILL');
  return cycles.all;
}

async function measureSize(run: Run, node: StoredNode, keys: number): Promise<RestartFigures> {
  const {
    restart: { storage },
    seconds,
  } = run.options;
  const start = async (): Promise<Start> => ({
    seconds: await measureSeconds(() => node.start({ storage })),
    processorSeconds: processorSeconds(node.pid),
  });
  await start();
  await fillTo(node.port, 'string', 'key', keys);
  run.say(`${keys} keys: overwriting ...`);
  const cycles = await writeUntilKilled(run, node, keys);
  run.say(`${keys} keys: ${JSON.stringify(cycles)}`);
  // Every round starts from a copy of the same files, because reaching the bad moment again would take two cycles.
  const killed = `${node.dataDirectory}-killed`;
  await cp(node.dataDirectory, killed, { recursive: true });
  await syncFiles(killed);
  const rounds: RestartRound[] = [];
  for (const needsMore = limitRounds(run); needsMore(rounds.length);) {
    if (rounds.length > 0) {
      await rm(node.dataDirectory, { recursive: true });
      await cp(killed, node.dataDirectory, { recursive: true });
    }
    await syncFiles(node.dataDirectory);
    const afterKill = await start();
    const endMs = performance.now() + (seconds * 1000) / 3;
    await overwrite(node.port, keys, () => performance.now() > endMs);
    const stopSeconds = await measureSeconds(() => node.stop());
    rounds.push({ afterKill, stopSeconds, afterStop: await start() });
    await node.stop('SIGKILL');
    run.say(`${keys} keys: ${JSON.stringify(rounds.at(-1))}`);
  }
  return { keys, cycles, rounds };
}

export const restart: Part<readonly RestartFigures[]> = {
  name: 'restart',
  async measure(run) {
    const figures: RestartFigures[] = [];
    for (const keys of run.options.restart.sizes)
      await run.attempt(`restart with ${keys} keys`, async () => {
        const node = await StoredNode.create();
        figures.push(await measureSize(run, node, keys).finally(() => node.remove()));
      });
    return figures;
  },
  tables: (figures) => {
    const formatRow = (name: string, pick: (round: RestartRound) => number): string[] => [
      name,
      ...figures.map(({ rounds }) => formatMedian(rounds, pick, 1)),
    ];
    const rows = [
      ['', ...figures.map(({ keys }) => `${keys.toLocaleString('en-US')} keys`)],
      [
        'disk bytes of a write',
        ...figures.map(({ cycles }) =>
          formatMedian(cycles, ({ diskBytes, writes }) => diskBytes / writes, 0),
        ),
      ],
      formatRow('start after a kill, s', ({ afterKill }) => afterKill.seconds),
      formatRow('its processor time, s', ({ afterKill }) => afterKill.processorSeconds),
      formatRow('clean stop, s', ({ stopSeconds }) => stopSeconds),
      formatRow('start after a clean stop, s', ({ afterStop }) => afterStop.seconds),
      formatRow('its processor time, s', ({ afterStop }) => afterStop.processorSeconds),
    ];
    return figures.length === 0
      ? []
      : [{ title: 'One node whose keys are overwritten at full speed: medians', rows }];
  },
};
