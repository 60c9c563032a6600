/**
 * Watches on the buckets of fake nodes: all of `src/services/watch`, over a history that the fake store keeps. Tests can hold up
 * the answers about changes, and lose the history.
 */
import { KEY_HASH_END } from '../../../src/base/slots.js';
import { RealClock } from '../../../src/env/real/clock.js';
import type { KeyChangeRecord } from '../../../src/keyspace/change.js';
import type { FeedRequest, FeedResponse } from '../../../src/services/watch/feed-codec.js';
import type { FollowedGroups } from '../../../src/services/watch/feed-follower.js';
import { PositionCodec } from '../../../src/services/watch/position.js';
import { WatchedBucket } from '../../../src/services/watch/watched-bucket.js';
import { ChangeFeed } from '../../../src/store/feed/change-feed.js';

const GROUP = 1;
const TICK_MS = 5;

interface Host {
  readonly version: number;
  presentRecords(bucketId: number): readonly KeyChangeRecord[];
}

interface Waiting {
  readonly bucketId: number;
  readonly question: Omit<FeedRequest, 'bucketId' | 'number'>;
  readonly answered: (answer: FeedResponse) => void;
  readonly untilMs: number;
}

export class FakeChanges {
  readonly feed: ChangeFeed;
  /** While true, watchers get neither changes nor empty responses. */
  isCut = false;
  readonly #host: Host;
  readonly #buckets = new Map<number, WatchedBucket>();
  #waiting: Waiting[] = [];
  #requests = 0;
  #term = 1;
  #timer: NodeJS.Timeout | undefined;

  constructor(host: Host) {
    this.#host = host;
    this.feed = new ChangeFeed(() => host.version);
    this.feed.noteTerm(this.#term);
  }

  /** The history is lost: watchers begin again. */
  lose(): void {
    this.feed.restart();
    this.feed.noteTerm(++this.#term);
  }

  watched(bucketId: number): WatchedBucket {
    const known = this.#buckets.get(bucketId);
    if (known !== undefined) return known;
    this.feed.keep(bucketId, 0);
    const bucket = new WatchedBucket(
      this.#groupsOf(bucketId),
      new PositionCodec('fake', bucketId),
      new RealClock(),
    );
    this.#buckets.set(bucketId, bucket);
    this.#timer ??= setInterval(() => this.#tick(), TICK_MS).unref();
    return bucket;
  }

  #groupsOf(bucketId: number): FollowedGroups {
    return {
      get nowMs() {
        return performance.now();
      },
      groups: () => [GROUP],
      nextGroup: GROUP + 1,
      getOwnerGroup: () => GROUP,
      countMembers: () => 1,
      listMembers: () => ['n1'],
      sendRequest: (_node, _group, request, answered) => {
        this.#waiting.push({
          bucketId,
          question: request,
          answered,
          untilMs: performance.now() + request.waitMs,
        });
        setImmediate(() => this.look());
        return ++this.#requests;
      },
    };
  }

  #tick(): void {
    this.look();
    for (const bucket of this.#buckets.values()) bucket.tick();
  }

  /** Responds to the waiting requests that are due. */
  look(): void {
    if (this.isCut) return;
    const nowMs = performance.now();
    const due = this.#waiting.filter(
      ({ bucketId, question: { after }, untilMs }) =>
        nowMs >= untilMs ||
        after === undefined ||
        this.feed.hasAfter(bucketId, after) ||
        this.feed.read(bucketId, after, 0) === 'gone',
    );
    this.#waiting = this.#waiting.filter((one) => !due.includes(one));
    for (const one of due) one.answered(this.#answerTo(one));
  }

  #answerTo({ bucketId, question: { after, recordsFrom } }: Waiting): FeedResponse {
    const read =
      after === undefined ? this.feed.end() : this.feed.read(bucketId, after, Number.POSITIVE_INFINITY);
    const common = { number: 0, ownsSlots: true, isComplete: true };
    if (typeof read === 'string') {
      const position = { term: 0, version: 0 };
      const outcome = read === 'gone' ? 'gone' : 'refused';
      return { ...common, outcome, position, slotImports: [], changes: [], snapshot: undefined };
    }
    const records = recordsFrom === undefined ? undefined : this.#host.presentRecords(bucketId);
    return {
      ...common,
      ...read,
      outcome: 'read',
      snapshot: records && { records, nextKeyHash: KEY_HASH_END },
    };
  }
}
