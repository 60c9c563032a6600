/** `npm run sim` and `npm run bench`: installs and builds what is missing, then runs that command with its arguments. */
import { ensureBuilt, ensureInstalled, installPackages, runScript } from './ensure.mjs';
import { runChild } from './run-child.mjs';

/** What each runs, and the words that go before the user's: `npm run bench` compares. */
const COMMANDS = {
  sim: { entry: 'runSimCommand', words: [] },
  bench: { entry: 'runBenchCommand', words: ['compare'] },
};

await runScript(async () => {
  const [command, ...args] = process.argv.slice(2);
  if (!Object.hasOwn(COMMANDS, command)) {
    process.stderr.write(`usage: node scripts/run.mjs ${Object.keys(COMMANDS).join('|')} [arguments]\n`);
    return 2;
  }
  const { entry, words } = COMMANDS[command];
  await ensureInstalled();
  await ensureBuilt();
  const module = new URL(`../dist/${command}/main.js`, import.meta.url).href;
  // The benchmark itself names the packages that cannot be installed.
  if (command === 'bench') installPackages((await import(module)).listComparePackages(args));
  // A child of its own, so that options given to Node apply to it alone and signals reach it in one way.
  const program = `const { ${entry} } = await import(${JSON.stringify(module)}); process.exitCode = await ${entry}(process.argv.slice(1));`;
  return await runChild(process.execPath, [
    '--input-type=module',
    '--eval',
    program,
    '--',
    ...words,
    ...args,
  ]);
});
