import { describe, expect, test } from 'vitest';
import { ErrorReply, type Reply } from '../../../src/keyspace/reply.js';
import type { BucketDescription } from '../../../src/keyspace/types.js';
import type {
  QuorumRead,
  QuorumRequest,
  QuorumWrite,
  ReplicaSet,
  WriteOutcome,
} from '../../../src/protocol/quorum/types.js';
import { UNLIMITED_DISK_SPACE } from '../../../src/replication/disk-space-status.js';
import { QuorumRoute } from '../../../src/replication/quorum/quorum-route.js';
import type { RemoteQuery } from '../../../src/replication/quorum/remote-queries.js';
import type { QuorumChoice, Request } from '../../../src/replication/request.js';
import { SlotLoads } from '../../../src/store/slots/slot-loads.js';
import { quorumBucket } from '../../store/quorum-support.js';
import { bucketOf, bytes, command, plain, type Word } from '../../support/nodes/test-machine.js';

function setOf(members: readonly string[]): ReplicaSet {
  return { members, includesSelf: members.includes('n1'), others: members.filter((id) => id !== 'n1') };
}

/** A route whose replica and peers only record their requests; the test responds. */
class Fixture {
  readonly writes: QuorumWrite[] = [];
  readonly reads: QuorumRead[] = [];
  readonly asked: { to: string; question: RemoteQuery }[] = [];
  members: readonly string[] = ['n1', 'n2', 'n3'];
  unreachable = new Set<string>();
  readonly replica = {
    takesMutations: true,
    submit: (request: QuorumRequest) => {
      if (request.kind === 'write') this.writes.push(request);
      else this.reads.push(request);
    },
    beginSubmitted: () => {
      this.begun = this.writes.length;
    },
  };
  /** Writes that had been submitted when the replica was told to begin. */
  begun = 0;
  known = true;
  /** The bucket as a newer map describes it. */
  current: BucketDescription | undefined;
  session: Request['session'];
  isFilling = false;
  readonly epoch = 1;
  readonly timeMs = 1_800_000_000_000;
  readonly resubmitted: Request[] = [];
  readonly missesReplicaChange = false;
  readonly route: QuorumRoute;

  constructor() {
    this.route = new QuorumRoute(1, {
      firstContact: { isOver: true, hold: () => false },
      level: { inUse: 1 },
      replica: this.replica,
      loads: new SlotLoads(0),
      queries: { send: (to, _group, request) => this.asked.push({ to, question: request }) },
      self: 'n1',
      sets: {
        at: () => setOf(this.members),
        listServingReplicas: () => [{ region: 1, slotsDigest: 0, members: this.members }],
      },
      clientClock: { behindClusterMs: () => 0 },
      membership: { reachable: (node) => !this.unreachable.has(node) },
      diskSpace: UNLIMITED_DISK_SPACE,
      buckets: this,
    });
  }

  knows(): boolean {
    return this.known;
  }

  getBucket(): BucketDescription | undefined {
    return this.current;
  }

  getUnstoredFlush(): number {
    return 0;
  }

  postpone(): boolean {
    return false;
  }

  resubmit(request: Request): void {
    this.resubmitted.push(request);
  }

  serve(): Reply {
    return 41;
  }

  submit(
    words: readonly Word[],
    bucket: BucketDescription = quorumBucket(1),
    quorum?: QuorumChoice,
  ): unknown[] {
    const replies: unknown[] = [];
    this.route.submit({
      definition: command(String(words[0])),
      bucket,
      args: words.slice(1).map(bytes),
      completion: { complete: (reply: Reply) => replies.push(plain(reply)) },
      consistency: 'linearizable',
      ordered: false,
      session: this.session,
      quorum,
    });
    return replies;
  }

  /** Returns the reply to a SET with this outcome. */
  written(outcome: WriteOutcome, bucket?: BucketDescription): unknown {
    const replies = this.submit(['SET', 'a', 'x'], bucket);
    this.writes.at(-1)?.written(outcome);
    return replies[0];
  }
}

const refused = { ok: false, reason: 'refused' } as const;

