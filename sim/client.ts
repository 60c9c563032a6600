/**
 * A simulated client. It runs one operation at a time, at any node, with its own time-out.
 *
 * There are two kinds. A plain client gives up an operation whose outcome is unknown. A persistent client has a session, and
 * repeats the operation at another node under the same sequence number until it has an answer. Such an operation must happen
 * exactly once. Like the real client, it stops repeating once cluster time has leapt beyond the lifetime of a request id.
 */
import { ERRORS } from '../src/base/errors.js';
import { LIMITS } from '../src/base/limits.js';
import { ErrorReply, type Reply } from '../src/keyspace/reply.js';
import type { RequestId } from '../src/keyspace/types.js';
import { composeVersion, MAX_ORDINALS } from '../src/protocol/time/hybrid-clock.js';
import type { QuorumChoice, ReadConsistency } from '../src/replication/request.js';
import type { SeededRandom } from './env/random.js';

/**
 * The outcome of an operation. `failed`: the operation certainly had no effect. `maybe`: unknown. `version` is set for writes to
 * eventual buckets.
 */
export type AttemptResult =
  | { readonly kind: 'reply'; readonly reply: Reply; readonly version?: number | undefined }
  | { readonly kind: 'failed'; readonly reply: ErrorReply | undefined }
  | { readonly kind: 'maybe'; readonly reply?: ErrorReply };

/** One attempt at one node. */
export interface Attempt {
  readonly command: string;
  readonly bucket: string;
  readonly args: readonly Buffer[];
  readonly consistency: ReadConsistency;
  readonly session: RequestId | undefined;
  /** The preferred node, used if it is running; undefined: any node. */
  readonly home: number | undefined;
  /** Replaces the timeout that the seed has drawn for clients. */
  readonly timeoutMs?: number;
  /** For eventual buckets. */
  readonly quorum?: QuorumChoice | undefined;
  /** The attempt is not sent to a node whose cluster time has reached this. */
  readonly expiresAtMs?: number;
}

/** What a client needs of the simulated cluster. */
export interface ClusterGateway {
  /** Virtual time. */
  readonly nowMs: number;
  /** Whether clients must no longer repeat operations. */
  readonly closing: boolean;
  /** Sends an attempt to a running node. `done` is called once, and never before this method returns. */
  attempt(random: SeededRandom, attempt: Attempt, done: (result: AttemptResult) => void): void;
  later(delayMs: number, callback: () => void): void;
  /** Returns the cluster time that a random running node reports, or else the first one. It is undefined if no node is running. */
  clusterTimeMs(random?: SeededRandom): number | undefined;
}

const RETRY_MEAN_MS = 60;
/** After this many attempts even a persistent client accepts an unknown outcome. */
const MAX_ATTEMPTS = 60;

export class SimulatedClient {
  readonly id: string;
  readonly random: SeededRandom;
  /** Repeats operations in a session until the outcome is known. */
  readonly persistent: boolean;
  /** The node to which this client sends all requests, like a client with a single connection. */
  readonly home: number | undefined;
  /** The bucket for operations that name none. */
  bucket = 'default';
  /** Describes the last read without an answer, for the message of a failed run. */
  lastFailedRead = '';
  /** The least mean pause before an operation is repeated. */
  minRetryMeanMs = 0;
  /** The number of its requests that have succeeded. */
  acknowledged = 0;
  readonly #gateway: ClusterGateway;
  readonly #session: string;
  #sequence = 0;
  readonly #versions: ClientVersions;

  constructor(id: string, random: SeededRandom, gateway: ClusterGateway, persistent: boolean, home?: number) {
    this.home = home;
    this.id = id;
    this.random = random;
    this.persistent = persistent;
    this.#gateway = gateway;
    this.#session = random.hex(8);
    this.#versions = new ClientVersions(Number(id.slice(id.lastIndexOf('-') + 1)) || 0);
  }

  get nowMs(): number {
    return this.#gateway.nowMs;
  }

  later(delayMs: number, callback: () => void): void {
    this.#gateway.later(delayMs, callback);
  }

