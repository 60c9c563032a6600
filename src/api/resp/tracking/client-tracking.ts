/**
 * The tracking state of one client with a client-side cache (CLIENT TRACKING). Invalidation messages are sent between its replies.
 *
 * An invalidation follows the replies to all requests that were read before it. So a client that gets an old value also gets the
 * invalidation afterwards, and one that reads after the invalidation gets the new value. The client's own writes are invalidated
 * right after their replies, so its next read is never older than they are. With REDIRECT the messages go to another connection
 * and are not ordered with the replies, as in Redis.
 */
import { findRight } from '../../../access/commands.js';
import type { Denial, Rights } from '../../../access/rights.js';
import type { CommandDefinition } from '../../../commands/definition.js';
import { ONE_KEY } from '../../../commands/shapes.js';
import type { KeyChangeRecord } from '../../../keyspace/change.js';
import { getReplication } from '../../../keyspace/replication-kinds/index.js';
import { PushReply, type Reply } from '../../../keyspace/reply.js';
import type { BucketDescription } from '../../../keyspace/types.js';
import { type TouchedKey, touchedKeys } from '../../../node/routing/touched-keys.js';
import type { ReadConsistency } from '../../../replication/request.js';
import { bulk } from '../wire/args.js';
import type { CachingClient } from './tracked-bucket.js';
import type { Tracking } from './tracking.js';

const TRACKING_RIGHT = findRight('client|tracking')!;
const INVALIDATE = bulk('invalidate');
const MESSAGE = bulk('message');
const INVALIDATION_CHANNEL = bulk('__redis__:invalidate');
const REDIRECT_BROKEN = bulk('tracking-redir-broken');
/**
 * Limits for NOLOOP: how many of the client's own writes are remembered until the watch reports them, and the longest such value.
 * Writes beyond these limits are invalidated like those of other clients.
 */
const MAX_OWN_WRITES = 1000;
const MAX_OWN_VALUE_BYTES = 1024;

/** The session and the connection of a client, as far as tracking needs them. */
interface TrackedClient {
  readonly account: { readonly rights: Rights };
  readonly bucket: BucketDescription;
  readonly protocol: 2 | 3;
  readonly readConsistency: ReadConsistency;
  readonly transaction: unknown;
  readonly isSubscriber: boolean;
  readonly link: {
    push(message: PushReply): void;
  };
}

function push({ link }: TrackedClient, message: readonly Reply[]): void {
  link.push(new PushReply([message]));
}

/**
 * Returns why a user may not get invalidations for all keys with this prefix, or undefined if it may. The user needs the rights
 * to list and read those keys.
 */
export function findBroadcastDenial(
  rights: Rights,
  { name }: BucketDescription,
  prefix: string,
): Denial | undefined {
  for (const need of ['scan', 'get']) {
    const request = { right: findRight(need)!, bucket: name, shape: ONE_KEY, args: [] };
    const denial = rights.denial({ ...request, prefix: Buffer.from(prefix, 'latin1') });
    if (denial !== undefined) return denial;
  }
  return undefined;
}

export interface TrackingMode {
  /** BCAST: the client gets invalidations for all keys with its prefixes, rather than for the keys that it has read. */
  readonly isBroadcast: boolean;
  /**
   * Which reads the client caches. `chosen` (OPTIN) means only those after CLIENT CACHING YES; `all but chosen` (OPTOUT) means
   * all except those after CLIENT CACHING NO.
   */
  readonly keeps: 'all' | 'chosen' | 'all but chosen';
  /** NOLOOP: the client wants no invalidations for its own writes. */
  readonly knowsOwnWrites: boolean;
  /** REDIRECT: the connection that gets the messages. `find` returns undefined when it has closed. */
  readonly redirect: { readonly id: number; find(): TrackedClient | undefined } | undefined;
}

/** A write by the client itself, remembered for NOLOOP. */
interface OwnWrite {
  readonly bucketId: number;
  readonly key: string;
  readonly value: Buffer;
}

export class ClientTracking implements CachingClient {
  mode: TrackingMode;
  /** The BCAST prefixes, as latin-1 strings. */
  readonly prefixes = new Set<string>();
  /** The bucket of BCAST. */
  readonly bucket: BucketDescription;
  /** Set after CLIENT CACHING: whether it applies to the next command or to the current one. */
  #choice: 'next' | 'present' | undefined;
  /** The client's own writes, for NOLOOP, oldest first. */
  #ownWrites: OwnWrite[] = [];
  readonly #tracking: Tracking;
  /** Undefined once the client has disconnected or turned tracking off. */
  #client: TrackedClient | undefined;

  constructor(tracking: Tracking, client: TrackedClient, mode: TrackingMode) {
    this.#tracking = tracking;
    this.#client = client;
    this.bucket = client.bucket;
    this.mode = mode;
  }

  /** The id of the connection that gets the messages, or 0 if the client gets them itself. */
  get redirectId(): number {
    return this.mode.redirect?.id ?? 0;
  }

  get isRedirectBroken(): boolean {
    return this.mode.redirect !== undefined && this.mode.redirect.find() === undefined;
  }

  /** CLIENT CACHING was called for the next command. */
  get hasChosen(): boolean {
    return this.#choice === 'next';
  }

  chooseNext(): void {
    this.#choice = 'next';
  }