describe('a write of one key', () => {
  test('uses the w of its request or bucket, and is durable unless w is 1 of several', () => {
    const fixture = new Fixture();
    fixture.submit(['SET', 'a', 'x']);
    fixture.submit(['SET', 'a', 'x'], quorumBucket(1, 'memory', { w: 1 }));
    fixture.submit(['SET', 'a', 'x'], quorumBucket(1), { w: 3 });
    fixture.submit(['SET', 'a', 'x'], quorumBucket(1), { w: 1, r: 3 });
    expect(fixture.writes.map(({ w, durable }) => [w, durable])).toEqual([
      [2, true],
      [1, false],
      [3, true],
      [1, false],
    ]);
    fixture.members = ['n1'];
    fixture.submit(['SET', 'a', 'x'], quorumBucket(1, 'memory', { n: 1, w: 1 }));
    expect(fixture.writes.at(-1)).toMatchObject({ w: 1, durable: true });
  });

  test('follows the hintedHandoff setting of its bucket', () => {
    const fixture = new Fixture();
    fixture.submit(['SET', 'a', 'x'], quorumBucket(1, 'memory', { hintedHandoff: false }));
    fixture.submit(['SET', 'a', 'x']);
    expect(fixture.writes.map(({ hinted }) => hinted)).toEqual([false, true]);
  });

  test('is rejected with OVERLOADED under disk backpressure, unlike reads', () => {
    const fixture = new Fixture();
    fixture.replica.takesMutations = false;
    expect(fixture.submit(['SET', 'a', 'x'])).toEqual([expect.stringMatching(/^-OVERLOADED/)]);
    expect(fixture.writes).toEqual([]);
    fixture.submit(['GET', 'a']);
    expect(fixture.reads).toHaveLength(1);
  });

  test('that all replicas reject is an OOM error only if the bucket has a memory limit', () => {
    const fixture = new Fixture();
    const bounded = quorumBucket(
      1,
      'memory',
      {},
      {
        retention: { maxIdleMs: 0, maxMemoryBytes: 1000, eviction: 'noeviction' },
      },
    );
    const evicting = quorumBucket(
      1,
      'memory',
      {},
      {
        retention: { maxIdleMs: 0, maxMemoryBytes: 1000, eviction: 'lru' },
      },
    );
    // Eviction is tried before a replica refuses.
    for (const bucket of [bounded, evicting])
      expect(fixture.written(refused, bucket)).toMatch(/^-OOM command not allowed/);
    expect(fixture.written(refused)).toMatch(/^-CLUSTERDOWN/);
    const replies = fixture.submit(['SET', 'a', 'x'], bounded);
    fixture.known = false;
    fixture.writes.at(-1)?.written(refused);
    expect(replies).toEqual([expect.stringContaining('was dropped')]);
  });

  test('maps each failure to a definite error or an unknown outcome', () => {
    const fixture = new Fixture();
    expect(fixture.written({ ok: true, version: 5, existed: false })).toBe('+OK');
    expect(fixture.written({ ok: false, reason: 'unreachable' })).toMatch(/nothing was done/);
    expect(fixture.written({ ok: false, reason: 'clock' })).toMatch(/nothing was done/);
    expect(fixture.written({ ok: false, reason: 'timeout' })).toMatch(/^-UNKNOWN/);
    expect(fixture.written({ ok: false, reason: 'overloaded' })).toMatch(/^-OVERLOADED/);
  });

  test('replies to DEL with whether the key existed', () => {
    const fixture = new Fixture();
    for (const existed of [true, false]) {
      const replies = fixture.submit(['DEL', 'a']);
      fixture.writes.at(-1)?.written({ ok: true, version: 5, existed });
      expect(replies).toEqual([existed ? 1 : 0]);
    }
  });
});

describe('a read of one key', () => {
  test('uses the r of its request or bucket', () => {
    const fixture = new Fixture();
    fixture.submit(['GET', 'a']);
    fixture.submit(['GET', 'a'], quorumBucket(1), { r: 1 });
    fixture.submit(['GET', 'a'], quorumBucket(1, 'memory', { readRepair: false }), { w: 1 });
    expect(fixture.reads.map(({ r, repair }) => [r, repair])).toEqual([
      [2, true],
      [1, true],
      [2, false],
    ]);
  });

  test('returns the record that was found, and treats an expired one as absent', () => {
    const fixture = new Fixture();
    const value = Buffer.from('x');
    const replies = [
      fixture.submit(['GET', 'a']),
      fixture.submit(['GET', 'a']),
      fixture.submit(['QUOIN.GET', 'a']),
    ];
    fixture.reads[0]!.found({ value, version: 7, expiresAtMs: 0 });
    fixture.reads[1]!.found({ value, version: 7, expiresAtMs: 1 });
    fixture.reads[2]!.found({ value, version: 7, expiresAtMs: 0 });
    expect(replies).toEqual([['x'], [null], [['x', 7, 0]]]);
  });

  test('fails with TRYAGAIN on a timeout', () => {
    const fixture = new Fixture();
    const replies = fixture.submit(['GET', 'a']);
    fixture.reads[0]!.failed('timeout');
    expect(replies).toEqual([expect.stringMatching(/^-TRYAGAIN too few replicas answered/)]);
  });
});

