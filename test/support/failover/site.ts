/** Three servers and an application's machine, in network namespaces, with the addresses of `docs/start/failover.md`. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type RunningProcess, runProcess, startProcess } from '../../../bench/support/processes.js';
import { temporaryDirectory } from '../../../bench/support/temporary-directory.js';
import { Hosts } from '../processes/hosts.js';

export const SERVERS = ['10.0.0.1', '10.0.0.2', '10.0.0.3'] as const;
export const APPLICATION_HOST = '10.0.0.4';
export const SENTINEL_PORT = 7001;
export const DEADLINE_MS = 120_000;
export const POLL_MS = 250;

export class Site {
  /** The password of the user `admin`, as whom `call` logs in. Undefined: the store has no users. */
  adminPassword: string | undefined;
  readonly directory = temporaryDirectory('quoin-failover-');
  readonly #hosts: Hosts;
  readonly #processes = new Map<string, RunningProcess[]>();

  static async open(): Promise<Site> {
    return new Site(await Hosts.start(SERVERS.length + 1));
  }

  private constructor(hosts: Hosts) {
    this.#hosts = hosts;
  }

  /** Returns the path of the new file. */
  writeFile(name: string, lines: readonly string[]): string {
    const path = join(this.directory.path, name);
    writeFileSync(path, `${lines.join('\n')}\n`);
    return path;
  }

  async start(host: string, ...command: readonly string[]): Promise<RunningProcess> {
    const started = await startProcess(...this.#enter(host, command));
    this.#processes.set(host, [...(this.#processes.get(host) ?? []), started]);
    return started;
  }

  async run(host: string, ...command: readonly string[]): Promise<string> {
    return (await runProcess(...this.#enter(host, command), { timeoutMs: DEADLINE_MS })).trim();
  }

  /** Sends a Redis command from the application's machine, and returns the lines of the reply. */
  async call(host: string, port: number, command: string): Promise<string[]> {
    const login =
      this.adminPassword === undefined
        ? []
        : ['--user', 'admin', '--pass', this.adminPassword, '--no-auth-warning'];
    const args = ['-h', host, '-p', String(port), ...login, ...command.split(' ')];
    return (await this.run(APPLICATION_HOST, 'redis-cli', ...args)).split(/\r?\n/);
  }

  signal(host: string, signal: NodeJS.Signals): void {
    for (const running of this.#processes.get(host) ?? []) running.kill(signal);
  }

  async stop(host: string, signal: NodeJS.Signals): Promise<void> {
    await Promise.all((this.#processes.get(host) ?? []).map((running) => running.stop(signal)));
    this.#processes.delete(host);
  }

  /** Drops all packets between a host and some others. They vanish on arrival, so that their senders get no error. */
  async dropPackets(host: string, others: readonly string[]): Promise<void> {
    const drop = (at: string, from: readonly string[]): Promise<string> =>
      this.run(
        at,
        'nft',
        `table ip fault { chain input { type filter hook input priority 0; ip saddr { ${from.join()} } drop; }; }`,
      );
    await Promise.all([drop(host, others), ...others.map((other) => drop(other, [host]))]);
  }

  async heal(): Promise<void> {
    await Promise.all(this.#hosts.addresses.map((host) => this.run(host, 'nft', 'flush ruleset')));
  }

  /** Returns what the processes on the application's machine have complained about. */
  listComplaints(): string[] {
    const lines = (this.#processes.get(APPLICATION_HOST) ?? []).flatMap((running) =>
      running.output().split('\n'),
    );
    return [...new Set(lines.filter((line) => !line.includes('"atMs"')))];
  }

  async close(): Promise<void> {
    await Promise.all(this.#hosts.addresses.map((host) => this.stop(host, 'SIGKILL')));
    await this.#hosts.stop();
    await this.directory.remove();
  }

  #enter(host: string, command: readonly string[]): [program: string, args: string[]] {
    const [program = '', ...args] = this.#hosts.on(this.#hosts.addresses.indexOf(host));
    return [program, [...args, ...command]];
  }
}
