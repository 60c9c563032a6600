/** What `quoin top` draws, and how it leaves the terminal. */
import { expect, test } from 'vitest';
import type { CliIo } from '../../src/cli/io.js';
import { COLOURED_MARKS, drawBars, drawTop, PLAIN_MARKS } from '../../src/cli/top/render.js';
import { showUntilStopped } from '../../src/cli/top/screen.js';
import { ClusterStats } from '../../src/cli/top/stats.js';
import { type ExampleOptions, exampleOverview, exampleRates } from '../support/fakes/example-overview.js';
import { MemoryIo } from './memory-io.js';

const SIZE = { columns: 80, rows: 24 };

const figuresOf = (options: ExampleOptions) => ({
  overview: exampleOverview(options),
  rates: exampleRates(options, Date.now()),
  failure: '',
});

test.each([3, 128])('%d nodes fit a small terminal', (nodes) => {
  const lines = drawTop(figuresOf({ nodes, down: ['n2', 'n40'] }), SIZE, PLAIN_MARKS);
  expect(lines.length).toBeLessThanOrEqual(SIZE.rows);
  for (const line of lines) expect(line.length).toBeLessThanOrEqual(SIZE.columns);
  // Nodes that need attention are the first ones.
  const first = lines.findIndex((line) => line.startsWith('node'));
  expect(lines[first + 1]).toMatch(/^n2 +down /);
});

test('the text is the same with and without colours', () => {
  const figures = figuresOf({ nodes: 3, down: ['n3'] });
  const coloured = drawTop(figures, SIZE, COLOURED_MARKS).join('\n');
  expect(coloured).toContain('\u001b[31m');
  // biome-ignore lint/suspicious/noControlCharactersInRegex: colours begin with one
  expect(coloured.replace(/\u001b\[\d+m/g, '')).toBe(drawTop(figures, SIZE, PLAIN_MARKS).join('\n'));
});

test('memory is that of the process, and the bars of a new cluster cover its lifetime', () => {
  const figures = figuresOf({ nodes: 1 });
  const { rates } = figures;
  const requests = rates.reads.map((_, step, { length }) => (step < length - 12 ? 0 : 5));
  const node = {
    id: 'n1',
    requests: 5,
    startedAtMs: rates.toMs - 60_000,
    memoryBytes: 16_384,
    rssBytes: 235 * 2 ** 20,
  };
  const lines = drawTop(
    { ...figures, rates: { ...rates, reads: requests, writes: requests, nodes: [node] } },
    SIZE,
    PLAIN_MARKS,
  );
  expect(lines.join('\n')).toContain(`requests in the last 1 min\n${'█'.repeat(12)}\n`);
  expect(lines.find((line) => line.startsWith('n1 '))).toContain('235 MB');
});

test('each bar is as high as the highest rate in its time', () => {
  expect(drawBars([0, 0, 0, 7, 3, 0], 3)).toBe('▁█▄');
  expect(drawBars([], 10)).toBe('');
});

test('the terminal is left as it was', async () => {
  const figures = figuresOf({ nodes: 3 });
  const client = {
    request: async (_: string, path: string) =>
      ({ ...(path.includes('rates') ? figures.rates : figures.overview) }) as Record<string, unknown>,
  };
  const shown = new ClusterStats(client);
  await shown.update();
  const memory = new MemoryIo();
  const io: CliIo = {
    ...{
      stdout: memory.stdout,
      stderr: memory.stderr,
      stdin: memory.stdin,
      environment: {},
      interactive: true,
    },
    onStop: (callback) => {
      setImmediate(() => callback(false));
      return () => undefined;
    },
    onHangUp: () => () => undefined,
  };
  await showUntilStopped(io, () => SIZE, shown, 60_000);
  expect(memory.out.startsWith('\u001b[?1049h\u001b[?25l')).toBe(true);
  expect(memory.out.endsWith('\u001b[?25h\u001b[?1049l')).toBe(true);
  expect(memory.out).toContain('all 3 nodes serve');
});
