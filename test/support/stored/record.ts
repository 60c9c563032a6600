/**
 * Lets a release fill a cluster, and kills it at its worst moment: with writes that only the logs have, during a migration, and with
 * entries that are not committed. `killed-state.ts` checks that the directories are in that state.
 */
import { deepEqual, equal, match, ok } from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { readdirSync, readFileSync, statSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import type { Release } from '../../../bench/support/releases.js';
import { waitFor } from '../../../bench/support/wait.js';
import type * as ClientModule from '../../../src/client/index.js';
import { type Fleet, QuoinProcess, TIMEOUT_MS } from '../processes/fleet.js';
import { readContent, readVersions, toMark, withRedis, writeKeys } from './keys.js';
import { assertKilledState } from './killed-state.js';
import { assignRoles, findKey, killDuringWrites, type Roles } from './pending-writes.js';
import {
  type Content,
  hasFeature,
  type Manifest,
  type Phase,
  REMOVED_ENTRY,
  RESTORED_BUCKET,
  type Topology,
  USER,
} from './recording.js';
import {
  configure,
  hasAppliedEntries,
  hasText,
  isEventual,
  isMigratedInPart,
  listBucketNames,
  listBuckets,
  listShards,
  NODES,
  type Settings,
  type StoredCluster,
} from './stored-cluster.js';
import { writeStructures } from './structures.js';

/** At the lowest rate, a migration outlasts the recording. */
const SLOW_RATE = '1kb';
/** Slots with keys move in small rounds, so these keys prolong a migration. */
const BALLAST_KEYS = 200;
/** Where empty slots move in small rounds too, this many outlast the recording, and a test does not wait long for them. */
const SLOW_SLOTS = 1000;

/** Keys with this hash tag stay in the first shard, whose files must show the marks of the phases. */
const STAYING_TAG = '{b}';

class Recorder {
  readonly #cluster: StoredCluster;
  readonly #fleet: Fleet;
  readonly #release: Release;
  readonly #founders: readonly string[];

  constructor(fleet: Fleet, topology: Topology, release: Release) {
    const { version } = release;
    this.#cluster = { fleet, version, topology, buckets: listBuckets(version, topology) };
    this.#fleet = fleet;
    this.#release = release;
    this.#founders = topology === 'managed' ? NODES : NODES.slice(0, 2);
  }

  async record(): Promise<Manifest> {
    const { fleet, topology, buckets } = this.#cluster;
    const { version } = this.#release;
    await this.#start(this.#founders, { stage: 'founding', storage: { checkpointInterval: '1s' } });
    if (hasFeature(version, 'users') && topology !== 'shards') await this.#addUser();
    if (hasAppliedEntries(this.#cluster)) await this.#removeListedEntries();
    const hasBackups = topology === 'managed' && hasFeature(version, 'backups');
    const { early, archived } = hasBackups
      ? await this.#writeWithBackups()
      : { early: await this.#writePhase('early') };
    if (hasBackups && hasFeature(version, 'restore runs')) this.#interruptRestore();
    await this.#waitForCheckpoints();
    await fleet.kill(...this.#founders);

    await this.#start(this.#founders, this.#chooseLateSettings('founding'));
    const roles = topology === 'managed' ? await assignRoles(this.#cluster, version) : undefined;
    if (roles !== undefined && hasFeature(version, 'other designs')) await this.#appointPrimaries(roles);
    await (roles === undefined ? this.#grow() : this.#writeBallast(roles));
    const late = await this.#writePhase('late');
    const paths = listBucketNames(this.#cluster).flatMap((name) => [
      `${name}/early:text`,
      `${name}/late:text`,
    ]);
    const versions = await readVersions(fleet.node('n1').http, paths);
    if (roles !== undefined && hasFeature(version, 'migrations')) await this.#moveSlots(roles);
    const pending = await killDuringWrites(this.#cluster, roles);
    const manifest = { version, topology, buckets, content: { early, late }, versions, pending };
    return archived === undefined ? manifest : { ...manifest, archived };
  }

  /** The archive gets the early phase as changes after its full copy, and the backup as a copy. */
  async #writeWithBackups(): Promise<{ early: Content; archived?: Manifest['archived'] }> {
    const { resp } = this.#fleet.node('n1');
    const buckets = listBucketNames(this.#cluster);
    for (const bucket of buckets)
      await withRedis(resp, bucket, async (redis) => {
        for (const key of ['replaced', 'early:deleted']) await redis.set(key, 'before the archive');
      });
    const content = await readContent([resp], buckets);
    await using archive = this.#startArchive();
    await archive.waitForRestorePoints();
    const moment = new Date().toISOString();
    await archive.waitForRestorePoints();
    const early = await this.#writePhase('early');
    await Promise.all([archive.waitForRestorePoints(), this.#takeBackup()]);
    return { early, archived: { moment, content } };
  }

  #chooseLateSettings(stage: Settings['stage']): Settings {
    return {
      stage,
      storage: { checkpointInterval: '1d' },
      cluster: this.#cluster.topology === 'shards' ? { moveRate: SLOW_RATE } : {},
      quorum: this.#cluster.topology === 'ring' ? { repairRate: SLOW_RATE } : {},
    };
  }

  async #start(ids: readonly string[], settings: Settings): Promise<void> {
    configure(this.#cluster, settings);
    for (const id of ids) this.#fleet.startNode(id, { program: this.#release.program });
    await this.#fleet.untilReady(ids);
  }

  async #addUser(): Promise<void> {
    const { name, password, rules } = USER;
    await withRedis(this.#fleet.node('n1').resp, 'default', (redis) =>
      redis.call('ACL', 'SETUSER', name, 'on', `>${password}`, ...rules.split(' ')),
    );
  }

  async #removeListedEntries(): Promise<void> {
    const { resp, http } = this.#fleet.node('n1');
    equal(await withRedis(resp, 'default', (redis) => redis.call('ACL', 'DELUSER', REMOVED_ENTRY)), 1);
    const response = await fetch(`http://${http}/v1/buckets/${REMOVED_ENTRY}`, { method: 'DELETE' });
    ok(response.ok, await response.text());
  }

  async #writePhase(phase: Phase): Promise<Content> {
    const { version, folder } = this.#release;
    const { resp, http } = this.#fleet.node('n1');
    const buckets = listBucketNames(this.#cluster);
    await withRedis(resp, 'default', (redis) =>
      redis.set(`${phase}:start ${STAYING_TAG}`, toMark('start', phase)),
    );
    const written = buckets.map((bucket) => {
      const target = { version, bucket, isEventual: isEventual(this.#cluster, bucket) };
      return withRedis(resp, bucket, (redis) => writeKeys(redis, target, phase));
    });
    await Promise.all(written);
    if (this.#cluster.topology === 'managed' && hasFeature(version, 'tables')) {
      // The test runner would transform the modules of an `import`.
      const { connect } = createRequire(import.meta.url)(
        join(folder, 'dist/src/client/index.js'),
      ) as typeof ClientModule;
      await writeStructures(
        () => connect({ nodes: [`http://${http}`], timeoutMs: TIMEOUT_MS }),
        version,
        phase,
      );
    }
    await withRedis(resp, 'default', (redis) =>
      redis.set(`${phase}:end ${STAYING_TAG}`, toMark('end', phase)),
    );
    return await readContent([resp], buckets);
  }

  /** A checkpoint that has the end of the phase may be incomplete, until one with a later write has begun. */
  async #waitForCheckpoints(): Promise<void> {
    const waitForText = (text: string): Promise<true> => {
      const isStored = (id: string): boolean => hasText(this.#fleet, id, 'store', text);
      return waitFor('the checkpoints', TIMEOUT_MS, () => this.#founders.every(isStored) || undefined, 200);
    };
    await waitForText(toMark('end', 'early'));
    const later = 'after the checkpoint';
    await withRedis(this.#fleet.node('n1').resp, 'default', (redis) => redis.set('checkpointed', later));
    await waitForText(later);
  }

  #runTool(...words: readonly string[]): QuoinProcess {
    const url = `redis://${this.#fleet.node('n1').resp}`;
    return new QuoinProcess([...words, '--url', url], [], this.#release.program);
  }

  async #takeBackup(): Promise<void> {
    const backup = this.#runTool('backup', join(this.#fleet.directory, 'backup.quoin'));
    deepEqual(await backup.end(), { code: 0, signal: null }, backup.stderr);
  }

  /** The restore reads a pipe, so it has written keys when it finds that the backup's end is missing. */
  #interruptRestore(): void {
    const input = readFileSync(join(this.#fleet.directory, 'backup.quoin')).subarray(0, -10);
    const url = `redis://${this.#fleet.node('n1').resp}`;
    const words = ['restore', '-', '--bucket', `default=${RESTORED_BUCKET}`, '--url', url];
    const options = { input, encoding: 'utf8', timeout: TIMEOUT_MS } as const;
    const { stderr } = spawnSync(process.execPath, [this.#release.program, ...words], options);
    match(stderr, /BACKUP_DAMAGED: .* keys of it are in the cluster/);
  }

  #startArchive() {
    const folder = join(this.#fleet.directory, 'archive');
    const archiver = this.#runTool('archive', folder, '--every', '500ms');
    const measure = (): string =>
      readdirSync(folder)
        .filter((name) => name.endsWith('.quoin'))
        .map((name) => statSync(join(folder, name)).size)
        .join();
    return {
      /** Each restore point makes the file longer. The first ones may have been on their way already. */
      async waitForRestorePoints(): Promise<void> {
        const sizes = new Set<string>();
        await waitFor('restore points', TIMEOUT_MS, () => {
          ok(archiver.alive, archiver.stderr);
          return sizes.add(measure()).size > 4 || undefined;
        });
      },
      async [Symbol.asyncDispose](): Promise<void> {
        archiver.signal('SIGKILL');
        await archiver.exited;
      },
    };
  }

  async #post(id: string, path: string, body: object): Promise<void> {
    const response = await fetch(`http://${this.#fleet.node(id).http}${path}`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify(body),
    });
    ok(response.ok, await response.text());
  }

  /** The leader of each group also becomes its primary, so that one node takes all pending writes of the group. */
  async #appointPrimaries({ groups }: Roles): Promise<void> {
    type Primaries = { primaries: { group: number; primary: string | null }[] };
    const { primaries } = await this.#fleet.fetchJson<Primaries>('/v1/cluster/primaries');
    for (const [to, { id }] of groups)
      if (!primaries.some(({ group, primary }) => group === id && primary === to))
        await this.#post('n1', `/v1/cluster/primaries/${id}`, { to });
  }

  #chooseMigratedSlots({ groups, third }: Roles): { from: number; to: number } {
    const { from, to } = groups.get(third)!.slots[0]!;
    return {
      from,
      to: hasFeature(this.#release.version, 'quick moves of empty slots') ? to : from + SLOW_SLOTS - 1,
    };
  }

  async #writeBallast(roles: Roles): Promise<void> {
    const { from, to } = this.#chooseMigratedSlots(roles);
    const keys = Array.from({ length: BALLAST_KEYS }, (_, index) =>
      findKey(`ballast:${index}`, (slot) => from <= slot && slot <= to),
    );
    await withRedis(this.#fleet.node('n1').resp, 'raft-lmdb', (redis) =>
      Promise.all(keys.map((key) => redis.set(key, key))),
    );
  }

  /**
   * Slots leave the group that gets no pending write. No rate limits a move between replicas on one node, so the kill must follow at once.
   * Slots that arrive cause a checkpoint, so one node is paused first, and keeps the late phase in its log alone.
   */
  async #moveSlots(roles: Roles): Promise<void> {
    const { groups, first, third } = roles;
    const { from, to } = this.#chooseMigratedSlots(roles);
    await this.#fleet.process(third).pause();
    await this.#post(first, '/v1/cluster/slots', { first: from, last: to, group: groups.get(first)!.id });
    await this.#waitForMigration(first);
  }

  /** A ring gets a third node, and a sharded store a second shard. */
  async #grow(): Promise<void> {
    const { fleet, topology } = this.#cluster;
    if (topology === 'shards') await this.#post('n1', '/v1/cluster/shards', { shards: listShards(fleet) });
    await this.#start(['n3'], this.#chooseLateSettings('growing'));
    await this.#waitForMigration('n1');
  }

  async #waitForMigration(id: string): Promise<void> {
    await waitFor(
      'the migration to be in progress',
      TIMEOUT_MS,
      () => isMigratedInPart(this.#cluster, id) || undefined,
    );
  }
}

/** Takes a fleet of three nodes that have never run, and leaves them killed. */
export async function recordCluster(fleet: Fleet, topology: Topology, release: Release): Promise<Manifest> {
  const manifest = await new Recorder(fleet, topology, release).record();
  assertKilledState(fleet, manifest);
  return manifest;
}
