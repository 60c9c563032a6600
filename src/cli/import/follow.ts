/**
 * `quoin import --follow`: copies the source, and keeps the buckets equal to it until the process is asked to stop.
 *
 * The work is done in rounds. Each begins with a full copy of all masters, and lasts until one of them needs a new one.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { QuoinError } from '../../base/errors.js';
import { formatAddress } from '../../base/network/address.js';
import type { Seed } from '../../client/discovery/seeds.js';
import { RespError } from '../../client/transport/resp-reader.js';
import { EMPTY } from '../../keyspace/arguments.js';
import {
  type Connection,
  Connections,
  findInfoField,
  ignoreTransient,
  isTransient,
} from '../redis/connection.js';
import { parsePosition } from '../redis/key-reader.js';
import type { KeyWriter } from '../redis/key-writer.js';
import { FullSyncNeeded, type ReplicationLink } from '../redis/replication-link.js';
import { UnsupportedKeys } from '../redis/report.js';
import { RedisServer } from '../redis/servers.js';
import { LiveComparison } from './comparison.js';
import { checkSlots, inspectSnapshots, withLinks } from './copy.js';
import { ExpiringKeys } from './expiring-keys.js';
import { StreamFollower } from './follower.js';
import type { CopyResult, ImportJob } from './job.js';
import { admitKey, prepareScanCopy } from './scan-copy.js';
import { SourceHistory } from './source-history.js';
import { ImportTargets } from './targets.js';

const STATUS_EVERY_MS = 1000;
const ROUND_PAUSE_MS = 1000;
/** The shortest pause between two passes over a source that is followed by SCAN instead of replication. */
const PASS_PAUSE_MS = 1000;

export type FollowStatus =
  | {
      readonly commands: number;
      /** The bytes of the replication stream that Quoin lacks, or undefined while a master does not answer. */
      readonly lagBytes: number | undefined;
    }
  /** A SCAN pass has ended, for a source that is followed without replication. */
  | { readonly changedKeys: number; readonly passMs: number };

export interface FollowListener {
  copied(result: CopyResult): Promise<void>;
  status(status: FollowStatus): void;
  /** Announces another full copy. */
  restarted(reason: string): void;
}

function pause(durationMs: number, signal: AbortSignal): Promise<void> {
  return delay(durationMs, undefined, { signal }).catch(() => undefined);
}

class FollowSession {
  readonly #job: ImportJob;
  readonly #listener: FollowListener;
  /** The first stop request aborts `#stop`, which lets the import catch up. The second aborts `#abort`, which ends it at once. */
  readonly #stop = new AbortController();
  readonly #abort = new AbortController();
  readonly #targets: ImportTargets;
  #hasCopied = false;
  #masters: readonly Seed[] = [];

  constructor(job: ImportJob, targets: ImportTargets, listener: FollowListener) {
    this.#targets = targets;
    this.#job = job;
    this.#listener = listener;
  }

  stop(again: boolean): void {
    this.#stop.abort();
    if (again || !this.#hasCopied)
      this.#abort.abort(
        new QuoinError('CLOSED', 'the import was stopped before Quoin had all keys', {
          remedy: 'Run it again.',
        }),
      );
  }

