/**
 * The part `footprint`: memory for each key and for each element, beside Redis. A new server is filled with one type and left idle until
 * it has written everything back and returned unused memory. The figure is the growth of its process, divided by the elements.
 */
import type { Part } from '../compare/part.js';
import type { CompareOptions } from '../compare/types.js';
import { DATA_TYPES, type DataType, fillTo } from '../support/elements.js';
import { waitUntilIdle } from '../support/idle.js';
import { freeBasePort, quoinPortOffsets } from '../support/ports.js';
import type { RunningProcess } from '../support/processes.js';
import {
  readPrivateBytes,
  readResidentBytes,
  startSingleNode,
  waitUntilServing,
} from '../support/single-node.js';
import { temporaryDirectory } from '../support/temporary-directory.js';
import { startSingleRedis } from '../systems/redis.js';

/** Bytes for each element. */
interface Footprint {
  /** Memory that only the process can free. */
  readonly privateBytes: number;
  /** Private memory and mapped pages of files, which the system can drop. */
  readonly residentBytes: number;
}

type Footprints = Partial<Record<DataType, Footprint>>;

export interface FootprintFigures {
  readonly elements: number;
  readonly quoin: Footprints;
  readonly redis: Footprints;
}

type Start = (directory: string, port: number) => Promise<RunningProcess>;

const ELEMENT_NAMES: Readonly<Record<DataType, string>> = {
  string: 'key of 16 bytes, value of 64',
  hash: 'hash: field of 12 bytes, value of 64',
  list: 'list: element of 64 bytes',
  set: 'set: member of 12 bytes',
  'sorted set': 'sorted set: member of 12 bytes',
  stream: 'stream: entry with a value of 64 bytes',
};

async function measureFootprint(
  options: CompareOptions,
  start: Start,
  type: DataType,
  onFilled: () => void,
): Promise<Footprint> {
  const { typeElements: elements } = options;
  const port = await freeBasePort(quoinPortOffsets(1));
  const directory = temporaryDirectory('quoin-footprint-');
  const server = await start(directory.path, port);
  try {
    await waitUntilServing(port);
    const [emptyPrivate, emptyResident] = [readPrivateBytes(server.pid), readResidentBytes(server.pid)];
    await fillTo(port, type, 'key', elements);
    onFilled();
    await waitUntilIdle(directory.path, server.pid, options.footprint.restMs);
    return {
      privateBytes: Math.round((readPrivateBytes(server.pid) - emptyPrivate) / elements),
      residentBytes: Math.round((readResidentBytes(server.pid) - emptyResident) / elements),
    };
  } finally {
    await server.stop('SIGKILL');
    await directory.remove();
  }
}

export const footprint: Part<FootprintFigures> = {
  name: 'footprint',
  peers: ['Redis'],
  systems: ['quoin', 'redis-replicated'],
  async measure({ options, attempt, say }) {
    const figures: FootprintFigures = { elements: options.typeElements, quoin: {}, redis: {} };
    const storage = { checkpointInterval: `${options.footprint.checkpointMs}ms` };
    const starts = new Map<'quoin' | 'redis', Start>();
    if (options.systems.has('quoin'))
      starts.set('quoin', (directory, port) =>
        startSingleNode({
          directory,
          port,
          storage,
          buckets: [{ name: 'default', replication: 'raft', keys: 'together' }],
        }),
      );
    if (options.systems.has('redis-replicated')) starts.set('redis', startSingleRedis);
    // Servers are filled one after the other, and wait side by side until they are idle.
    const measurements: Promise<void>[] = [];
    for (const [system, start] of starts)
      for (const type of options.dataTypes)
        await new Promise<void>((startNext) => {
          const measurement = attempt(`footprint of ${type} on ${system}`, async () => {
            say(`${system}: ${type} ...`);
            const measured = await measureFootprint(options, start, type, startNext);
            figures[system][type] = measured;
            say(
              `${system}: ${type}: ${measured.privateBytes} bytes private, ${measured.residentBytes} resident`,
            );
          });
          measurements.push(measurement.finally(startNext));
        });
    await Promise.all(measurements);
    return figures;
  },
  tables: ({ elements, quoin, redis }) => [
    {
      title: `Bytes of memory for each of ${elements.toLocaleString('en-US')} keys, or elements of one collection`,
      rows: [
        ['', 'quoin, private', 'quoin, with mapped files', 'redis'],
        ...DATA_TYPES.filter((type) => type in quoin || type in redis).map((type) => [
          ELEMENT_NAMES[type],
          ...[quoin[type]?.privateBytes, quoin[type]?.residentBytes, redis[type]?.residentBytes].map(
            (bytes) => String(bytes ?? '–'),
          ),
        ]),
      ],
    },
  ],
};
