/**
 * Tries `deploy/docker/Dockerfile` without Docker: carries out its steps in root folders that `debootstrap` makes, starts the image's command as
 * its user, and checks that a node serves, stops on SIGTERM, and has its data after the next start. `npm run campaign` runs it.
 *
 *   node scripts/try-image.mjs
 *
 * It needs root on Debian, and reaches the Debian mirror of apt and the registry of npm.
 */
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, relative, resolve } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { parse } from 'yaml';
import { ensurePackages, ROOT, runScript, SetupError } from './ensure.mjs';
import { readIgnored, readStages } from './image/dockerfile.mjs';
import { RootFolder } from './image/root-folder.mjs';

const DOCKERFILE = join(ROOT, 'deploy/docker/Dockerfile');
const PATIENCE_MS = 60_000;
const POLL_MS = 200;

const say = (line) => process.stderr.write(`${line}\n`);
const megabytes = (sizeBytes) => `${Math.round(sizeBytes / 1e6)} MB`;

function check(holds, failure) {
  if (!holds) throw new SetupError(failure);
}

/** `earlier` has the root folders of the stages before, by name. */
function copy(root, argument, earlier) {
  const [, stage, source, destination] = /^(?:--from=(\w+) )?([^-]\S*) (\S+)$/.exec(argument) ?? [];
  check(source !== undefined, `this script cannot carry out "COPY ${argument}"`);
  const target = resolve(root.workingDirectory, destination);
  if (stage !== undefined) {
    root.copyIn(join(earlier.get(stage).path, source), target);
    return;
  }
  const ignored = readIgnored(DOCKERFILE);
  root.copyIn(join(ROOT, source), target, (path) => !ignored.has(relative(ROOT, path)));
}

/** Carries out the steps of a stage. Returns the arguments of those that only describe the image, by instruction. */
function build(root, steps, earlier) {
  const settings = {};
  for (const { instruction, argument } of steps) {
    say(`> ${instruction} ${argument}`);
    if (instruction === 'RUN') root.run(argument);
    else if (instruction === 'COPY') copy(root, argument, earlier);
    else if (instruction === 'USER') root.user = argument;
    else if (instruction === 'WORKDIR') {
      root.workingDirectory = resolve(root.workingDirectory, argument);
      mkdirSync(join(root.path, root.workingDirectory), { recursive: true });
    } else settings[instruction] = argument;
  }
  return settings;
}

async function until(failure, look) {
  const deadline = performance.now() + PATIENCE_MS;
  for (;;) {
    const found = look();
    if (found !== undefined) return found;
    check(performance.now() < deadline, failure);
    await delay(POLL_MS);
  }
}

/** The probe of the compose file, without its leading `CMD`. */
function healthCheck() {
  const { services } = parse(readFileSync(join(ROOT, 'deploy/docker/compose.yaml'), 'utf8'), { merge: true });
  return services.n1.healthcheck.test.slice(1);
}

/** Starts the command, runs `quoin` with these words beside it once it is ready, and stops it as `docker stop` does. Returns the output. */
async function askContainer(root, command, words) {
  say(`> ${command.join(' ')}`);
  const outer = root.start(command);
  const ended = once(outer, 'exit');
  const isRunning = () => outer.exitCode === null && outer.signalCode === null;
  const pid = await until(
    'the command did not start',
    () => Number(readFileSync(`/proc/${outer.pid}/task/${outer.pid}/children`, 'utf8')) || undefined,
  );
  try {
    await until('the node did not become ready', () => {
      check(isRunning(), `the command ended with ${outer.exitCode ?? outer.signalCode}`);
      return root.runBeside(pid, healthCheck());
    });
    check(!/^Uid:\s+0\s/m.test(readFileSync(`/proc/${pid}/status`, 'utf8')), 'the node runs as root');
    const answer = root.runBeside(pid, ['quoin', ...words]);
    check(answer !== undefined, `quoin ${words.join(' ')} failed`);
    process.kill(pid, 'SIGTERM');
    await until('the node did not stop on SIGTERM', () => (isRunning() ? undefined : true));
    check(outer.exitCode === 0, `the node stopped with ${outer.exitCode ?? outer.signalCode}`);
    return answer;
  } finally {
    // The other processes of the namespace end with its first one.
    if (isRunning()) process.kill(pid, 'SIGKILL');
    await ended;
  }
}

async function tryImage(directory) {
  const stages = readStages(DOCKERFILE);
  const { suite } = stages[0];
  check(
    stages.every((stage) => stage.suite === suite),
    'this script needs the same Debian release in all stages',
  );
  const base = RootFolder.bootstrap(join(directory, 'base'), suite);
  const roots = new Map();
  let image;
  let settings;
  for (const { name, steps } of stages) {
    image = base.copyTo(join(directory, `stage-${name}`));
    settings = build(image, steps, roots);
    roots.set(name, image);
  }
  const size = `${megabytes(image.sizeBytes - base.sizeBytes)} to a base of ${megabytes(base.sizeBytes)}`;
  const command = [settings.ENTRYPOINT, settings.CMD].flatMap((words) => JSON.parse(words));
  await askContainer(image, command, ['put', 'greeting', 'hello']);
  check(readdirSync(join(image.path, settings.VOLUME)).length > 0, 'the node wrote nothing to the volume');
  const found = await askContainer(image, command, ['get', 'greeting']);
  check(found === 'hello', `the value is "${found}" after a restart`);
  say(`The image serves and stops. Its steps add ${size}.`);
}

await runScript(async () => {
  check(process.getuid?.() === 0, 'trying the image needs root, for debootstrap and chroot');
  ensurePackages(['debootstrap', 'iproute2']);
  // Ctrl-C ends the program that runs, which is reported as a failure. This process stays to remove the folders.
  process.on('SIGINT', () => undefined);
  const directory = mkdtempSync(join(tmpdir(), 'quoin-image-'));
  try {
    await tryImage(directory);
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
  return 0;
});
