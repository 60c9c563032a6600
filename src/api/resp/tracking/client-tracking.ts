/**
 * One client that keeps keys in its own memory (CLIENT TRACKING). It is told to forget them, between its replies.
 *
 * A message stands behind the replies to all requests that were read before it. So a client that gets an old value and then the message forgets it, and
 * one that asks after the message gets the new value. Its own writes are told right behind their replies: what it reads next is never older than they are.
 * With REDIRECT the messages go to another connection, and have no order with the replies, as in Redis.
 */
import { rightTo } from '../../../access/commands.js';
import type { Denial, Rights } from '../../../access/rights.js';
import { LIMITS } from '../../../base/limits.js';
import type { ReadConsistency } from '../../../replication/request.js';
import type { CommandDefinition } from '../../../store/command.js';
import type { Change } from '../../../store/feed/change-history.js';
import { replicationOf } from '../../../store/replication/index.js';
import { PushReply, type Reply } from '../../../store/reply.js';
import { ONE_KEY } from '../../../store/shapes.js';
import type { BucketDescription } from '../../../store/types.js';
import { bulk } from '../words.js';
import { type TouchedKey, touchedKeys } from './touched-keys.js';
import type { KeyHolder } from './tracked-bucket.js';
import type { Tracking } from './tracking.js';

const TRACKING_RIGHT = rightTo('client|tracking')!;
const INVALIDATE = bulk('invalidate');
const MESSAGE = bulk('message');
const INVALIDATION_CHANNEL = bulk('__redis__:invalidate');
const REDIRECT_BROKEN = bulk('tracking-redir-broken');
/** For NOLOOP: own writes that are remembered until the watch tells of them, and the longest value. Others are told like the writes of other clients. */
const MOST_OWN_WRITES = 1000;
const LONGEST_OWN_VALUE = 1024;

/** The session and the connection of a client, as far as tracking needs them. */
interface TrackedClient {
  readonly account: { readonly rights: Rights };
  readonly bucket: BucketDescription;
  readonly protocol: 2 | 3;
  readonly readConsistency: ReadConsistency;
  readonly transaction: unknown;
  readonly isSubscriber: boolean;
  readonly link: {
    readonly unsentBytes: number;
    push(message: PushReply): void;
    destroy(): void;
  };
}

function push({ link }: TrackedClient, message: readonly Reply[]): void {
  if (link.unsentBytes > LIMITS.maxSubscriberBacklogBytes) link.destroy();
  else link.push(new PushReply([message]));
}

/** Why a user may not hear of all keys with this prefix; undefined: it may. It could list and read them as well. */
export function denialOfListener(
  rights: Rights,
  { name }: BucketDescription,
  prefix: string,
): Denial | undefined {
  for (const need of ['scan', 'get']) {
    const request = { right: rightTo(need)!, bucket: name, shape: ONE_KEY, args: [] };
    const denial = rights.denial({ ...request, prefix: Buffer.from(prefix, 'latin1') });
    if (denial !== undefined) return denial;
  }
  return undefined;
}

export interface TrackingMode {
  /** BCAST: the client hears of all keys with its prefixes, and not of what it has read. */
  readonly isBroadcast: boolean;
  /** OPTIN: it keeps what it reads behind CLIENT CACHING YES alone. OPTOUT: it keeps all but what it reads behind CLIENT CACHING NO. */
  readonly keeps: 'all' | 'chosen' | 'all but chosen';
  /** NOLOOP: it knows what it writes. */
  readonly knowsOwnWrites: boolean;
  /** REDIRECT: the connection that gets the messages. `find` returns undefined when it has closed. */
  readonly redirect: { readonly id: number; find(): TrackedClient | undefined } | undefined;
}

/** What a client has written, and so knows. */
interface OwnWrite {
  readonly bucketId: number;
  readonly key: string;
  readonly value: Buffer;
}

export class ClientTracking implements KeyHolder {
  mode: TrackingMode;
  /** Of BCAST, as latin-1 text. */
  readonly prefixes = new Set<string>();
  /** The bucket of BCAST. */
  readonly bucket: BucketDescription;
  /** CLIENT CACHING was called: for the next command, or for the present one. */
  #choice: 'next' | 'present' | undefined;
  /** For NOLOOP, the oldest first. */
  #ownWrites: OwnWrite[] = [];
  readonly #tracking: Tracking;
  /** Undefined: it has disconnected, or wants to hear no more. */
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

