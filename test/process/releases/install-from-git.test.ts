/** Quoin as a project gets it from a Git URL: npm builds it there. Needs npm's registry. */
import { cpSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { cleanUp, newDirectory, ROOT } from '../../support/processes/applications.js';
import {
  EXAMPLE_OUTPUT,
  embeddedExample,
  INSTALL,
  INSTALL_TIMEOUT_MS,
  type Manifest,
  newProject,
  runIn,
} from '../../support/processes/installation.js';
import { requireTools } from '../../support/tools.js';

requireTools('git', 'npm-registry');

/** Development tools that the build does without; a clone with fewer packages is installed sooner. */
const NOT_FOR_THE_BUILD =
  /biome|vitest|coverage|connect-redis|cruiser|eslint|express|fast-check|knip|tsx|typescript$/;

/** The sources as they are now, committed, without JavaScript that was built of them. */
async function newRepository(): Promise<string> {
  const directory = newDirectory();
  const listed = await runIn(
    ROOT,
    'git',
    'ls-files',
    '-z',
    '--cached',
    '--others',
    '--exclude-standard',
    '--deduplicate',
  );
  const sources = listed.split('\0').filter((path) => /^(bin|src|sim|bench|scripts|proto|[^/]+$)/.test(path));
  for (const path of sources) {
    mkdirSync(dirname(join(directory, path)), { recursive: true });
    cpSync(join(ROOT, path), join(directory, path));
  }
  // Copies the compiler's incremental state and declarations, so that it checks nothing a second time.
  cpSync(join(ROOT, 'dist'), join(directory, 'dist'), {
    recursive: true,
    filter: (path) => !/\.(js|map|txt)$|\/\.(sources|lock-\w+)$/.test(path),
  });
  const manifest = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8')) as Manifest;
  const tools = Object.entries(manifest.devDependencies).filter(([name]) => !NOT_FOR_THE_BUILD.test(name));
  const lean = { ...manifest, devDependencies: Object.fromEntries(tools) };
  writeFileSync(join(directory, 'package.json'), JSON.stringify(lean));
  await runIn(directory, 'git', 'init', '-q');
  await runIn(directory, 'git', 'add', '--force', '.');
  const author = ['-c', 'user.name=test', '-c', 'user.email=test@localhost', '-c', 'commit.gpgsign=false'];
  await runIn(directory, 'git', ...author, 'commit', '-q', '-m', 'sources');
  return directory;
}

afterAll(cleanUp);

test(
  'installs from a Git URL, with its command and for require',
  async () => {
    const repository = await newRepository();
    const project = newProject();
    await runIn(project, 'npm', ...INSTALL, `git+file://${repository}`);

    expect(await runIn(project, 'npx', '--no-install', 'quoin', 'put', '--help')).toContain(
      'quoin put greeting',
    );
    const code = embeddedExample().replace(/^import (\{.*\}) from '(.*)';$/m, "const $1 = require('$2');");
    writeFileSync(join(project, 'example.cjs'), `(async () => {\n${code}})();`);
    expect(await runIn(project, process.execPath, 'example.cjs')).toBe(EXAMPLE_OUTPUT);
  },
  INSTALL_TIMEOUT_MS,
);