describe('a request whose replica set has changed', () => {
  test('is resubmitted, and a write that then fails has an unknown outcome', () => {
    const fixture = new Fixture();
    const replies = fixture.submit(['SET', 'a', 'x']);
    fixture.writes[0]!.written({ ok: false, reason: 'moved' });
    expect(replies).toEqual([]);
    fixture.resubmitted[0]!.completion.complete(ErrorReply.of('QUORUM_UNREACHABLE', 'nothing was done'));
    expect(replies).toEqual([expect.stringContaining('may or may not have happened')]);
    fixture.submit(['GET', 'a']);
    fixture.reads[0]!.failed('moved');
    expect(fixture.resubmitted).toHaveLength(2);
  });

  test("gets the bucket's new w, and keeps its expiry if it has a version of its client", () => {
    const fixture = new Fixture();
    fixture.session = { session: '0'.repeat(16), sequence: 1, acknowledgedBelow: 1, version: 8192 };
    fixture.submit(['SET', 'a', 'x'], { ...quorumBucket(1), ttlMs: 1000 });
    const first = fixture.writes[0]!;
    fixture.current = { ...quorumBucket(1, 'memory', { w: 3 }), ttlMs: 2000 };
    first.written({ ok: false, reason: 'moved' });
    fixture.route.submitTranslated(fixture.resubmitted[0]!);
    expect(fixture.writes[1]).toMatchObject({ w: 3, expiresAtMs: first.expiresAtMs });
  });

  test.each([true, false])('counts the key that the first attempt of a DEL has found: %s', (existed) => {
    const fixture = new Fixture();
    const replies = fixture.submit(['DEL', 'a']);
    fixture.writes[0]!.written({ ok: false, reason: 'moved', existed });
    fixture.resubmitted[0]!.completion.complete(0);
    expect(replies).toEqual([Number(existed)]);
  });
});

describe('a read over many keys', () => {
  test('flushes the earlier writes of the same loop iteration first', () => {
    const fixture = new Fixture();
    fixture.submit(['SET', 'a', 'x']);
    expect(fixture.begun).toBe(0);
    fixture.submit(['DBSIZE']);
    expect(fixture.begun).toBe(1);
  });

  test('is served locally if this node is a replica', () => {
    const fixture = new Fixture();
    expect(fixture.submit(['DBSIZE'])).toEqual([41]);
    expect(fixture.asked).toEqual([]);
  });

  test('tries the reachable replicas in order until one responds', () => {
    const fixture = new Fixture();
    fixture.members = ['n2', 'n3', 'n4'];
    fixture.unreachable.add('n2');
    const replies = fixture.submit(['DBSIZE']);
    expect(fixture.asked.map(({ to }) => to)).toEqual(['n3']);
    fixture.asked[0]!.question.onReply(undefined);
    expect(fixture.asked.map(({ to }) => to)).toEqual(['n3', 'n4']);
    expect(replies).toEqual([]);
    fixture.asked[1]!.question.onReply(12);
    expect(replies).toEqual([12]);
  });

  test('goes to another replica while the local one is being filled', () => {
    const fixture = new Fixture();
    fixture.isFilling = true;
    const replies = fixture.submit(['DBSIZE']);
    expect(fixture.asked.map(({ to }) => to)).toEqual(['n2']);
    fixture.asked[0]!.question.onReply(ErrorReply.of('STARTING', 'this one is being filled too'));
    fixture.asked[1]!.question.onReply(ErrorReply.of('OVERLOADED', 'this is an answer'));
    expect(replies).toEqual([expect.stringContaining('this is an answer')]);
    const none = fixture.submit(['SCAN', '0']);
    fixture.asked[2]!.question.onReply(ErrorReply.of('STARTING', 'being filled'));
    fixture.asked[3]!.question.onReply(undefined);
    expect(none).toEqual([expect.stringMatching(/^-CLUSTERDOWN/)]);
  });

  test('fails with CLUSTERDOWN if no replica responds', () => {
    const fixture = new Fixture();
    fixture.members = ['n2'];
    const replies = fixture.submit(['DBSIZE']);
    fixture.asked[0]!.question.onReply(undefined);
    expect(replies).toEqual([expect.stringMatching(/^-CLUSTERDOWN/)]);
  });
});

describe('an eventual bucket rejects', () => {
  test.each([
    [['INCR', 'a'], /reads before it writes/],
    [['SET', 'a', 'x', 'XX'], /reads before it writes/],
    [['SET', 'a', 'x', 'GET'], /reads before it writes/],
    [['QUOIN.PUT', 'a', 'x', '-1', 'any'], /^$/],
    [['FLUSHDB'], /is not carried out by the replicas/],
  ] as const)('%j', (words, message) => {
    const fixture = new Fixture();
    const replies = fixture.submit([...words]);
    if (message.source === '^$') expect(fixture.writes).toHaveLength(1);
    else {
      expect(replies).toEqual([expect.stringMatching(message)]);
      expect(fixture.writes).toEqual([]);
    }
  });

  test('an r or w above n', () => {
    const fixture = new Fixture();
    expect(fixture.submit(['GET', 'a'], quorumBucket(1), { r: 4 })).toEqual([
      expect.stringMatching(/r must be at most 3/),
    ]);
    expect(fixture.submit(['SET', 'a', 'x'], quorumBucket(1), { w: 4 })).toEqual([
      expect.stringMatching(/w must be at most 3/),
    ]);
  });

  test('requests for a dropped bucket, and for one with another replication', () => {
    const fixture = new Fixture();
    expect(fixture.submit(['GET', 'a'], bucketOf(0))).toEqual([expect.stringMatching(/not one of quorum/)]);
    fixture.known = false;
    for (const words of [['GET', 'a'], ['SET', 'a', 'x'], ['DBSIZE']])
      expect(fixture.submit(words)).toEqual([expect.stringContaining('was dropped')]);
  });
});
