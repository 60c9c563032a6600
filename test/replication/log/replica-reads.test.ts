import { expect, test, vi } from 'vitest';
import { ByteReader, ByteWriter } from '../../../src/base/encoding/bytes.js';
import { LIMITS } from '../../../src/base/limits.js';
import type { Reply } from '../../../src/keyspace/reply.js';
import { writeReply } from '../../../src/keyspace/reply-codec.js';
import type { RetentionPolicy } from '../../../src/keyspace/types.js';
import { decodeFrameHeader, decodeMessages, MESSAGE } from '../../../src/peers/frame.js';
import type { DataReplica } from '../../../src/replication/log/replica/data-replica.js';
import { encodeForwardedRequest } from '../../../src/replication/log/routing/forwarding.js';
import { ReplicaReads } from '../../../src/replication/log/routing/replica-reads.js';
import type { Request } from '../../../src/replication/request.js';
import { quietHub } from '../../support/fakes/hub.js';
import { manualEnv } from '../../support/fakes/manual-env.js';
import { routeGroups } from '../../support/fakes/route-groups.js';
import { bucketOf, bytes, command, plain } from '../../support/nodes/test-machine.js';

const GROUP = 1;
const NOT_LEADER = 1;

interface ReadRequest {
  readonly to: string;
  readonly maxStalenessMs: number;
  readonly number: number;
}

/** Node n1, and the group of n2 and n3. */
class Fixture {
  readonly env = manualEnv('replica reads');
  readonly hub = quietHub(this.env);
  readonly toLeader: Request[] = [];
  replica: DataReplica | undefined;
  readonly reads = new ReplicaReads(
    routeGroups(
      { peers: this.hub, clock: this.env.clock },
      {
        routes: new Map([[GROUP, { submit: (request) => void this.toLeader.push(request) }]]),
        member: () => this.replica,
      },
    ),
  );

  constructor() {
    this.hub.setCluster('test', 1);
    this.hub.setPeers(['n1', 'n2', 'n3'].map((id) => ({ id, grpc: `${id}:9001` })));
    for (const id of ['n2', 'n3']) this.env.network.dialled(`${id}:9001`).open();
    this.reads.follow([{ id: GROUP, members: ['n2', 'n3'] }]);
  }

  /** Submits a read, and returns whether it was sent to a member, and its replies. */
  ask(changes: Partial<Request> = {}): { readonly isAsked: boolean; readonly replies: unknown[] } {
    const replies: unknown[] = [];
    const isAsked = this.reads.trySend(GROUP, {
      definition: command('GET'),
      bucket: bucketOf(0),
      args: [bytes('k')],
      completion: { complete: (reply) => void replies.push(plain(reply)) },
      consistency: { maxStalenessMs: 500 },
      ordered: false,
      session: undefined,
      ...changes,
    });
    return { isAsked, replies };
  }

  /** Returns the requests sent to members since the last call. */
  requests(): ReadRequest[] {
    this.hub.flush();
    const requests: ReadRequest[] = [];
    for (const link of this.env.network.dials)
      for (const frame of link.sent.splice(0)) {
        const reader = new ByteReader(frame);
        decodeFrameHeader(reader);
        decodeMessages(reader, (kind, _group, body) => {
          if (kind !== MESSAGE.replicaReads) return;
          const fields = new ByteReader(body);
          const maxStalenessMs = fields.f64();
          requests.push({ to: link.remoteAddress.slice(0, 2), maxStalenessMs, number: fields.varint() });
        });
      }
    return requests.sort((one, other) => one.number - other.number);
  }

  answer(number: number, reply: Reply, status = 0): void {
    const writer = new ByteWriter(64);
    writer.u32(Number.parseInt(this.hub.boot.slice(0, 8), 16));
    writer.varint(number);
    writer.u8(status);
    if (status === 0) writeReply(writer, reply);
    this.reads.handleReply(writer.take());
  }
}

test('stale reads go round-robin to the members, each with its staleness bound', () => {
  const fixture = new Fixture();
  const asked = [fixture.ask(), fixture.ask({ consistency: 'stale' }), fixture.ask()];
  expect(fixture.requests()).toEqual([
    { to: 'n2', maxStalenessMs: 500, number: 1 },
    { to: 'n3', maxStalenessMs: Number.POSITIVE_INFINITY, number: 2 },
    { to: 'n2', maxStalenessMs: 500, number: 3 },
  ]);
  for (const number of [3, 1, 2]) fixture.answer(number, bytes(`v${number}`));
  expect(asked.map(({ replies }) => replies)).toEqual([['v1'], ['v2'], ['v3']]);
  expect([fixture.toLeader, fixture.reads.isIdle]).toEqual([[], true]);
});