  async run(seed: Seed): Promise<void> {
    for (;;)
      try {
        await this.#runRound(seed);
        return;
      } catch (error) {
        const isOutage = isTransient(error) && this.#hasCopied && !this.#stop.signal.aborted;
        if (!(error instanceof FullSyncNeeded) && !isOutage) throw error;
        this.#listener.restarted(error.message);
        await pause(ROUND_PAUSE_MS, this.#abort.signal);
      }
  }

  async #runRound(seed: Seed): Promise<void> {
    const round = new AbortController();
    const { timeoutMs } = this.#job.connections.policy;
    const connections = new Connections({
      timeoutMs,
      mayRetry: (failedForMs) => !this.#stop.signal.aborted || failedForMs < timeoutMs,
      signal: AbortSignal.any([round.signal, this.#abort.signal]),
    });
    const job = { ...this.#job, connections };
    try {
      const source = await RedisServer.find(seed, job.quoin, connections, this.#masters);
      this.#masters = source.isCluster ? source.masters : [];
      const history = await SourceHistory.read(job, source);
      await withLinks(
        job,
        history,
        (link) => link.startStream(),
        (links) =>
          links === undefined ? this.#poll(job, history) : this.#replicate(job, history, links, round),
      );
      await checkSlots(job, source);
      await this.#targets.checkUnchanged(
        this.#targets.claimed.values(),
        'it has all writes of the source, but is not equal to it',
      );
    } finally {
      connections.close();
    }
  }

  async #replicate(
    job: ImportJob,
    history: SourceHistory,
    links: readonly ReplicationLink[],
    round: AbortController,
  ): Promise<void> {
    const copy = await inspectSnapshots(job, links);
    const source = history.server;
    await checkReadRights(job, source);
    const expiring = new ExpiringKeys();
    const result = await this.#targets.writeCopy(job, copy, history, expiring);
    for (const { snapshot } of links) snapshot.clear();
    this.#hasCopied = true;
    await this.#listener.copied(result);

    const followers = source.connect(job.connections).map((connection, index) => {
      const [link, streamDatabase] = [links[index]!, copy.streamDatabases[index]!];
      return new StreamFollower({
        job,
        targets: this.#targets,
        position: history.positions[index]!,
        expiring,
        link,
        source: connection,
        isCluster: source.isCluster,
        streamDatabase,
      });
    });
    const fail = (error: unknown): void => round.abort(error);
    const ended = new AbortController();
    const monitor = this.#monitor(job, source, followers, ended.signal).catch(fail);
    // All followers must have ended before the next round writes its copy.
    await Promise.all(followers.map((follower) => follower.run(this.#stop.signal).catch(fail)));
    ended.abort();
    await monitor;
    job.connections.policy.signal.throwIfAborted();
  }

  /** Reports the lag, and throws when the slots of a cluster have other masters. */
  async #monitor(
    job: ImportJob,
    source: RedisServer,
    followers: readonly StreamFollower[],
    ended: AbortSignal,
  ): Promise<void> {
    const masters = source.connect(job.connections);
    const request = [['INFO'], ...(source.isCluster ? [['CLUSTER', 'SLOTS']] : [])];
    ended.addEventListener('abort', () => {
      for (const master of masters) master.close();
    });
    while (!ended.aborted) {
      const replies = await Promise.all(masters.map((master) => master.send('0', request).catch(() => [])));
      let lagBytes = 0;
      for (const [index, { link, appliedOffset }] of followers.entries()) {
        const [info, slots] = replies[index]!;
        if (Array.isArray(slots) && !source.hasLayout(slots))
          throw new FullSyncNeeded('slots of the source have moved to other masters');
        if (link.outage !== undefined) job.warn(`reconnecting to ${link.outage}`);
        link.setMasterStopping(findInfoField(info, 'shutdown_in_milliseconds') !== undefined);
        await abortStuckFailover(job, masters[index]!, String(info));
        const isCutOff = findInfoField(info, 'master_link_status') === 'down';
        if (isCutOff) job.warn(`${link.address} is a replica whose link to its master is down`);
        lagBytes +=
          link.outage === undefined && !isCutOff
            ? Math.max(0, parsePosition(info).offset - appliedOffset)
            : Number.NaN;
      }
      const commands = followers.reduce((sum, { commandCount }) => sum + commandCount, 0);
      if (!ended.aborted)
        this.#listener.status({ commands, lagBytes: Number.isNaN(lagBytes) ? undefined : lagBytes });
      await pause(STATUS_EVERY_MS, ended);
    }
  }

  /** Without replication, compares all keys again and again. The last pass begins after the request to stop. */
  async #poll(job: ImportJob, history: SourceHistory): Promise<void> {
    const [source, targets] = [history.server, this.#targets];
    const result = await targets.writeCopy(job, await prepareScanCopy(job, source), history);
    this.#hasCopied = true;
    await this.#listener.copied(result);
    const comparison = new LiveComparison(job, source);
    const writer = targets.createWriter(job.connections.open(job.quoin));
    for (let passMs = 0, isLast = false; !isLast;) {
      await pause(Math.max(PASS_PAUSE_MS, passMs), this.#stop.signal);
      isLast = this.#stop.signal.aborted;
      const startMs = performance.now();
      await history.confirm();
      const changedKeys = await copyDifferences(job, source, { targets, comparison, writer });
      await history.confirm();
      passMs = Math.round(performance.now() - startMs);
      this.#listener.status({ changedKeys, passMs });
    }
  }
}

/**
 * Redis rejects FAILOVER when it has no replicas. With only imports connected it accepts the command, and pauses all writes while it
 * waits for a replica to promote. Imports are the replicas without a port.
 */
async function abortStuckFailover(job: ImportJob, master: Connection, info: string): Promise<void> {
  if (
    findInfoField(info, 'master_failover_state') !== 'waiting-for-sync' ||
    /^slave\d+:.*\bport=[1-9]/m.test(info)
  )
    return;
  const [reply] = (await master.send('0', [['FAILOVER', 'ABORT']]).catch(ignoreTransient)) ?? [];
  const outcome =
    reply === undefined || reply instanceof RespError
      ? 'its writes are paused until you run FAILOVER ABORT'
      : 'the import has aborted it';
  job.warn(`${master.address} has no replica for its FAILOVER, so ${outcome}`);
}

/**
 * Checks that the user may read single keys from the source, as followers do, so that a missing permission shows before anything
 * is written.
 */
async function checkReadRights(job: ImportJob, source: RedisServer): Promise<void> {
  for (const connection of source.connect(job.connections)) {
    const request = [['MULTI'], ['INFO', 'replication'], ['DUMP', EMPTY], ['PTTL', EMPTY], ['EXEC']];
    const replies = await connection.retry('0', request).finally(() => connection.close());
    const denial = replies.find(
      (reply) => reply instanceof RespError && /^(NOPERM|ERR unknown command)/.test(reply.message),
    );
    if (denial instanceof RespError)
      throw new QuoinError(
        'NOT_PERMITTED',
        `--follow needs INFO, MULTI, DUMP and PTTL at ${connection.address}: ${denial.message}`,
        {
          remedy:
            'Give its user the rules ~* +@read +@connection +@transaction +info +cluster|slots +psync +replconf.',
        },
      );
  }
}

interface Pass {
  readonly targets: ImportTargets;
  readonly comparison: LiveComparison;
  readonly writer: KeyWriter;
}

/** Returns the number of keys that were written or removed. */
async function copyDifferences(
  job: ImportJob,
  source: RedisServer,
  { targets, comparison, writer }: Pass,
): Promise<number> {
  const unsupported = new UnsupportedKeys();
  let changedKeys = 0;
  for (const database of new Set([...(await comparison.listDatabases()), ...targets.claimed.keys()])) {
    const destination = (await targets.claim(database))?.destination;
    for await (const differing of comparison.compareDatabase(database)) {
      if (destination === undefined) {
        for (const { key } of differing) unsupported.addWithoutBucket(database, key);
        continue;
      }
      for (const [index, master] of comparison.masters.entries()) {
        const keys = differing.map(({ key }) => key).filter((key) => source.findMaster(key) === index);
        for await (const dumped of master.read(String(database), keys)) {
          const key = admitKey(dumped, destination, unsupported);
          if (key !== undefined) await writer.write(destination.name, key);
          else if (dumped.dump === undefined) await writer.remove(destination.name, dumped.key);
          else continue;
          changedKeys++;
        }
      }
      await writer.flush();
    }
  }
  unsupported.enforce(job, 'the source is no longer followed');
  return changedKeys;
}

/** Resolves when the process was asked to stop and Quoin has all that the source had then. */
export async function followSource(job: ImportJob, seed: Seed, listener: FollowListener): Promise<void> {
  await ImportTargets.use(job, formatAddress(seed.host, seed.port), (targets) => {
    const session = new FollowSession(job, targets, listener);
    const forgetSignals = job.io.onStop((again) => session.stop(again));
    return session.run(seed).finally(forgetSignals);
  });
}
