/** An application and its nodes on one loop disk, which all lose power together, and the writes that they have acknowledged. */
import { realpathSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { expect, onTestFinished } from 'vitest';
import { ROOT } from '../../../bench/support/checkout.js';
import { Fleet, TIMEOUT_MS } from '../processes/fleet.js';
import { createTestDirectory } from '../test-directory.js';
import { LoopDisk } from './loop-disk.js';
import type { DiskStep } from './sync-order.js';
import { TracedProcess } from './traced-process.js';

const APPLICATION = join(ROOT, 'test/support/power/application.mjs');
const COMMAND_LINE = join(ROOT, 'dist/src/cli/main.js');
const POLL_MS = 5;
/** Each start acknowledges this many writes before the next cut is prepared. */
const WRITES_PER_ROUND = 40;

interface Contents {
  readonly rows: string[];
  readonly indexes: string[][];
  readonly completed: string[];
  readonly jobs: string[];
  readonly keys: Record<string, string[]>;
}

type Acknowledgement = readonly [kind: string, id: string];

interface Message {
  readonly contents?: Contents;
  readonly acknowledged?: Acknowledgement;
  readonly finished?: string;
}

export interface PowerOptions {
  /** With one node the application opens the directory itself. */
  readonly nodes: number;
  readonly storage: Readonly<Record<string, string>>;
  /** Further buckets of a directory, each named after its engine. */
  readonly engines?: readonly string[];
}

export class PowerDrill {
  readonly #options: PowerOptions;
  readonly #disk: LoopDisk;
  readonly #fleet: Fleet;
  readonly #backups: string;
  readonly #acknowledged: Acknowledgement[] = [];
  /** The nodes, and then the application. */
  #processes: TracedProcess[] = [];
  #command: TracedProcess | undefined;
  #messages: Message[] = [];
  #round = 0;

  private constructor(options: PowerOptions, disk: LoopDisk, fleet: Fleet) {
    this.#options = options;
    this.#disk = disk;
    this.#fleet = fleet;
    this.#backups = join(disk.directory, 'project/backups');
  }

  static async prepare(options: PowerOptions): Promise<PowerDrill> {
    const disk = await LoopDisk.create(realpathSync(createTestDirectory()));
    onTestFinished(() => disk.remove());
    const folder = options.nodes === 1 ? 'project/' : '';
    const fleet = await Fleet.prepare({
      nodes: options.nodes,
      hasElections: true,
      dataDirectories: Object.fromEntries(
        ['n1', 'n2', 'n3'].map((id) => [id, join(disk.directory, folder + id)]),
      ),
      sections: { storage: options.storage },
    });
    const drill = new PowerDrill(options, disk, fleet);
    await disk.run('mkdir', '-p', drill.#backups);
    onTestFinished(async () => {
      await drill.#killAll();
      await fleet.stop();
    });
    return drill;
  }

  /** Starts everything, and returns what the application finds. */
  async boot(): Promise<Contents> {
    const { nodes, storage, engines = [] } = this.#options;
    const [first] = this.#fleet.nodes;
    if (nodes > 1)
      for (const { dataDirectory, configurationPath } of this.#fleet.nodes)
        await this.#start(dataDirectory, [COMMAND_LINE, 'start', '--config', configurationPath]);
    const buckets = engines.map((engine) => ({ name: engine, engine }));
    const settings = {
      location:
        nodes === 1 ? first!.dataDirectory : this.#fleet.nodes.map(({ http }) => `http://${http}`).join(),
      options:
        nodes === 1 ? { storage, buckets, listen: first!.configuration.listen } : { timeoutMs: TIMEOUT_MS },
      round: ++this.#round,
      buckets: engines,
    };
    const application = await this.#start(join(this.#backups, '..'), [APPLICATION, JSON.stringify(settings)]);
    this.#messages = [];
    application.process.onLine((line) => {
      const message = JSON.parse(line) as Message;
      if (message.acknowledged === undefined) this.#messages.push(message);
      else this.#acknowledged.push(message.acknowledged);
    });
    return await this.#takeContents();
  }

  async write(): Promise<void> {
    const wanted = this.#acknowledged.length + WRITES_PER_ROUND;
    this.#send('write');
    await this.#until('writes are acknowledged', () => this.#acknowledged.length >= wanted);
  }

  /** Fills two segments of the log, since a quiet group keeps the first until then. */
  fillSegments(): void {
    this.#send('fill', '130');
  }

  async beginCompaction(): Promise<void> {
    for (const { http } of this.#fleet.nodes) {
      const start = async () => (await fetch(`http://${http}/v1/compaction`, { method: 'POST' })).ok;
      await expect.poll(() => start().catch(() => false)).toBe(true);
    }
  }

  /** Begins to write the backup, or to replace it. */
  async beginBackup(): Promise<void> {
    if (this.#options.nodes === 1) this.#send('backup', this.#backupFile);
    else {
      await this.#command?.kill();
      const args = [
        COMMAND_LINE,
        'backup',
        this.#backupFile,
        '--url',
        `http://${this.#fleet.nodes[0]!.http}`,
      ];
      this.#command = await TracedProcess.start(this.#disk, this.#backups, args);
    }
  }

  async completeBackup(): Promise<void> {
    await this.beginBackup();
    const writer = this.#command ?? this.#application;
    if (writer === this.#command) expect(await writer.process.exited, writer.process.output()).toBe(0);
    else
      await this.#until('the backup ends', () =>
        this.#messages.some(({ finished }) => finished === 'backup'),
      );
    writer.readTrace();
    writer.order.requireDurable('the end of a backup', this.#backupFile);
    this.#checkOrder();
  }

  async expectWholeBackup(): Promise<void> {
    await this.#disk.run(process.execPath, COMMAND_LINE, 'backup', '--check', this.#backupFile);
  }

  /** Calls `begin`, and resolves when one process has then taken these steps, one after the other. */
  async reach(steps: readonly DiskStep[], begin?: () => Promise<void> | void): Promise<void> {
    for (const traced of this.#all) traced.readTrace();
    for (const traced of this.#all) traced.order.forgetSteps();
    await begin?.();
    await this.#until(steps.join(', then '), () => this.#all.some(({ order }) => order.hasTaken(steps)));
  }

  /** The processes end first, so that no error of the dying disk reaches them. A kill syncs nothing. */
  async losePower(): Promise<void> {
    const all = this.#all;
    await this.#killAll();
    this.#checkOrder(all);
    await this.#disk.losePower();
  }

  /** Runs all jobs that are left, and returns the contents afterwards. */
  drain(): Promise<Contents> {
    this.#send('drain');
    return this.#takeContents();
  }

  listLost({ rows, completed, keys }: Contents): Acknowledgement[] {
    const kept = new Map(
      Object.entries({ ...keys, rows, completed }).map(([kind, ids]) => [kind, new Set(ids)]),
    );
    return this.#acknowledged.filter(([kind, id]) => !kept.get(kind)!.has(id));
  }

  get #backupFile(): string {
    return join(this.#backups, 'store.quoin');
  }

  get #application(): TracedProcess {
    return this.#processes.at(-1)!;
  }

  get #all(): TracedProcess[] {
    return [...this.#processes, ...(this.#command === undefined ? [] : [this.#command])];
  }

  async #start(root: string, args: readonly string[]): Promise<TracedProcess> {
    const traced = await TracedProcess.start(this.#disk, root, args, this.#options.storage.sync === 'never');
    this.#processes.push(traced);
    return traced;
  }

  async #killAll(): Promise<void> {
    const all = this.#all;
    this.#processes = [];
    this.#command = undefined;
    await Promise.all(all.map((traced) => traced.kill()));
  }

  #send(...command: readonly string[]): void {
    this.#application.process.write(`${JSON.stringify(command)}\n`);
  }

  async #takeContents(): Promise<Contents> {
    const find = () => this.#messages.find(({ contents }) => contents !== undefined)?.contents;
    await this.#until('the application has read the store', () => find() !== undefined);
    const contents = find()!;
    this.#messages = [];
    return contents;
  }

  #checkOrder(all = this.#all): void {
    const violations = all.flatMap(({ order }) => [...order.violations]);
    if (violations.length > 0) throw new Error(`a sync is missing:\n${violations.join('\n')}`);
  }

  async #until(what: string, isReached: () => boolean): Promise<void> {
    const deadlineMs = performance.now() + TIMEOUT_MS;
    for (;;) {
      for (const traced of this.#all) traced.readTrace();
      this.#checkOrder();
      if (isReached()) return;
      const ended = this.#processes.find(({ hasEnded }) => hasEnded);
      if (ended !== undefined)
        throw new Error(`a process has ended:\n${ended.process.output().slice(-4000)}`);
      if (performance.now() > deadlineMs) throw new Error(`not within ${TIMEOUT_MS} ms: ${what}`);
      await delay(POLL_MS);
    }
  }
}