  /** Called at the start of each command. CLIENT CACHING applies to one command, or to a whole transaction. */
  beginCommand(name: string): void {
    if (this.#choice === undefined || name === 'client' || this.#client?.transaction !== undefined) return;
    this.#choice = this.#choice === 'next' ? 'present' : undefined;
  }

  get #tracksCurrentCommand(): boolean {
    const { keeps } = this.mode;
    return keeps === 'all' || (keeps === 'chosen') === (this.#choice === 'present');
  }

  /** Called when a request of the client has gone to the store. */
  submitted(bucket: BucketDescription, definition: CommandDefinition, args: readonly Buffer[]): void {
    const invalidated: string[] = [];
    for (const touched of touchedKeys(definition, args))
      if (touched.isWritten ? this.#writes(bucket, touched) : this.#reads(bucket, touched))
        invalidated.push(touched.key);
    if (invalidated.length > 0) this.invalidate(invalidated);
  }

  /** Handles a write by the client. Returns whether the key must be invalidated immediately. */
  #writes({ id }: BucketDescription, { key, value }: TouchedKey): boolean {
    const bucket = this.#tracking.bucketById(id);
    if (bucket === undefined) return false;
    const { isBroadcast, knowsOwnWrites } = this.mode;
    // A write to another key is never matched with its change. If it were remembered, it could hide another client's later write.
    if (!(isBroadcast ? id === this.bucket.id && this.listensTo(key) : bucket.has(key, this))) return false;
    if (knowsOwnWrites && value !== undefined && value.length <= MAX_OWN_VALUE_BYTES) {
      this.#ownWrites.push({ bucketId: id, key, value: Buffer.from(value) });
      if (this.#ownWrites.length > MAX_OWN_WRITES) this.#ownWrites.shift();
      return false;
    }
    // On another connection the message could arrive before the write has happened, so it is left to the watch.
    if (this.mode.redirect !== undefined) return false;
    return isBroadcast || bucket.remove(key, this);
  }

  /** Tracks a read by the client. Returns whether the key must be invalidated immediately, because its changes cannot be tracked. */
  #reads(bucket: BucketDescription, { key }: TouchedKey): boolean {
    if (this.mode.isBroadcast) return bucket.id !== this.bucket.id;
    if (!this.#tracksCurrentCommand) return false;
    const consistency = this.#client?.readConsistency;
    const isNewest = consistency === 'linearizable' || consistency === 'follower';
    if (!isNewest || !getReplication(bucket).linearizable) return true;
    try {
      this.#tracking.track(bucket, key, this);
      return false;
    } catch {
      // The node has too many watchers.
      return true;
    }
  }

  listensTo(key: string): boolean {
    for (const prefix of this.prefixes) if (key.startsWith(prefix)) return true;
    return false;
  }

  recognizes(bucketId: number, key: string, { type, value, isValueOmitted }: KeyChangeRecord): boolean {
    if (type !== 'put' || isValueOmitted === true) return false;
    const index = this.#ownWrites.findIndex(
      (own) => own.key === key && own.bucketId === bucketId && own.value.equals(value),
    );
    if (index >= 0) this.#ownWrites.splice(index, 1);
    return index >= 0;
  }

  /** Called when a write was rejected or its outcome is unknown. The client may have cached a value that was never stored. */
  writeFailed(): void {
    if (this.#ownWrites.length > 0) this.invalidate(undefined);
  }

  invalidate(keys: readonly string[] | undefined): void {
    // A change of the user may end this tracking.
    this.#tracking.access.follow();
    const client = this.#client;
    this.#dropOwnWrites(keys);
    if (client === undefined) return;
    const { redirect } = this.mode;
    const target = redirect === undefined ? client : redirect.find();
    if (target === undefined) {
      if (client.protocol === 3) push(client, [REDIRECT_BROKEN, this.redirectId]);
      return;
    }
    const names = keys?.map((key) => Buffer.from(key, 'latin1')) ?? null;
    // In RESP2 only a subscriber can get messages between its replies.
    if (target.protocol === 3) push(target, [INVALIDATE, names]);
    else if (redirect !== undefined && target.isSubscriber)
      push(target, [MESSAGE, INVALIDATION_CHANNEL, names]);
  }

  /** Drops the writes to keys that are no longer tracked, because their changes will not be matched. */
  #dropOwnWrites(keys: readonly string[] | undefined): void {
    if (this.#ownWrites.length === 0) return;
    if (keys === undefined) this.#ownWrites = [];
    else if (!this.mode.isBroadcast) {
      const untracked = new Set(keys);
      this.#ownWrites = this.#ownWrites.filter(({ key }) => !untracked.has(key));
    }
  }

  /** Returns whether the user could still turn this tracking on. */
  isPermitted(): boolean {
    const rights = this.#client?.account.rights;
    return (
      rights?.mayAtAll(TRACKING_RIGHT) === true &&
      [...this.prefixes].every((prefix) => findBroadcastDenial(rights, this.bucket, prefix) === undefined)
    );
  }

  /**
   * Called when the user's rights have changed. Invalidates everything that the client has read, so that it only gets
   * invalidations for keys read under the new rights. Returns the tracking to use from now on.
   */
  restart(): ClientTracking {
    const client = this.#client;
    if (client === undefined || this.mode.isBroadcast) return this;
    // The old tracking stays listed at its keys until they change, like that of a client that has disconnected.
    const next = new ClientTracking(this.#tracking, client, this.mode);
    next.#choice = this.#choice;
    this.#tracking.enter(next);
    this.end();
    next.invalidate(undefined);
    return next;
  }

  end(): void {
    this.#client = undefined;
    this.#ownWrites = [];
    this.#tracking.leave(this);
  }
}