test('consistent or ordered reads, writes, and reads that refresh idle time are not sent to replicas', () => {
  const fixture = new Fixture();
  const retention: RetentionPolicy = { maxIdleMs: 1000, maxMemoryBytes: 0, eviction: 'lru' };
  for (const changes of [
    { consistency: 'linearizable' },
    { consistency: 'follower' },
    { ordered: true },
    { definition: command('SET') },
    { bucket: { ...bucketOf(0), retention } },
  ] satisfies Partial<Request>[])
    expect([changes, fixture.ask(changes).isAsked]).toEqual([changes, false]);
});

test('a stale read fails over to the next member on a rejection or reset, and then to the leader', () => {
  const fixture = new Fixture();
  const asked = Array.from({ length: 4 }, () => fixture.ask());
  const askedNext = (): string[] => fixture.requests().map(({ to, number }) => `${to} ${number}`);
  expect(askedNext()).toEqual(['n2 1', 'n3 2', 'n2 3', 'n3 4']);
  fixture.answer(1, null, NOT_LEADER);
  expect(askedNext()).toEqual(['n3 5']);
  // Requests in flight to members that stay are not repeated.
  fixture.reads.follow([{ id: GROUP, members: ['n2', 'n3'] }]);
  expect(askedNext()).toEqual([]);
  fixture.reads.setReachable('n3', false);
  expect(askedNext()).toEqual(['n2 6', 'n2 7']);
  // Both members were asked for the first one.
  expect(fixture.toLeader).toHaveLength(1);
  fixture.env.clock.advance(2000);
  fixture.reads.tick(fixture.env.clock.nowMs);
  expect(fixture.toLeader).toHaveLength(4);
  expect(fixture.toLeader.every(({ consistency }) => consistency === 'linearizable')).toBe(true);
  // The leader answers now.
  for (let number = 1; number <= 7; number++) fixture.answer(number, bytes('late'));
  expect(asked.flatMap(({ replies }) => replies)).toEqual([]);
  for (let count = 0; count < 3; count++) fixture.ask();
  expect(askedNext()).toEqual(['n2 8', 'n2 9', 'n2 10']);
  fixture.reads.stop();
  expect([fixture.toLeader.length, fixture.reads.isIdle]).toEqual([7, true]);
});

test('a stale read is not retried while its large reply is in transfer', () => {
  const fixture = new Fixture();
  const { replies } = fixture.ask({ consistency: 'stale' });
  const notice = new ByteWriter(64);
  notice.u32(Number.parseInt(fixture.hub.boot.slice(0, 8), 16));
  notice.varint(1);
  notice.u8(9);
  notice.varint(60_000 * LIMITS.slowestBytesPerMs);
  fixture.reads.handleReply(notice.take());
  fixture.env.clock.advance(60_000);
  fixture.reads.tick(fixture.env.clock.nowMs);
  expect([replies, fixture.toLeader]).toEqual([[], []]);
  fixture.answer(1, bytes('value'));
  expect(replies).toEqual(['value']);
});

test('a stale read leaves a member that is removed, and avoids one until it is reachable again', () => {
  const fixture = new Fixture();
  fixture.reads.setReachable('n2', false);
  fixture.ask();
  fixture.reads.setReachable('n2', true);
  fixture.reads.follow([{ id: GROUP, members: ['n2'] }]);
  expect(fixture.requests().map(({ to }) => to)).toEqual(['n3', 'n2']);
});

test.each<[string, (fixture: Fixture) => unknown]>([
  ['this node has a replica', (fixture) => (fixture.replica = {} as DataReplica)],
  ['no member is connected', ({ hub }) => vi.spyOn(hub, 'connected').mockReturnValue(false)],
  ['the link is full', ({ hub }) => vi.spyOn(hub, 'endMessage').mockReturnValue(false)],
  ['the group is unknown', ({ reads }) => reads.follow([])],
])('a stale read is left to its route, once, if %s', (_, prepare) => {
  const fixture = new Fixture();
  prepare(fixture);
  expect([fixture.ask().isAsked, fixture.toLeader, fixture.reads.isIdle]).toEqual([false, [], true]);
});

test.each([
  ['GET', 500, ['within 500']],
  ['GET', Number.POSITIVE_INFINITY, ['stale']],
  ['DEL', Number.POSITIVE_INFINITY, []],
])('a member serves %s with a staleness bound of %d ms as %j', (name, maxStalenessMs, expected) => {
  const fixture = new Fixture();
  const served: string[] = [];
  const reads: Partial<DataReplica['reads']> = {
    readStale: () => served.push('stale'),
    readRecent: (_read: unknown, ageMs: number) => served.push(`within ${ageMs}`),
  };
  fixture.replica = { reads } as DataReplica;
  const writer = new ByteWriter(64);
  writer.f64(maxStalenessMs);
  const header = {
    sequence: 1,
    acknowledgedBelow: 1,
    clientBehindMs: 0,
    throughLog: false,
    session: undefined,
  };
  encodeForwardedRequest(writer, { ...header, bucketId: 0, definition: command(name), args: [bytes('k')] });
  fixture.reads.serve('n2', GROUP, writer.take());
  expect(served).toEqual(expected);
});