  /** Called at the start of each command: a choice is for one of them, or for a whole transaction. */
  beginCommand(name: string): void {
    if (this.#choice === undefined || name === 'client' || this.#client?.transaction !== undefined) return;
    this.#choice = this.#choice === 'next' ? 'present' : undefined;
  }

  get #keepsPresent(): boolean {
    const { keeps } = this.mode;
    return keeps === 'all' || (keeps === 'chosen') === (this.#choice === 'present');
  }

  /** Called when a request of the client has gone to the store. */
  submitted(bucket: BucketDescription, definition: CommandDefinition, args: readonly Buffer[]): void {
    const forgotten: string[] = [];
    for (const touched of touchedKeys(definition, args))
      if (touched.isWritten ? this.#writes(bucket, touched) : this.#reads(bucket, touched))
        forgotten.push(touched.key);
    if (forgotten.length > 0) this.forget(forgotten);
  }

  /** Returns whether the client must forget the key at once. */
  #writes({ id }: BucketDescription, { key, value }: TouchedKey): boolean {
    const bucket = this.#tracking.bucketById(id);
    if (bucket === undefined) return false;
    const { isBroadcast, knowsOwnWrites } = this.mode;
    if (knowsOwnWrites && value !== undefined && value.length <= LONGEST_OWN_VALUE) {
      this.#ownWrites.push({ bucketId: id, key, value: Buffer.from(value) });
      if (this.#ownWrites.length > MOST_OWN_WRITES) this.#ownWrites.shift();
      return false;
    }
    // On another connection the message could arrive before the write has happened, so it is left to the watch.
    if (this.mode.redirect !== undefined) return false;
    return isBroadcast ? id === this.bucket.id && this.listensTo(key) : bucket.remove(key, this);
  }

  /** Returns whether the client must forget the key at once, because nothing would tell when it changes. */
  #reads(bucket: BucketDescription, { key }: TouchedKey): boolean {
    if (this.mode.isBroadcast) return bucket.id !== this.bucket.id;
    if (!this.#keepsPresent) return false;
    const consistency = this.#client?.readConsistency;
    const isNewest = consistency === 'linearizable' || consistency === 'follower';
    if (!isNewest || !replicationOf(bucket).linearizable) return true;
    try {
      this.#tracking.follow(bucket).add(key, this);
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

  recognizes(bucketId: number, key: string, { type, value, isValueOmitted }: Change): boolean {
    if (type !== 'put' || isValueOmitted === true) return false;
    const index = this.#ownWrites.findIndex(
      (own) => own.key === key && own.bucketId === bucketId && own.value.equals(value),
    );
    if (index >= 0) this.#ownWrites.splice(index, 1);
    return index >= 0;
  }

  /** A write was refused, or its outcome is unknown: the client may not know what its keys hold. */
  writeFailed(): void {
    if (this.#ownWrites.length > 0) this.forget(undefined);
  }

  forget(keys: readonly string[] | undefined): void {
    // A change of the user may end this tracking.
    this.#tracking.access.follow();
    const client = this.#client;
    if (keys === undefined) this.#ownWrites = [];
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

  /** Returns whether the user could still turn this tracking on. */
  isPermitted(): boolean {
    const rights = this.#client?.account.rights;
    return (
      rights?.mayAtAll(TRACKING_RIGHT) === true &&
      [...this.prefixes].every((prefix) => denialOfListener(rights, this.bucket, prefix) === undefined)
    );
  }

  /**
   * Called when the user's rights have changed. The client forgets all that it has read, so it hears only of keys that it reads under the new
   * rights. Returns the tracking to use from now on.
   */
  restart(): ClientTracking {
    const client = this.#client;
    if (client === undefined || this.mode.isBroadcast) return this;
    // The old tracking stays listed at its keys until they change, like that of a client that has disconnected.
    const next = new ClientTracking(this.#tracking, client, this.mode);
    next.#choice = this.#choice;
    this.#tracking.enter(next);
    this.end();
    next.forget(undefined);
    return next;
  }

  end(): void {
    this.#client = undefined;
    this.#ownWrites = [];
    this.#tracking.leave(this);
  }
}