  #retryLater(attempt: () => void): void {
    this.later(this.random.exponential(Math.max(RETRY_MEAN_MS, this.minRetryMeanMs)), attempt);
  }

  #attempt(attempt: Attempt, done: (result: AttemptResult) => void): void {
    this.#gateway.attempt(this.random, attempt, (result) => {
      if (result.kind === 'reply') this.acknowledged++;
      done(result);
    });
  }

  /**
   * Makes one attempt at an eventual bucket, with the given quorum. It is never repeated, because each repetition would be
   * another write.
   */
  once(
    command: string,
    args: readonly string[],
    bucket: string,
    quorum: QuorumChoice,
    done: (result: AttemptResult) => void,
  ): void {
    this.#attempt(
      {
        command,
        bucket,
        args: args.map((arg) => Buffer.from(arg)),
        consistency: 'linearizable',
        session: undefined,
        home: this.home,
        quorum,
      },
      done,
    );
  }

  /**
   * Like `once`, but the client repeats the attempt at other nodes with the same version until it knows the outcome, so that the
   * write happens only once. `onIndeterminate` is called when an attempt with this version may have succeeded. From then on the write
   * keeps this version.
   */
  repeated(
    command: string,
    args: readonly string[],
    bucket: string,
    quorum: QuorumChoice,
    onIndeterminate: (version: number) => void,
    done: (result: AttemptResult) => void,
  ): void {
    const timeMs = this.#gateway.clusterTimeMs(this.random);
    if (timeMs === undefined) {
      done({ kind: 'failed', reply: undefined });
      return;
    }
    let version = this.#versions.next(timeMs);
    let isIndeterminate = false;
    let isOvertaken = false;
    let attemptsLeft = MAX_ATTEMPTS;
    const encodedArgs = args.map((arg) => Buffer.from(arg));
    const attemptOnce = (): void => {
      attemptsLeft--;
      const session = { session: this.#session, sequence: 1, acknowledgedBelow: 1, version };
      this.#attempt(
        { command, bucket, args: encodedArgs, consistency: 'linearizable', session, home: undefined, quorum },
        (result) => {
          const newer = result.kind === 'maybe' ? parseNewerVersion(result.reply) : undefined;
          if (result.kind === 'reply') done(result);
          else if (newer !== undefined && isIndeterminate) done({ kind: 'maybe' });
          else if (this.#gateway.closing || attemptsLeft === 0)
            done(isIndeterminate || isOvertaken || result.kind === 'maybe' ? { kind: 'maybe' } : result);
          else {
            if (newer !== undefined) {
              version = this.#versions.next(timeMs, newer);
              isOvertaken = true;
            } else if (result.kind === 'maybe' && !isIndeterminate) {
              isIndeterminate = true;
              onIndeterminate(version);
            }
            this.#retryLater(attemptOnce);
          }
        },
      );
    };
    attemptOnce();
  }

  read(
    command: string,
    args: readonly string[],
    done: (result: AttemptResult) => void,
    bucket = this.bucket,
    consistency?: ReadConsistency,
  ): void {
    this.#attempt(
      {
        command,
        bucket,
        args: args.map((arg) => Buffer.from(arg)),
        consistency: consistency ?? (this.random.chance(0.25) ? 'follower' : 'linearizable'),
        session: undefined,
        home: this.home,
      },
      (result) => {
        if (result.kind !== 'reply')
          this.lastFailedRead = `${command} ${args.join(' ')} in ${bucket} (${result.reply?.text ?? 'no reply'})`;
        done(result);
      },
    );
  }

  write(
    command: string,
    args: readonly (string | Buffer)[],
    done: (result: AttemptResult) => void,
    bucket = this.bucket,
  ): void {
    const encodedArgs = args.map((arg) => (typeof arg === 'string' ? Buffer.from(arg) : arg));
    const sequence = this.#sequence++;
    const session = this.persistent
      ? { session: this.#session, sequence, acknowledgedBelow: sequence }
      : undefined;
    const attempt: Attempt = {
      command,
      bucket,
      args: encodedArgs,
      consistency: 'linearizable',
      session,
      // A repeated operation tries another node.
      home: this.persistent ? undefined : this.home,
    };
    let indeterminate = false;
    let attemptsLeft = MAX_ATTEMPTS;
    let beganAtMs: number | undefined;
    const attemptOnce = (): void => {
      attemptsLeft--;
      if (this.persistent) beganAtMs ??= this.#gateway.clusterTimeMs();
      const lifetimeMs = indeterminate ? LIMITS.requestIdLifetimeMs : Number.POSITIVE_INFINITY;
      this.#attempt({ ...attempt, expiresAtMs: (beganAtMs ?? 0) + lifetimeMs }, (result) => {
        if (result.kind === 'maybe') indeterminate = true;
        const repeat =
          this.persistent &&
          (result.kind === 'maybe' ||
            (result.kind === 'failed' && (indeterminate || isRetriable(result.reply))));
        if (!repeat) done(result);
        else if (this.#gateway.closing || attemptsLeft === 0)
          done(indeterminate ? { kind: 'maybe' } : result);
        else this.#retryLater(attemptOnce);
      });
    };
    attemptOnce();
  }
}

/** Assigns versions like `src/client/transport/version-clock.ts`, but from virtual time and seeded chance. */
class ClientVersions {
  readonly #ordinal: number;
  #latest = 0;

  constructor(client: number) {
    // The lower ordinals belong to nodes.
    this.#ordinal = MAX_ORDINALS / 2 + (client % (MAX_ORDINALS / 2));
  }

  next(timeMs: number, above = 0): number {
    const now = Math.floor(composeVersion(Math.floor(timeMs), 0, 0) / MAX_ORDINALS);
    this.#latest = Math.max(now, this.#latest + 1, Math.floor(above / MAX_ORDINALS) + 1);
    return this.#latest * MAX_ORDINALS + this.#ordinal;
  }
}

/** Returns the newer version that a write with its own version has met. */
function parseNewerVersion(reply: ErrorReply | undefined): number | undefined {
  return reply?.code === 'OVERTAKEN' ? Number(/\d+/.exec(reply.text)?.[0]) : undefined;
}

function isRetriable(reply: ErrorReply | undefined): boolean {
  return reply === undefined || ERRORS[reply.code].retriable;
}

/** Classifies a node's reply. An error becomes `failed` if it is definite, and `maybe` otherwise. */
export function toAttemptResult(reply: Reply): AttemptResult {
  if (!(reply instanceof ErrorReply)) return { kind: 'reply', reply };
  return ERRORS[reply.code].definite ? { kind: 'failed', reply } : { kind: 'maybe', reply };
}

/** Returns the text of a bulk reply, or null for an absent value. */
export function expectText(reply: Reply): string | null {
  if (reply === null) return null;
  if (Buffer.isBuffer(reply)) return reply.toString('latin1');
  throw new TypeError(`expected a bulk string, got ${describeReply(reply)}`);
}

export function expectInteger(reply: Reply): number {
  if (typeof reply === 'number') return reply;
  throw new TypeError(`expected an integer, got ${describeReply(reply)}`);
}

function describeReply(reply: Reply): string {
  if (Buffer.isBuffer(reply)) return JSON.stringify(reply.toString('latin1'));
  if (reply instanceof ErrorReply) return reply.text;
  return JSON.stringify(reply, (_key, value: unknown) => (typeof value === 'bigint' ? String(value) : value));
}
