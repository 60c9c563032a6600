/** A process of `quoin start` with the settings of `--restart`, and with `lifecycle-probe.ts`. It stops when this process ends. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, openSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { buildNodeEnvironment, buildNodeFlags, readLogTail } from '../../src/cli/up/node-process.js';
import { QUOIN, ROOT } from '../support/checkout.js';

const PROBE_FLAG = `--import=${pathToFileURL(join(ROOT, 'dist', 'bench', 'lifecycle-probe.js')).href}`;

export class ProbedNode {
  readonly #child: ChildProcess;
  #onCheckpointed: (() => void) | undefined;
  #isStopping = false;

  constructor(configurationPath: string, logPath: string, onStall: (stallMs: number) => void) {
    const log = openSync(logPath, 'a');
    const flags = [...process.execArgv, ...buildNodeFlags(), PROBE_FLAG];
    this.#child = spawn(process.execPath, [...flags, QUOIN, 'start', '--config', configurationPath], {
      env: buildNodeEnvironment(),
      stdio: ['ignore', log, log, 'ipc'],
    });
    closeSync(log);
    this.#child.on('message', (message: { readonly stallMs?: number; readonly isCheckpointed?: true }) => {
      if (message.stallMs !== undefined) onStall(message.stallMs);
      if (message.isCheckpointed) this.#onCheckpointed?.();
    });
    // The uncaught error ends the benchmark, whatever it is waiting for.
    this.#child.once('exit', (code, signal) => {
      if (!this.#isStopping)
        throw new Error(`a node ended with ${code ?? signal}:\n${readLogTail(logPath).join('\n')}`);
    });
  }

  get pid(): number {
    return this.#child.pid!;
  }

  checkpoint(dropsLog: boolean): Promise<void> {
    this.#child.send({ dropsLog });
    return new Promise((resolve) => {
      this.#onCheckpointed = resolve;
    });
  }

  async stop(signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
    this.#isStopping = true;
    if (this.#child.kill(signal)) await once(this.#child, 'exit');
  }
}
