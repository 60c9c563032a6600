/** A cluster with the shipped timers whose master changes under the applications of `test/packages/run-handovers.mjs`. */
import { join } from 'node:path';
import { expect, onTestFinished } from 'vitest';
import { QUOIN, ROOT } from '../../../bench/support/checkout.js';
import { type RunningProcess, startProcess } from '../../../bench/support/processes.js';
import { installPackages, PACKAGES_FOLDER } from '../../../bench/support/redis-packages.js';
import { type LAST_RELEASE, unpackRelease } from '../../../bench/support/releases.js';
import { waitFor } from '../../../bench/support/wait.js';
import { quoin } from '../../cli/memory-io.js';
import { Fleet, TIMEOUT_MS } from '../processes/fleet.js';

const SLOW_SYNCS = join(ROOT, 'test/support/processes/slow-syncs.cjs');
const POLL_MS = 200;

interface Outcome {
  /** Each line has a kind, such as `repeated`, and a client. */
  readonly harm: readonly string[];
}

export class HandoverDrill {
  readonly fleet: Fleet;
  readonly #syncMs: number;
  #applications: RunningProcess | undefined;
  #checks = 0;

  private constructor(fleet: Fleet, syncMs: number) {
    this.fleet = fleet;
    this.#syncMs = syncMs;
  }

  static async open(syncMs: number, release?: typeof LAST_RELEASE): Promise<HandoverDrill> {
    await installPackages();
    const fleet = await Fleet.prepare({ hasElections: true });
    const drill = new HandoverDrill(fleet, syncMs);
    onTestFinished(async ({ task }) => {
      if (task.result?.state === 'fail') process.stderr.write(`the nodes' output:\n${fleet.output()}\n`);
      await drill.#applications?.stop();
      await fleet.stop();
    });
    const program = release && unpackRelease(release, join(fleet.directory, 'earlier')).program;
    await Promise.all(fleet.nodes.map(({ id }) => drill.start(id, program)));
    await fleet.untilPreferredLeaders();
    await drill.restartApplications();
    return drill;
  }

  async restartApplications(): Promise<void> {
    await this.#applications?.stop();
    const args = [join(PACKAGES_FOLDER, 'run-handovers.mjs'), ...this.fleet.nodes.map(({ resp }) => resp)];
    this.#applications = await startProcess(process.execPath, args);
    await this.expectNoHarm('the start');
  }

  async start(id: string, program = QUOIN): Promise<void> {
    const wrapper = ['env', `SYNC_DELAY_MS=${this.#syncMs}`, `NODE_OPTIONS=--require "${SLOW_SYNCS}"`];
    this.fleet.startNode(id, { wrapper, program });
    await this.fleet.untilReady([id]);
  }

  /** As `docs/operate/updates.md` says, only `/readyz` decides when the next node stops. */
  async restart(...ids: readonly string[]): Promise<void> {
    for (const id of ids) {
      this.fleet.process(id).signal('SIGTERM');
      expect(await this.fleet.process(id).end()).toEqual({ code: 0, signal: null });
      await this.start(id);
    }
    await this.fleet.untilPreferredLeaders();
  }

  /** Returns the running nodes, the master first. */
  async listNodes(): Promise<[string, ...string[]]> {
    const ids = this.fleet.running().map(({ id }) => id);
    const master = await this.fleet.leaderOf(await this.fleet.findGroup(''), ids[0]!, (id) =>
      ids.includes(id),
    );
    return [master, ...ids.filter((id) => id !== master)];
  }

  async moveDefault(): Promise<void> {
    const { fleet } = this;
    const { slot } = await fleet.fetchJson<{ slot: number }>('/v1/buckets/default');
    const group = ((await fleet.findGroup('')) % fleet.nodes.length) + 1;
    const response = await fetch(`http://${fleet.nodes[0]!.http}/v1/cluster/slots`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ first: slot, last: slot, group }),
    });
    expect(response.ok, await response.text()).toBe(true);
    await waitFor(
      'the move',
      TIMEOUT_MS,
      async () => (await fleet.findGroup('')) === group || undefined,
      POLL_MS,
    );
  }

  async removeMaster(): Promise<void> {
    const [master, other] = await this.listNodes();
    await quoin(['cluster', 'remove', master, '--yes', '--url', `http://${this.fleet.node(other!).http}`]);
    expect(await this.fleet.process(master).end()).toEqual({ code: 0, signal: null });
    await this.fleet.untilPreferredLeaders();
  }

  /** Resolves with the outcome while the master is away, and with the outcome of its return. */
  async failMaster(signal: 'SIGKILL' | 'SIGSTOP'): Promise<[Outcome, Outcome]> {
    const { fleet } = this;
    const [master, other] = await this.listNodes();
    const group = await fleet.findGroup('');
    fleet.process(master).signal(signal);
    const outcome = await this.check(await fleet.leaderOf(group, other!, (id) => id !== master));
    if (signal === 'SIGKILL') await this.start(master);
    else fleet.process(master).signal('SIGCONT');
    await fleet.untilPreferredLeaders();
    return [outcome, await this.check()];
  }

  /** Waits until all clients work at the master, and returns what they have met since the last check. */
  async check(master?: string): Promise<Outcome> {
    const request = `${++this.#checks} ${this.fleet.node(master ?? (await this.listNodes())[0]).resp}`;
    this.#applications!.write(`${request}\n`);
    const line = await this.#applications!.line((one) => one.startsWith(request), TIMEOUT_MS);
    return JSON.parse(line.slice(request.length)) as Outcome;
  }

  async expectNoHarm(event: string): Promise<void> {
    expect((await this.check()).harm, event).toEqual([]);
  }
}
