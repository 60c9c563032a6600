/**
 * The part `sizes`: the rate of changes to a large collection of each type, against the rate for a small one.
 *
 * Each size has a single node of its own. Replication costs the same at any size, and would hide a part of the difference. The
 * collections of a bucket share one index, so large ones would slow down small ones in the same node.
 */
import type { Part } from '../compare/part.js';
import { type Contender, type Load, measureInRounds, tabulateRatios } from '../compare/rounds.js';
import type { CompareOptions } from '../compare/types.js';
import { type DataType, fillTo, VALUE } from '../support/elements.js';
import {
  type CheckpointedRates,
  describeTiming,
  hasCheckpointInEachLoad,
  startCheckpointing,
} from './checkpoints.js';
import { CLIENTS, type Commands, createCommandRunner, RANDOM } from './commands.js';

const FEW_ELEMENTS = 100;

export interface SizeFigures extends CheckpointedRates {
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
    countsCheckpoints: isLarge && hasCheckpointInEachLoad(options),
    start: async () => {
      const node = await startCheckpointing(options, 1);
      return { loads: createLoads(node.basePort, size), stop: () => node.stop() };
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
      `Changes a second of one collection by ${CLIENTS} clients: medians (${describeTiming(figures)})`,
      figures.rates,
      nameSize(figures.elements),
      nameSize(FEW_ELEMENTS),
    ),
};
