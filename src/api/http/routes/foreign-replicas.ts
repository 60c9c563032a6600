/**
 * Endpoints through which replicas outside of the cluster follow a primary, key by key: `/get-next-replication-key` returns a key with its
 * value, and `/delete-next-replication-key?key=some-key&value=some-value` confirms that the replica has them.
 *
 * A replica first gets all existing keys, then each written key in the order of the log. Each replica has its own position, so there may be
 * several. A key comes with its current value, so a key that is written often is not sent for every write. A deleted key comes with an
 * empty value, as `/get` returns for an absent key.
 *
 * Positions are kept in memory: after a restart or a failover a replica gets all keys again.
 */
import { QuoinError } from '../../../base/errors.js';
import type { BucketDescription } from '../../../keyspace/types.js';
import type { LogPositions } from '../../../node/written-keys.js';
import { checkRights } from '../../auth/access-control.js';
import { type Gateway, requireBucket, submit } from '../../operations/gateway.js';
import { decodeStoredValue } from '../../operations/keys.js';
import { readKeyPage } from '../../operations/listing.js';
import { getCaller } from '../guard.js';
import { DONE, type HttpRoute, jsonResponse, PLAIN_TYPE, type RouteContext } from '../route.js';
import { objectSchema, STRING_SCHEMA, withDescription } from '../schemas.js';

const MAX_REPLICAS = 100;
const PAGE_KEYS = 100;
const BEGIN = '0';
const NOTHING = Buffer.alloc(0);

interface Pair {
  readonly key: Buffer;
  readonly value: Buffer;
}

/**
 * Returns whether `back` is the replica's echo of `given`. Responses are JSON text, so bytes that are not UTF-8 come back as
 * replacement characters.
 */
function matchesEcho(given: Buffer, back: Buffer): boolean {
  return given.equals(back) || Buffer.from(given.toString('utf8'), 'utf8').equals(back);
}

export class ForeignReplica {
  readonly #gateway: Pick<Gateway, 'node'>;
  #positions: LogPositions | undefined;
  /** The cursor of the initial scan of all keys, or undefined once the scan is complete. */
  #cursor: string | undefined;
  #keys: Buffer[] = [];
  /** Sent to the replica and not confirmed yet. */
  #given: Pair | undefined;

  constructor(gateway: Pick<Gateway, 'node'>) {
    this.#gateway = gateway;
  }

  async next(): Promise<Pair | undefined> {
    if (this.#given !== undefined) return this.#given;
    if (this.#keys.length === 0) await this.#fetchMoreKeys();
    const key = this.#keys[0];
    if (key === undefined) return undefined;
    const bucket = requireBucket(this.#gateway, 'default');
    // The key comes from the store, so the size limit for requests does not apply to it.
    const stored = decodeStoredValue(await submit(this.#gateway, 'quoin.get', bucket, [key]));
    this.#given = { key, value: stored?.value ?? NOTHING };
    return this.#given;
  }

  confirm({ key, value }: Pair): void {
    const given = this.#given;
    if (given === undefined || !matchesEcho(given.key, key) || !matchesEcho(given.value, value))
      throw new QuoinError('CONDITION_FAILED', 'this is not the pair that the replica was given last');
    this.#given = undefined;
    this.#keys.shift();
  }

  async #fetchMoreKeys(): Promise<void> {
    const { node } = this.#gateway;
    const bucket = requireBucket(this.#gateway, 'default');
    const written = this.#positions && node.data.keysWritten(bucket, this.#positions);
    if (written === undefined) {
      this.#positions = node.data.keysWritten(bucket)?.positions;
      this.#cursor = BEGIN;
    }
    if (this.#cursor !== undefined) await this.#readList(bucket);
    else if (written !== undefined) {
      this.#positions = written.positions;
      this.#keys = [...written.keys];
    }
  }

  /** Continues the scan of all keys until it finds keys that this node leads. */
  async #readList(bucket: BucketDescription): Promise<void> {
    do {
      const query = { cursor: this.#cursor, prefix: NOTHING, limit: PAGE_KEYS };
      const { keys, cursor } = await readKeyPage(this.#gateway, bucket, query);
      this.#keys = keys.filter((key) => this.#gateway.node.data.leadsKey(bucket, key));
      this.#cursor = cursor;
    } while (this.#keys.length === 0 && this.#cursor !== undefined);
  }
}

/** The replicas of each server in this process, by name, ordered from least to most recently seen. */
const replicasByServer = new WeakMap<Gateway, Map<string, ForeignReplica>>();

/** The replica that a request comes from, by the name that it gives, or else by its address. */
function getReplica({ gateway, query, request }: RouteContext): ForeignReplica {
  checkRights(gateway.access, getCaller(request), { right: 'quoin.backup', bucket: 'default' });
  const replicas = replicasByServer.get(gateway) ?? new Map<string, ForeignReplica>();
  replicasByServer.set(gateway, replicas);
  const name = query.text('replica') ?? request.ip;
  const replica = replicas.get(name) ?? new ForeignReplica(gateway);
  replicas.delete(name);
  replicas.set(name, replica);
  // The replica that has been silent for longest is forgotten. If it asks again, it gets all keys again.
  if (replicas.size > MAX_REPLICAS) replicas.delete(replicas.keys().next().value!);
  return replica;
}

export const getNextReplicationKey: HttpRoute = {
  method: 'GET',
  path: '/get-next-replication-key',
  needs: 'quoin.backup',
  // This counts as a change because, above `MAX_REPLICAS`, a new replica evicts another.
  isChange: true,
  tag: 'Other replicas',
  summary: 'Get the next key and value for an external replica',
  query: {
    replica: withDescription(STRING_SCHEMA, 'A name that distinguishes replicas at the same address.'),
  },
  responses: {
    200: jsonResponse(
      'The key and its value. Both are empty if there is nothing to replicate.',
      objectSchema({ Key: STRING_SCHEMA, Value: STRING_SCHEMA }),
    ),
  },
  async handle(call) {
    const pair = await getReplica(call).next();
    return { Key: pair?.key.toString('utf8') ?? '', Value: pair?.value.toString('utf8') ?? '' };
  },
};

export const confirmReplicationKey: HttpRoute = {
  method: 'GET',
  path: '/delete-next-replication-key',
  needs: 'quoin.backup',
  isChange: true,
  tag: 'Other replicas',
  summary: 'Confirm that an external replica has stored the last key and value',
  query: { key: STRING_SCHEMA, value: STRING_SCHEMA, replica: STRING_SCHEMA },
  responses: { 200: DONE },
  handle(call) {
    const { query, reply } = call;
    const key = query.bytes('key') ?? NOTHING;
    getReplica(call).confirm({ key, value: query.bytes('value') ?? NOTHING });
    return reply.type(PLAIN_TYPE).send('OK\n');
  },
};
