/** Installs the packed package into an empty project, and declares one test for each step of the tour (`steps.ts`) on a platform. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, cpSync, mkdtempSync, openSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { transformSync } from 'esbuild';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { freeBasePort, quoinPortOffsets } from '../../../bench/support/ports.js';
import { campaignTest } from '../campaign-test.js';
import { cleanUp, newDirectory, ROOT } from '../processes/applications.js';
import {
  INSTALL,
  INSTALL_TIMEOUT_MS,
  type Manifest,
  newProject,
  packPackage,
  readReadmeProgram,
  runNpm,
} from '../processes/installation.js';
import { buildProgram } from '../processes/program.js';
import type { TourStep } from './steps.js';

/** A step that hangs is killed before its test's deadline, so that the failure shows its output. */
const STEP_TIMEOUT_MS = 540_000;

const TEST_NAMES: Readonly<Record<TourStep, string>> = {
  readme: "the README's program runs on a new and on an existing directory",
  kill: 'a directory rejects a second process, and keeps all acknowledged writes through a kill',
  reusedId: 'a directory opens although another process has the id of its killed holder',
  thread: 'a directory opens after the thread that held it was terminated',
  scanner: 'a directory opens while another program reads one of its files',
  shared: 'a second process reads a shared directory, and takes over when the owner is killed',
  backup: 'a backup by a second process replaces an older one, and restores into a new directory',
  compactClosed: 'a closed directory keeps its keys through a compaction',
  compactOpen: 'an open directory serves reads and writes after a compaction',
  embedded: 'three embedded nodes keep their keys through a restart',
  failover: 'three nodes of quoin up serve after one is killed',
  readmeCluster: "the README's program runs on three detached nodes, which then stop cleanly",
  restart: 'quoin ps, restart and stop manage a detached node',
};

export interface Launcher {
  /** Returns the command that starts the platform's Node.js in a step's directory. */
  readonly buildCommand: (directory: string) => readonly string[];
  readonly environment?: NodeJS.ProcessEnv;
  /** It fires when the emulator has ended, which would leave a step hanging. */
  readonly signal?: AbortSignal;
  readonly stop?: () => Promise<unknown>;
}

interface TourOptions {
  /** These are the platform's `process.platform` and `process.arch`, by default those of this machine. */
  readonly os?: NodeJS.Platform;
  readonly cpu?: NodeJS.Architecture;
  /** If this is given, the other steps run only in a campaign or for a release. */
  readonly shortSteps?: readonly TourStep[];
  readonly prepare: (project: string) => Launcher | Promise<Launcher>;
}

/** Resolves with the output of a command that succeeds. The output goes to a file, because Node.js under Wine cannot write to a Linux pipe. */
export async function runLogged(
  [command = '', ...args]: readonly string[],
  cwd: string,
  environment?: NodeJS.ProcessEnv,
  signal?: AbortSignal,
): Promise<string> {
  const path = join(newDirectory(), 'log');
  const log = openSync(path, 'a');
  const inherited = Object.entries(process.env).filter(([name]) => !/^(npm|node|quoin)_/i.test(name));
  const env = { ...Object.fromEntries(inherited), ...environment };
  const child = spawn(command, args, {
    cwd,
    env,
    stdio: ['ignore', log, log],
    signal,
    timeout: STEP_TIMEOUT_MS,
    killSignal: 'SIGKILL',
  });
  closeSync(log);
  await once(child, 'exit');
  const output = readFileSync(path, 'utf8');
  expect(child.exitCode ?? child.signalCode, `${command}: ${output}`).toBe(0);
  return output;
}

async function installTour(os: string, cpu: string): Promise<string> {
  const project = newProject();
  const { devDependencies } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8')) as Manifest;
  const packages = [await packPackage(), `zod@${devDependencies.zod}`];
  // Install scripts would look for the binaries of this machine.
  await runNpm(project, ...INSTALL, '--ignore-scripts', `--os=${os}`, `--cpu=${cpu}`, ...packages);
  cpSync(await buildProgram(new URL('steps.ts', import.meta.url)), join(project, 'steps.mjs'));
  writeFileSync(join(project, 'shop.mjs'), transformSync(readReadmeProgram(), { loader: 'ts' }).code);
  return project;
}

export function declareTour({
  os = process.platform,
  cpu = process.arch,
  shortSteps,
  prepare,
}: TourOptions): void {
  let project: string;
  let launcher: Launcher;

  beforeAll(async () => {
    project = await installTour(os, cpu);
    launcher = await prepare(project);
  }, INSTALL_TIMEOUT_MS);
  afterAll(async () => {
    await launcher?.stop?.();
    await cleanUp();
  });

  for (const step of Object.keys(TEST_NAMES) as TourStep[])
    (shortSteps?.includes(step) === false ? campaignTest : test)(TEST_NAMES[step], async () => {
      // The folders of users have spaces and accents.
      const directory = mkdtempSync(join(project, 'My Café '));
      const port = await freeBasePort(quoinPortOffsets(3));
      const command = [...launcher.buildCommand(directory), '../steps.mjs', step, `${port}`];
      expect(await runLogged(command, directory, launcher.environment, launcher.signal)).toContain(
        `${step} has passed on ${os}-${cpu}`,
      );
    });
}
