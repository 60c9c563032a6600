/**
 * A package that stands in for the next release: the present sources with a higher version, one more level, and a command
 * (`next-release/next-command.ts`) and a kind of message (`next-release/greetings.ts`) of that level. The sources are edited while
 * they are bundled, at the places where a contributor would add these, so the product needs no switch for it.
 */
import { createHash } from 'node:crypto';
import {
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { join, relative } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build, type Plugin } from 'esbuild';
import { HIGHEST_LEVEL } from '../../src/base/levels.js';
import { VERSION } from '../../src/base/version.js';

const ROOT = fileURLToPath(new URL('../..', import.meta.url));
/** Below `node_modules`, so that the package finds its dependencies. */
const CACHE = join(ROOT, 'node_modules', '.cache', 'quoin-next');
const ADDITIONS = join(ROOT, 'test', 'support', 'next-release');
/** Builds of other sources are removed when no run of the tests can be using them any more. */
const KEPT_MS = 3_600_000;

const [MAJOR, MINOR] = VERSION.split('.').map(Number);
export const NEXT_VERSION = `${MAJOR}.${MINOR! + 1}.0`;
export const NEXT_LEVEL = HIGHEST_LEVEL + 1;

const importOf = (name: string, file: string): readonly [RegExp, string] => [
  /^import /m,
  `import { ${name} } from ${JSON.stringify(join(ADDITIONS, file))};\n$&`,
];

/** Replacements, by file. */
const EDITS: Readonly<Record<string, readonly (readonly [RegExp, string])[]>> = {
  'src/base/version.ts': [[/VERSION = '.*'/, `VERSION = '${NEXT_VERSION}'`]],
  'src/base/levels.ts': [[/HIGHEST_LEVEL = \d+/, `HIGHEST_LEVEL = ${NEXT_LEVEL}`]],
  'test/support/next-release/next-command.ts': [[/level: \d+/, `level: ${NEXT_LEVEL}`]],
  'src/commands/registry.ts': [
    importOf('quoinNext', 'next-command.ts'),
    [/const ALL_COMMANDS\b.*= \[/, '$& quoinNext,'],
  ],
  'src/peers/frame.ts': [
    [/const MESSAGE = \{/, '$& greeting: 200,'],
    [/const MESSAGE_LEVELS\b.*= \{/, `$& [MESSAGE.greeting]: ${NEXT_LEVEL},`],
  ],
  'src/node/parts.ts': [
    importOf('Greetings', 'greetings.ts'),
    [/this\.messages = new/, 'this.greetings = new Greetings(this); $&'],
    [/this\.#ticked = \[/, '$& this.greetings,'],
  ],
  'src/node/peer-messages.ts': [[/const receivers = \[/, '$& parts.greetings,']],
};

const editSources: Plugin = {
  name: 'next-release',
  setup(bundler) {
    bundler.onLoad({ filter: /\.ts$/ }, ({ path }) => {
      const edits = EDITS[relative(ROOT, path)];
      if (edits === undefined) return undefined;
      let contents = readFileSync(path, 'utf8');
      for (const [pattern, replacement] of edits) {
        if (!pattern.test(contents))
          throw new Error(`${path} has no ${pattern}, which the next release edits`);
        contents = contents.replace(pattern, replacement);
      }
      return { contents, loader: 'ts' };
    });
  },
};

function digestOfSources(): string {
  const hash = createHash('sha256');
  const files = [join(ROOT, 'src'), ADDITIONS].flatMap((folder) =>
    readdirSync(folder, { recursive: true, withFileTypes: true })
      .filter((entry) => entry.isFile())
      .map(({ parentPath, name }) => join(parentPath, name)),
  );
  const others = ['package.json', 'bin/quoin', 'test/support/next-release.ts'].map((file) =>
    join(ROOT, file),
  );
  for (const file of [...files.sort(), ...others]) hash.update(file).update(readFileSync(file));
  return hash.digest('hex').slice(0, 16);
}

async function buildInto(folder: string): Promise<void> {
  const manifest = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8')) as Record<string, object>;
  await build({
    absWorkingDir: ROOT,
    entryPoints: [
      'src/index.ts',
      'src/client/index.ts',
      'src/cli/main.ts',
      'src/embed/worker.ts',
      'src/env/real/pulse-worker.ts',
    ],
    outdir: join(folder, 'dist'),
    outbase: ROOT,
    chunkNames: 'src/chunks/[name]-[hash]',
    bundle: true,
    splitting: true,
    platform: 'node',
    format: 'esm',
    target: 'node26',
    inject: ['scripts/node-globals.mjs'],
    external: Object.keys({ ...manifest.dependencies, ...manifest.peerDependencies }),
    banner: {
      js: "import { createRequire as createRequireOfChunk } from 'node:module'; const require = createRequireOfChunk(import.meta.url);",
    },
    logLevel: 'warning',
    plugins: [editSources],
  });
  for (const name of ['bin', 'proto']) cpSync(join(ROOT, name), join(folder, name), { recursive: true });
  writeFileSync(join(folder, 'package.json'), JSON.stringify({ ...manifest, version: NEXT_VERSION }));
}

/** Resolves with the folder of the package, which has `bin/quoin`, `dist` and `package.json`. It lacks the dashboard's page. */
export async function buildNextRelease(): Promise<string> {
  const folder = join(CACHE, digestOfSources());
  if (existsSync(folder)) return folder;
  mkdirSync(CACHE, { recursive: true });
  for (const other of readdirSync(CACHE).map((name) => join(CACHE, name))) {
    const builtAtMs = statSync(other, { throwIfNoEntry: false })?.mtimeMs ?? 0;
    if (Date.now() - builtAtMs > KEPT_MS) rmSync(other, { recursive: true, force: true });
  }
  const draft = `${folder}.${process.pid}`;
  try {
    await buildInto(draft);
    renameSync(draft, folder);
  } catch (error) {
    // Another test file has built it meanwhile.
    if (!existsSync(folder)) throw error;
  } finally {
    rmSync(draft, { recursive: true, force: true });
  }
  return folder;
}
