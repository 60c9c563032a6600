/** Two parts that are programs of their own: the memory engine beside a JavaScript `Map`, and the simulator. */
import { join } from 'node:path';
import { QUOIN, ROOT } from '../support/checkout.js';
import { runProcess } from '../support/processes.js';
import type { Part } from './part.js';

/** The lines that the program prints, as in `map: 190 bytes of RSS per key`. */
export const memoryEngine: Part<readonly string[]> = {
  name: 'memory',
  measure: async () => {
    const output = await runProcess(process.execPath, [join(ROOT, 'dist', 'bench', 'memory-engine.js')]);
    return output.trim().split('\n');
  },
  tables: (lines) => [
    {
      title: 'Memory engine beside a JavaScript Map',
      rows: [
        ['', ''],
        ...lines.map((line) =>
          line
            .split(/:(.*)/)
            .slice(0, 2)
            .map((cell) => cell.trim()),
        ),
      ],
    },
  ],
};

export interface SimulatorFigures {
  readonly seeds: number;
  readonly steps: number;
  readonly seedsPerMinute: number;
}

export const simulator: Part<SimulatorFigures> = {
  name: 'simulator',
  measure: async ({ options: { seeds, seedSteps: steps } }) => {
    const started = performance.now();
    await runProcess(process.execPath, [
      ...[QUOIN, 'sim', '--json', '--seed', '1'],
      ...['--seeds', String(seeds), '--steps', String(steps)],
    ]);
    const minutes = (performance.now() - started) / 60_000;
    return { seeds, steps, seedsPerMinute: seeds / minutes };
  },
  tables: ({ seeds, steps, seedsPerMinute }) => [
    {
      title: 'Simulator, one process',
      rows: [
        ['seeds', 'steps each', 'seeds a minute'],
        [String(seeds), String(steps), seedsPerMinute.toFixed(1)],
      ],
    },
  ],
};
