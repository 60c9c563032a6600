/** The cluster of `bench/lifecycle` on simulated machines. Their stores have no file, so there is nothing to compact. */
import {
  type DataLocation,
  FIRST_NODE_IDS,
  type LifecycleCluster,
  type LifecycleCommand,
  pollCluster,
} from '../../bench/lifecycle/cluster.js';
import { changeLimits } from '../../sim/limits.js';
import { invariant } from '../../src/base/errors.js';
import { RestoreRun } from '../../src/cli/backup/restore-run.js';
import { Staging } from '../../src/cli/backup/staging.js';
import type { CommandArgv } from '../../src/client/transport/resp-client.js';
import { unpackReply } from '../../src/keyspace/packed-replies.js';
import { ErrorReply } from '../../src/keyspace/reply.js';
import type { Node } from '../../src/node/node.js';
import { type BackupRecord, readBackup } from '../../src/services/backup/format.js';
import type { NodeWorld } from '../support/nodes/nodes.js';
import { bytes, command } from '../support/nodes/test-machine.js';

const toNumber = (id: string): number => Number(id.slice(1)) - 1;

export class SimulatedLifecycle implements LifecycleCluster {
  readonly #world: NodeWorld;
  readonly #ready = new Map<string, Node>();
  readonly #backup: BackupRecord[] = [];

  constructor(world: NodeWorld) {
    this.#world = world;
  }

  get ids(): string[] {
    return [...this.#ready.keys()].sort();
  }

  get #node(): Node {
    return this.#ready.get(this.ids[0]!)!;
  }

  nowMs(): number {
    return this.#world.scheduler.nowMs;
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.#world.scheduler.schedule(ms, undefined, resolve));
  }

  #submit([name, ...args]: CommandArgv, client?: object): Promise<unknown> {
    const { data } = this.#node;
    return new Promise((resolve, reject) =>
      data.submit({
        definition: command(String(name)),
        bucket: data.bucketByName('default')!,
        args: args.map(bytes),
        completion: {
          complete: (reply) =>
            reply instanceof ErrorReply ? reject(new Error(reply.text)) : resolve(unpackReply(reply)),
        },
        consistency: 'linearizable',
        ordered: client !== undefined,
        client,
        session: undefined,
      }),
    );
  }

  read(...argv: LifecycleCommand): Promise<unknown> {
    return this.#submit(argv);
  }

  async write(commands: readonly CommandArgv[]): Promise<void> {
    await Promise.all(commands.map((argv) => this.#submit(argv, commands)));
  }

  async recreate(): Promise<void> {
    for (const id of this.ids) await this.wipe(id);
    await Promise.all(FIRST_NODE_IDS.map((id) => this.start(id)));
  }

  async start(id: string): Promise<void> {
    const join = FIRST_NODE_IDS.map((peer) => this.#world.machines[toNumber(peer)]!.address);
    const node = await this.#world.start(toNumber(id), { join, checkpointIntervalMs: 200 });
    await pollCluster(this, `${id} is ready`, async () => node.status.ready());
    this.#ready.set(id, node);
  }

  /** Sends no further calls to a node, and lets those in flight end. */
  async #drain(id: string): Promise<void> {
    this.#ready.delete(id);
    await this.sleep(50);
  }

  async stop(id: string): Promise<void> {
    await this.#drain(id);
    await this.#world.nodes.get(toNumber(id))!.stop();
    this.#world.ended(toNumber(id));
  }

  async wipe(id: string): Promise<void> {
    await this.#drain(id);
    const number = toNumber(id);
    this.#world.crash(number);
    this.#world.machines[number]!.disk.wipe();
    this.#world.contents[number]!.wipe();
  }

  async isSettled(): Promise<boolean> {
    return [...this.#ready.values()].every(({ status }) => {
      const { moves = [], groups, slotOwners } = status.map()!;
      const isMoving = moves.length > 0 || groups.some(({ departing = [] }) => departing.length > 0);
      return status.ready() && !isMoving && new Set(slotOwners).size === this.#ready.size;
    });
  }

  async checkpoint(dropsLog: boolean): Promise<void> {
    const restoreLimits = changeLimits(dropsLog ? { retainedLogEntries: 0 } : {});
    const count = (): number[] =>
      [...this.#ready.values()].map(({ status }) => status.counters().checkpoints);
    const before = count();
    // The first checkpoint to end may have begun earlier.
    await pollCluster(this, 'a checkpoint', async () =>
      count().every((now, at) => now >= before[at]! + 2),
    ).finally(restoreLimits);
  }

  async locate(): Promise<DataLocation> {
    const { buckets, slotOwners, groups } = this.#node.status.map()!;
    const slot = buckets[0]!.slot!;
    const { id, members } = groups.find((group) => group.id === slotOwners[slot])!;
    return { slot, group: id, members };
  }

  async readDigest(id: string, { slot }: DataLocation): Promise<unknown> {
    return this.#ready.get(id)!.status.digestOfSlot(slot);
  }

  async migrate(slot: number, group: number): Promise<void> {
    await this.#node.admin.slots.plan([{ first: slot, last: slot, group }]);
  }

  async backUp(): Promise<void> {
    for await (const chunk of readBackup(this.#node.admin.backups.make({})))
      if (chunk.kind === 'records') this.#backup.push(...chunk.records);
  }

  async restore(): Promise<void> {
    const from = this.#node.data.bucketByName('default')!;
    const run = new RestoreRun({
      commands: {
        in: () => ({
          writeIdempotent: (commands) => this.write(commands),
          write: (...argv) => this.write([argv]).then(() => null),
        }),
      },
      targets: new Map([
        [
          from.id,
          {
            from,
            name: from.name,
            ttlMs: 0,
            isLinearizable: true,
            hasStoredOrder: true,
            mark: 'backup',
            hasKeys: false,
          },
        ],
      ]),
      warn: (text) => invariant(false, text),
      onProgress: () => {},
    });
    const staging = new Staging([from], false);
    for (const record of this.#backup)
      if (staging.isDirect(record)) await run.writeWhole(record);
      else staging.add(record);
    await run.finish(staging);
  }

  compact(): Promise<void> {
    return Promise.resolve();
  }
}
