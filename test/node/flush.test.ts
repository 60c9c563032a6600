import { describe, expect, test } from 'vitest';
import { QuoinError } from '../../src/base/errors.js';
import { ErrorReply, OK, type Reply } from '../../src/keyspace/reply.js';
import type { BucketDescription } from '../../src/keyspace/types.js';
import { flushAcrossReplications } from '../../src/node/routing/flush.js';
import type { Router, RouterParts } from '../../src/node/routing/router.js';
import type { Request } from '../../src/replication/request.js';
import { quorumBucket } from '../store/quorum-support.js';
import { bucketOf, command, plain } from '../support/nodes/test-machine.js';

const RAFT = bucketOf(0);
const BUCKETS = [RAFT, quorumBucket(1), quorumBucket(2)];

/** Runs a flush in which the steps named in `failing` fail. */
async function flush(
  name: string,
  bucket: BucketDescription,
  options: {
    buckets?: BucketDescription[];
    failing?: string[];
    ofGroups?: Reply;
    fence?: number;
    latestEpoch?: number;
  } = {},
) {
  const flushed: (readonly [string, number])[] = [];
  const submitted: string[] = [];
  const buckets = options.buckets ?? BUCKETS;
  const parts: Pick<RouterParts, 'conditions' | 'eventual' | 'known' | 'topology'> = {
    conditions: { until: (condition) => Promise.resolve(condition()) },
    eventual: { fence: () => options.fence ?? 77 },
    known: {
      current: undefined,
      epoch: 1,
      latestEpoch: options.latestEpoch ?? 1,
      bucketsByName: new Map(buckets.map((one) => [one.name, one])),
    },
    topology: {
      slots: { plan: () => Promise.resolve() },
      buckets: {
        update: () => Promise.resolve(),
        flush: async (bucketName, version) => {
          if (options.failing?.includes(bucketName)) throw new QuoinError('NO_LEADER', 'no leader decides');
          flushed.push([bucketName, version]);
        },
      },
    },
  };
  const router: Pick<Router, 'getRoutes' | 'toAll'> = {
    getRoutes: () => new Map([[1, { submit: () => {} }]]),
    toAll: (request) => {
      submitted.push(request.bucket.name);
      request.completion.complete(options.ofGroups ?? OK);
    },
  };
  const replies: Reply[] = [];
  const request: Request = {
    definition: command(name),
    bucket,
    args: [],
    completion: { complete: (reply) => replies.push(reply) },
    consistency: 'linearizable',
    ordered: false,
    session: undefined,
  };
  const isTaken = flushAcrossReplications(request, parts, router);
  await new Promise((resolve) => setImmediate(resolve));
  return { isTaken, flushed, submitted, replies: replies.map(plain) };
}

describe('a flush', () => {
  test('of an eventual bucket names the version up to which records are removed', async () => {
    expect(await flush('flushdb', quorumBucket(2))).toEqual({
      isTaken: true,
      flushed: [['bucket 2', 77]],
      submitted: [],
      replies: ['+OK'],
    });
  });

  test('of a linearizable bucket is left to its groups', async () => {
    const { isTaken, flushed, replies } = await flush('flushdb', RAFT);
    expect({ isTaken, flushed, replies }).toEqual({ isTaken: false, flushed: [], replies: [] });
  });

  test('of all buckets covers eventual and linearizable ones, whichever is selected', async () => {
    for (const bucket of BUCKETS) {
      const { flushed, submitted, replies } = await flush('flushall', bucket);
      expect(flushed).toEqual([
        ['bucket 1', 77],
        ['bucket 2', 77],
      ]);
      expect(submitted).toEqual(['default']);
      expect(replies).toEqual(['+OK']);
    }
  });

  test('of all buckets says that it is partial if a newer map cannot be stored', async () => {
    const { replies } = await flush('flushall', RAFT, { latestEpoch: 2 });
    expect(replies).toEqual([expect.stringMatching(/^-UNKNOWN .*in part: .*the disk of this node hangs/)]);
  });

  test('that failed altogether says why; one that was carried out in part says that', async () => {
    const none = await flush('flushdb', quorumBucket(1), { failing: ['bucket 1'] });
    expect(none.replies).toEqual([expect.stringContaining('no leader decides')]);
    expect(none.replies).not.toEqual([expect.stringMatching(/^-UNKNOWN/)]);
    const half = await flush('flushall', RAFT, { failing: ['bucket 1'] });
    expect(half.replies).toEqual([expect.stringMatching(/^-UNKNOWN .*in part/)]);
    const groupsFailed = await flush('flushall', RAFT, { ofGroups: ErrorReply.of('NO_LEADER', 'no leader') });
    expect(groupsFailed.replies).toEqual([expect.stringMatching(/^-UNKNOWN .*in part/)]);
  });

  test('fails with a clock error if the node cannot issue a version above all stored ones', async () => {
    const { isTaken, flushed, replies } = await flush('flushdb', quorumBucket(1), { fence: 0 });
    expect(isTaken).toBe(true);
    expect(flushed).toEqual([]);
    expect(replies).toEqual([expect.stringMatching(/clock/)]);
  });
});
