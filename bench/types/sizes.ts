/**
 * The part `sizes`: the rate of changes to a large collection of each type, against the rate for a small one.
 *
 * Each size has a single node of its own. Replication costs the same at any size, and would hide a part of the difference. The
 * collections of a bucket share one index, so large ones would slow down small ones in the same node.
 *
 * A load of a few seconds would miss a checkpoint that comes once a minute, so by default the nodes begin one during each load.
 */
import type { Part } from '../compare/part.js';
import { type Contender, type Load, measureInRounds, type Rates, tabulateRatios } from '../compare/rounds.js';
import type { CompareOptions } from '../compare/types.js';
import { type DataType, fillTo, VALUE } from '../support/elements.js';
import { QuoinCluster } from '../support/quoin-cluster.js';
import { CLIENTS, type Commands, createCommandRunner, RANDOM } from './commands.js';

const FEW_ELEMENTS = 100;

export interface SizeFigures {
  /** Duration of each load of a large collection. */
  readonly seconds: number;
  /** `storage.checkpointInterval` of the nodes. */
  readonly checkpointSeconds: number;
  readonly rates: Rates;
  /** Elements of each large collection. */
  readonly elements: number;
}

const nameSize = (size: number): string => `${size.toLocaleString('en-US')} elements`;

/** Every load keeps its collection at its size. The key is the name of the type. */
function createLoads(port: number, size: number): Load[] {
  const load = (type: DataType, commands: Commands['commands'], range = size): Load => ({
    name: type,
    prepare: () => fillTo(port, type, type, size),
    run: createCommandRunner(() => Promise.resolve(port), { commands, range }),
  });
  const addAndRemove = ['SADD', 'SREM'].map((name) => [name, 'set', RANDOM]);
  return [
    load('hash', [['HSET', 'hash', RANDOM, VALUE]]),
    load('list', [['LMOVE', 'list', 'list', 'LEFT', 'RIGHT']]),
    // Half of the numbers are members, so as many are added as removed.
    load('set', addAndRemove, 2 * size),
    load('sorted set', [['ZADD', 'sorted set', RANDOM, RANDOM]]),
    load('stream', [['XADD', 'stream', 'MAXLEN', String(size), '*', 'f', VALUE]]),
  ];
}

function createContender(options: CompareOptions, size: number): Contender {
  const isLarge = size > FEW_ELEMENTS;
  return {
    name: nameSize(size),
    // Small collections leave almost nothing for a checkpoint, so their loads need not wait for one.
    seconds: isLarge ? options.seconds : options.seconds / 2,
    warmUpSeconds: 2 * options.seconds,
    countsCheckpoints: isLarge && options.checkpointSeconds <= options.seconds,
    start: async () => {
      const settings = [
        `storage.sync=${options.sync}`,
        `storage.checkpointInterval=${options.checkpointSeconds}s`,
      ];
      const node = await QuoinCluster.start({
        nodes: 1,
        args: settings.flatMap((setting) => ['--set', setting]),
      });
      const loads = createLoads(node.basePort, size).filter(({ name }) =>
        options.dataTypes.some((type) => type === name),
      );
      return { loads, stop: () => node.stop() };
    },
  };
}

export const sizes: Part<SizeFigures> = {
  name: 'sizes',
  packages: () => ['redis-tools'],
  async measure(run) {
    const { seconds, checkpointSeconds, typeElements: elements } = run.options;
    const contenders = [elements, FEW_ELEMENTS].map((size) => createContender(run.options, size));
    return { elements, seconds, checkpointSeconds, rates: await measureInRounds(run, contenders) };
  },
  tables: (figures) =>
    tabulateRatios(
      `Changes a second of one collection by ${CLIENTS} clients: medians (loads of ${figures.seconds} s, a checkpoint every ${figures.checkpointSeconds} s)`,
      figures.rates,
      nameSize(figures.elements),
      nameSize(FEW_ELEMENTS),
    ),
};
