/** Tells whether a source is up to date, and whether it still has the writes that it had earlier. */
import { randomUUID } from 'node:crypto';
import { QuoinError } from '../../base/errors.js';
import { computeSlot, SLOT_COUNT } from '../../base/slots.js';
import type { RespValue } from '../../client/transport/resp-reader.js';
import { ANY_DATABASE, type Connection, findInfoField, ignoreTransient } from '../redis/connection.js';
import { FullSyncNeeded, type ReplicationLink } from '../redis/replication-link.js';
import type { RedisServer } from '../redis/servers.js';
import type { ImportJob } from './job.js';

/** The state of one master that a copy reflects. */
export interface MasterPosition {
  readonly slots: readonly (readonly [first: number, last: number])[];
  /** Identifies the process of a master. A replica has none, because its master can replace all its data. */
  readonly runId: string | undefined;
  replicationId: string | undefined;
  /** The replication offset of the last write in the copy. A copy by SCAN has none. */
  offset: number | undefined;
}

interface MasterState {
  readonly position: MasterPosition;
  /** The history that a promoted replica or a restarted server continues, and the first offset that it lacks of it. */
  readonly former: { readonly id: string | undefined; readonly endOffset: number };
}

/** Throws if the server is a replica that does not receive its master's writes. */
export function checkMasterLink(address: string, info: RespValue | undefined): void {
  if (findInfoField(info, 'master_link_status') !== 'down') return;
  throw new QuoinError(
    'UNREACHABLE',
    `${address} is a replica whose link to its master is down, so it may lack writes`,
    {
      remedy: 'Import from the master. If the master is lost, promote the replica with REPLICAOF NO ONE.',
    },
  );
}

function continues(
  { position, former }: MasterState,
  earlier: MasterPosition,
  trustsProcess: boolean,
): boolean {
  const { runId, replicationId, offset = Number.POSITIVE_INFINITY } = earlier;
  if (trustsProcess && runId !== undefined && runId === position.runId) return true;
  if (replicationId === undefined) return false;
  return (
    replicationId === position.replicationId || (replicationId === former.id && offset < former.endOffset)
  );
}

export class SourceHistory {
  readonly server: RedisServer;
  readonly #job: ImportJob;
  readonly #connections: readonly Connection[];
  readonly #slots: readonly MasterPosition['slots'][];
  readonly #id = randomUUID();
  readonly #masters: MasterState[] = [];

  private constructor(job: ImportJob, server: RedisServer) {
    this.server = server;
    this.#job = job;
    this.#connections = server.connect(job.connections);
    this.#slots = server.masters.map((_, index) => server.listSlots(index));
  }

  /** Rejects if the source is known to lack writes. */
  static async read(job: ImportJob, server: RedisServer): Promise<SourceHistory> {
    const history = new SourceHistory(job, server);
    for (const index of server.masters.keys())
      history.#masters.push(await history.#readMaster(index, 'retry'));
    return history;
  }

  get positions(): MasterPosition[] {
    return this.#masters.map(({ position }) => position);
  }

  /** Moves a master's position to that of its snapshot. */
  async setSnapshot(index: number, { replicationId, snapshotOffset }: ReplicationLink): Promise<void> {
    // A master takes a new replication id for its first replica. It may also have restarted, or be gone by now.
    const current = await this.#readMaster(index, 'send').catch(ignoreTransient);
    const isSame =
      current !== undefined && (current.position.replicationId ?? replicationId) === replicationId;
    const { position, former } = isSame ? current : this.#parse(index, undefined);
    this.#masters[index] = {
      position: {
        ...position,
        runId: isSame ? position.runId : undefined,
        replicationId,
        offset: snapshotOffset,
      },
      former,
    };
  }

  /** Rejects unless all that has been read from the source so far belongs to this history. */
  async confirm(): Promise<void> {
    for (const [index, { position }] of this.#masters.entries())
      if (!continues(await this.#readMaster(index, 'retry'), position, true))
        throw new FullSyncNeeded(
          `${this.#connections[index]!.address} has restarted or was replaced while its keys were read`,
        );
  }

  /**
   * Returns a test for the keys of which the source may have lost writes since the `earlier` positions, or undefined if there are
   * none. For an empty source, the same process is not enough: it may have been the replica of an empty server in between.
   */
  findStaleCandidates(
    earlier: readonly MasterPosition[],
    isEmpty: boolean,
  ): ((key: Buffer) => boolean) | undefined {
    const lost = earlier.filter(
      (position) => !this.#masters.some((master) => continues(master, position, !isEmpty)),
    );
    if (lost.length === 0) return undefined;
    const slots = new Uint8Array(SLOT_COUNT);
    for (const [first, last] of lost.flatMap((position) => position.slots)) slots.fill(1, first, last + 1);
    return (key) => slots[computeSlot(key)] === 1;
  }

  async #readMaster(index: number, mode: 'send' | 'retry'): Promise<MasterState> {
    const connection = this.#connections[index]!;
    const { isQuoin } = this.server;
    // PING fails while the server loads its data.
    const [, info] = await connection[mode](ANY_DATABASE, [
      ['PING'],
      isQuoin ? ['INFO', 'cluster'] : ['INFO'],
    ]);
    checkMasterLink(connection.address, info);
    if (findInfoField(info, 'role') === 'slave')
      this.#job.warn(
        `${connection.address} is a replica, so its master may have later writes; --check against the master shows them`,
      );
    return this.#parse(index, info);
  }

  #parse(index: number, info: RespValue | undefined): MasterState {
    const find = (name: string): string | undefined => findInfoField(info, name);
    const replicationId = find('quoin_cluster_id') ?? find('master_replid');
    const isReplica = find('role') === 'slave' && replicationId !== undefined;
    // A server that does not identify itself is the same for as long as the connection lasts.
    const runId = find('run_id') ?? `${this.#id} ${index} ${this.#connections[index]!.connectCount}`;
    return {
      position: {
        slots: this.#slots[index]!,
        runId: isReplica ? undefined : runId,
        replicationId,
        offset: undefined,
      },
      former: { id: find('master_replid2'), endOffset: Number(find('second_repl_offset')) },
    };
  }
}
