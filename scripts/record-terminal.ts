/**
 * Records the terminal session of `docs/designs/shards.md` as a picture, `docs/images/shards.svg`: `npm run build && npx tsx
 * scripts/record-terminal.ts`. The commands are those of the page, run on a store of its own, and the picture has what they print.
 * It needs the ports 7001 to 7008, 8001 to 8008 and 9001 to 9008.
 */
import { chmodSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { QUOIN, ROOT } from '../bench/support/checkout.js';
import { type ConsoleExample, ConsoleShell, consoleExamples } from '../test/support/console-examples.js';

const TIMEOUT_MS = 60_000;
const FOLDER = '.quoin-simple';

const LINE = { widthInCharacters: 130, heightPx: 17, characterPx: 7.23 };
const PADDING_PX = 16;
/** Each command appears this long after the one before. */
const STEP_SECONDS = 1.5;

interface Step {
  readonly command: string;
  readonly printed: readonly string[];
}

const example = (command: string): ConsoleExample => ({
  command,
  line: 0,
  section: '',
  expected: [],
  isRetried: false,
});

async function record(): Promise<Step[]> {
  const directory = mkdtempSync(join(tmpdir(), 'quoin-record-'));
  const quoin = join(directory, 'quoin');
  writeFileSync(quoin, `#!/bin/sh\nexec '${process.execPath}' '${QUOIN}' "$@"\n`);
  chmodSync(quoin, 0o755);
  const shell = new ConsoleShell(directory, { PATH: `${directory}${delimiter}${process.env.PATH ?? ''}` });
  const steps: Step[] = [];
  try {
    const page = consoleExamples(readFileSync(join(ROOT, 'docs/designs/shards.md'), 'utf8'));
    const examples = [example(`quoin up --preset simple --dir ${FOLDER} --detach`), ...page];
    for (const one of examples) {
      const printed = await shell.runExample(one, TIMEOUT_MS);
      steps.push({ command: one.command, printed: printed.filter((line) => line !== '') });
    }
    return steps;
  } finally {
    await shell.run(`quoin stop --dir ${FOLDER}`, TIMEOUT_MS);
    await shell.stop();
    rmSync(directory, { recursive: true, force: true, maxRetries: 20 });
  }
}

/** Long lines go on below, as in a terminal. */
function wrapped(line: string): string[] {
  const parts: string[] = [];
  for (let at = 0; at === 0 || at < line.length; at += LINE.widthInCharacters)
    parts.push(line.slice(at, at + LINE.widthInCharacters));
  return parts;
}

function escaped(text: string): string {
  return text.replaceAll('&', '&amp;').replaceAll('<', '&lt;').replaceAll('>', '&gt;');
}

function draw(steps: readonly Step[]): string {
  let y = PADDING_PX;
  const text = (line: string, kind = ''): string => {
    y += LINE.heightPx;
    return `<text x="${PADDING_PX}" y="${y}"${kind}>${escaped(line)}</text>`;
  };
  const groups = steps.map(({ command, printed }, index) => {
    const lines = [
      ...wrapped(`$ ${command}`).map((line) => text(line, ' class="command"')),
      ...printed.flatMap(wrapped).map((line) => text(line)),
    ];
    return `<g style="animation-delay:${(index * STEP_SECONDS).toFixed(1)}s">\n${lines.join('\n')}\n</g>`;
  });
  const width = Math.ceil(LINE.widthInCharacters * LINE.characterPx) + 2 * PADDING_PX;
  const height = y + PADDING_PX;
  return `<svg xmlns="http://www.w3.org/2000/svg" xml:space="preserve" viewBox="0 0 ${width} ${height}" font-family="ui-monospace, Menlo, Consolas, 'DejaVu Sans Mono', monospace" font-size="12">
<title>A sharded store in a terminal: a primary is lost, its replica takes its place, and two shards become four</title>
<style>
text { fill: #d0d7de }
.command { fill: #7ee787 }
@media (prefers-reduced-motion: no-preference) { g { animation: appear 0.2s both } }
@keyframes appear { from { opacity: 0 } }
</style>
<rect width="${width}" height="${height}" rx="8" fill="#0d1117"/>
${groups.join('\n')}
</svg>
`;
}

writeFileSync(join(ROOT, 'docs/images/shards.svg'), draw(await record()));
