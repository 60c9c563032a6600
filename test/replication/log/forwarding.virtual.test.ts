import { readFileSync } from 'node:fs';
import * as fc from 'fast-check';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { changeLimits } from '../../../sim/limits.js';
import { ByteReader, ByteWriter, DecodeError } from '../../../src/base/encoding/bytes.js';
import { LIMITS } from '../../../src/base/limits.js';
import type { CommandDefinition } from '../../../src/commands/definition.js';
import { ErrorReply, type Reply } from '../../../src/keyspace/reply.js';
import { decodeFrameHeader, decodeMessages, encodeFrameHeader, MESSAGE } from '../../../src/peers/frame.js';
import { ChunkAssembler } from '../../../src/peers/outbox.js';
import type { PeerHub } from '../../../src/peers/peer-hub.js';
import { ForwardGate } from '../../../src/replication/log/routing/forward-gate.js';
import {
  decodeForwardedReply,
  encodeForwardedRequest,
  type ForwardedRequest,
  RemoteRequest,
  type RemoteRequestHost,
} from '../../../src/replication/log/routing/forwarding.js';
import { PeerRoutes, routeSession } from '../../../src/replication/log/routing/route-session.js';
import { quietHub } from '../../support/fakes/hub.js';
import { manualEnv } from '../../support/fakes/manual-env.js';
import { command, plain } from '../../support/nodes/test-machine.js';

const BOOT = '0123456789abcdef';

/** The hub of n1, which has heard n2's process of a given boot number. */
class Fixture {
  readonly env = manualEnv('forwarding');
  readonly hub = quietHub(this.env);

  constructor() {
    void this.hub.listen('n1:9001');
    this.hub.setCluster('test', 1);
    this.hub.setPeers([{ id: 'n2', grpc: 'n2:9001' }]);
    this.env.network.dialled('n2:9001').open();
    this.replies();
    this.hear(BOOT);
  }

  hear(boot: string): void {
    this.hub.sendMessage('n2', MESSAGE.mapRequest, 0, Buffer.alloc(0));
    this.hub.flush();
    const own = this.env.network.dialled('n2:9001').sent.pop()!;
    const { clusterTag } = decodeFrameHeader(new ByteReader(own));
    const writer = new ByteWriter(64);
    encodeFrameHeader(writer, { clusterTag, from: 'n2', boot, incarnation: 'i', epoch: 1 });
    this.env.network.connect().deliver(writer.take());
  }

  /** Bodies of the replies sent to n2. */
  replies(): Buffer[] {
    this.hub.flush();
    const bodies: Buffer[] = [];
    const assembler = new ChunkAssembler();
    for (const frame of this.env.network.dialled('n2:9001').sent.splice(0)) {
      const reader = new ByteReader(frame);
      decodeFrameHeader(reader);
      decodeMessages(reader, (kind, _group, body) => {
        const whole = kind === MESSAGE.chunk ? assembler.add(body) : { kind, body };
        if (whole?.kind === MESSAGE.forwardReplies) bodies.push(whole.body);
      });
    }
    return bodies;
  }
}

function shared(peers: PeerHub): RemoteRequestHost {
  return {
    peers,
    replyKind: MESSAGE.forwardReplies,
    gate: new ForwardGate(),
    routes: new PeerRoutes(),
  };
}

function encode(request: ForwardedRequest): Buffer {
  const writer = new ByteWriter(64);
  encodeForwardedRequest(writer, request);
  return writer.take();
}

const REQUEST: ForwardedRequest = {
  sequence: 300,
  acknowledgedBelow: 290,
  clientBehindMs: 0,
  throughLog: true,
  session: undefined,
  bucketId: 2,
  definition: command('SET'),
  args: [Buffer.from('key'), Buffer.from('value')],
};

const anyRequest: fc.Arbitrary<ForwardedRequest> = fc.record({
  sequence: fc.nat(),
  acknowledgedBelow: fc.nat(),
  clientBehindMs: fc.integer(),
  throughLog: fc.boolean(),
  followedTerm: fc.option(fc.nat(), { nil: undefined }),
  session: fc.option(
    fc.record({
      session: fc.stringMatching(/^[0-9a-f]{16}$/),
      sequence: fc.nat(),
      acknowledgedBelow: fc.nat(),
    }),
    { nil: undefined },
  ),
  bucketId: fc.nat(1000),
  definition: fc.constantFrom(command('SET'), command('GET'), command('MGET')),
  args: fc.array(
    fc.uint8Array({ maxLength: 40 }).map((bytes) => Buffer.from(bytes)),
    { maxLength: 5 },
  ),
});

test('a process uses a different session for each group', () => {
  const sessions = new Set<string>();
  for (let group = 0; group <= 0xffff; group += 5) sessions.add(routeSession('ffffffffffff0f0f', group));
  expect(sessions.size).toBe(Math.floor(0xffff / 5) + 1);
  for (const session of sessions) expect(session).toMatch(/^[0-9a-f]{16}$/);
});

describe('a forwarded request', () => {
  test('gets a short reply despite a full send queue, while a long reply to a read is rejected', () => {
    onTestFinished(changeLimits({ maxPeerResponseBytes: 100 }));
    const fixture = new Fixture();
    const statusOf = (definition: CommandDefinition, reply: Reply): number => {
      fixture.hub.sendLarge('n2', MESSAGE.raft, 1, [Buffer.alloc(1000)]);
      const request = { ...REQUEST, definition };
      new RemoteRequest(shared(fixture.hub), 'n2', 1, encode(request)).respond(reply);
      const reader = new ByteReader(fixture.replies()[0]!);
      reader.u32();
      reader.varint();
      return reader.u8();
    };
    const long = Buffer.alloc(LIMITS.maxShortResponseBytes + 1);
    expect(statusOf(command('GET'), Buffer.from('short'))).toBe(0);
    expect(statusOf(command('GET'), long)).toBe(4);
    expect(statusOf(command('SET'), long)).toBe(0);
  });

  test('is recognized as a duplicate while it is large and pending, until it is rejected', () => {
    const { hub } = new Fixture();
    const host = shared(hub);
    const arrive = (sequence: number, valueBytes: number): RemoteRequest => {
      const args = [Buffer.from('key'), Buffer.alloc(valueBytes)];
      return new RemoteRequest(host, 'n2', 1, encode({ ...REQUEST, sequence, args }));
    };
    const large = LIMITS.maxFrameBytes;
    const first = arrive(300, large);
    expect([first, arrive(301, large), arrive(300, large)].map(({ isRepeat }) => isRepeat)).toEqual([
      false,
      false,
      true,
    ]);
    first.refuse('leadership-lost');
    expect(arrive(300, large).isRepeat).toBe(false);
    // The session table deduplicates small requests, which take no space here.
    expect([arrive(302, 10), arrive(302, 10)].map(({ isRepeat }) => isRepeat)).toEqual([false, false]);
  });

  test('is recognized as a duplicate while it is a pending read, until it is answered', () => {
    const host = shared(new Fixture().hub);
    const read = encode({ ...REQUEST, definition: command('GET'), throughLog: false });
    const arrive = (): RemoteRequest => new RemoteRequest(host, 'n2', 1, read);
    const first = arrive();
    expect([first.isRepeat, arrive().isRepeat]).toEqual([false, true]);
    first.respond(null);
    expect(arrive().isRepeat).toBe(false);
  });

  test('round-trips with the session of the client or of the sending process', async () => {
    const { hub } = new Fixture();
    await fc.assert(
      fc.property(anyRequest, (request) => {
        const remote = new RemoteRequest(shared(hub), 'n2', 1, encode(request));
        // A write goes through the log, whatever the flag says.
        expect(remote.throughLog).toBe(request.throughLog || request.definition.isWrite);
        expect(remote.bucketId).toBe(request.bucketId);
        expect(remote.definition).toBe(request.definition);
        expect(remote.args).toEqual(request.args);
        expect(remote.clientBehindMs).toBe(request.clientBehindMs);
        expect(remote.followedTerm).toBe(request.followedTerm);
        expect(remote.requestId).toEqual(
          request.session ?? {
            // The process's own session for the target group.
            session: '0123456789abcdee',
            sequence: request.sequence,
            acknowledgedBelow: request.acknowledgedBelow,
          },
        );
      }),
      { seed: 1 },
    );
  });

  test('throws DecodeError if it is truncated, and nothing else if it is corrupted', async () => {
    const { hub } = new Fixture();
    await fc.assert(
      fc.property(anyRequest, fc.nat(), fc.integer({ min: 1, max: 255 }), (request, at, mask) => {
        const whole = encode(request);
        for (let length = 0; length < whole.length; length++)
          expect(() => new RemoteRequest(shared(hub), 'n2', 1, whole.subarray(0, length))).toThrow(
            DecodeError,
          );
        whole[at % whole.length]! ^= mask;
        try {
          const remote = new RemoteRequest(shared(hub), 'n2', 1, whole);
          // A request that would halt the leader's log must be rejected before it gets there.
          expect(remote.requestId.session).toMatch(/^[0-9a-f]{16}$/);
        } catch (error) {
          expect(error).toBeInstanceOf(DecodeError);
        }
      }),
      { seed: 2, numRuns: 300 },
    );
  });

  test.each([5, 300_000])('gets the log position with a reply of %i bytes', (sizeBytes) => {
    const fixture = new Fixture();
    const position = { logNumber: 1, term: 2, index: 3, offset: 4 };
    new RemoteRequest(shared(fixture.hub), 'n2', 1, encode(REQUEST)).respond(
      Buffer.alloc(sizeBytes),
      position,
    );
    const reply = fixture.replies().at(-1)!;
    expect(decodeForwardedReply(reply, BOOT)?.position).toEqual(position);
    expect(reply.toString('hex', 0, 16)).toContain('0a01020304');
  });

  test('and its replies match their golden bytes', () => {
    const golden = readFileSync(new URL('./golden/forwarding-1.hex', import.meta.url), 'utf8');
    const fixture = new Fixture();
    const session = { session: 'aaaaaaaaaaaaaaaa', sequence: 5, acknowledgedBelow: 4 };
    const lines = [encode(REQUEST), encode({ ...REQUEST, throughLog: false, session })];
    for (const [number, body] of lines.entries()) {
      const remote = new RemoteRequest(shared(fixture.hub), 'n2', 1, body);
      if (number === 0) remote.respond(Buffer.from('reply'));
      else remote.refuse('leadership-lost');
    }
    lines.push(...fixture.replies());
    expect(lines.map((line) => line.toString('hex'))).toEqual(
      golden
        .trim()
        .split('\n')
        .map((line) => line.replace(/\s+/g, '')),
    );
  });
});

describe('the receiver of forwarded requests', () => {
  function openHost() {
    const fixture = new Fixture();
    const host = shared(fixture.hub);
    const arrive = (sequence: number, changes: Partial<ForwardedRequest> = {}): RemoteRequest =>
      new RemoteRequest(host, 'n2', 1, encode({ ...REQUEST, sequence, acknowledgedBelow: 1, ...changes }));
    return { fixture, arrive };
  }

  test.each([
    ['not-leader', false],
    ['leadership-lost', false],
    ['behind', false],
    ['moved', true],
    ['missing', true],
    ['overloaded', true],
    ['no-room', true],
    ['no-replicas', true],
  ] as const)(
    'holds the successor of a write after %s; admits other requests: %s',
    (rejection, isAdmitted) => {
      const { fixture, arrive } = openHost();
      arrive(1).refuse(rejection);
      expect(decodeForwardedReply(fixture.replies()[0]!, BOOT)?.rejection).toBe(rejection);
      expect(arrive(2, { predecessor: 1 })).toMatchObject({ isAdmitted, isEarly: true });
    },
  );

  test('holds a request until its predecessor arrives, also after a late copy of another', () => {
    const { arrive } = openHost();
    expect(arrive(2, { predecessor: 1 }).isEarly).toBe(true);
    arrive(1);
    expect(arrive(3, { predecessor: 2 }).isEarly).toBe(false);
    expect(arrive(2, { predecessor: 1 }).isEarly).toBe(false);
  });

  test('neither holds nor rejects the copy of a large request in progress, and runs one after its reply', () => {
    onTestFinished(changeLimits({ maxFrameBytes: 1000 }));
    const { arrive } = openHost();
    const large = { args: [Buffer.alloc(1001)], predecessor: 1 };
    const [earlier, rejected, first] = [arrive(1), arrive(2), arrive(3, large)];
    earlier.refuse('moved');
    rejected.refuse('not-leader');
    expect(arrive(3, large)).toMatchObject({ isRepeat: true, isAdmitted: true, isEarly: false });
    first.respond(1);
    expect(arrive(3, large).isRepeat).toBe(false);
  });

  test('is not confused by the rejections of an earlier process', () => {
    const { fixture, arrive } = openHost();
    arrive(1).refuse('not-leader');
    vi.spyOn(fixture.hub, 'getBootId').mockReturnValue('ffffffffffffffff');
    arrive(5).refuse('not-leader');
    expect([arrive(4).isAdmitted, arrive(6).isAdmitted]).toEqual([true, false]);
    expect(arrive(7).requestId.session).toBe(routeSession('ffffffffffffffff', 1));
  });

  test('keeps the slots tag, and sends a write through the log without its flag', () => {
    const request = openHost().arrive(1, { slotsTag: 5, throughLog: false });
    expect(request).toMatchObject({ slotsTag: 5, throughLog: true });
  });

  test.each([
    ['SET', LIMITS.maxFrameBytes + 1, 0, [undefined]],
    ['GET', LIMITS.maxShortResponseBytes + 1, Number.POSITIVE_INFINITY, ['overloaded']],
  ])(
    'answers %s once if its reply has %i bytes, behind %d others',
    (name, sizeBytes, queuedBytes, expected) => {
      const { fixture, arrive } = openHost();
      vi.spyOn(fixture.hub, 'queuedBytes').mockReturnValue(queuedBytes);
      arrive(1, { definition: command(name) }).respond(Buffer.alloc(sizeBytes));
      const replies = fixture.replies().map((body) => decodeForwardedReply(body, BOOT)!);
      const final = replies.filter(({ backlogBytes }) => backlogBytes === undefined);
      expect(final.map(({ rejection }) => rejection)).toEqual(expected);
    },
  );

  test('remembers a rejection that cannot be sent for lack of a link', () => {
    const { fixture, arrive } = openHost();
    vi.spyOn(fixture.hub, 'beginMessage').mockReturnValue(undefined);
    arrive(1).reportBacklog(1);
    arrive(2).respond(1);
    arrive(3).refuse('behind');
    expect([fixture.replies(), arrive(4).isAdmitted]).toEqual([[], false]);
  });
});

describe('a forwarded reply', () => {
  function reply(act: (remote: RemoteRequest) => void): Buffer[] {
    const fixture = new Fixture();
    act(new RemoteRequest(shared(fixture.hub), 'n2', 1, encode(REQUEST)));
    return fixture.replies();
  }

  test('encodes a value once although the reply repeats it a thousand times', () => {
    const fixture = new Fixture();
    const value = Buffer.alloc(1_000_000, 'v');
    const request = encode({ ...REQUEST, definition: command('MGET'), throughLog: false });
    new RemoteRequest(shared(fixture.hub), 'n2', 1, request).respond(new Array<Reply>(1000).fill(value));
    expect(fixture.hub.queuedBytes('n2')).toBeLessThan(1_100_000);
    const [notice, body] = fixture.replies();
    // The requesting process does not retry while this many bytes are being transferred.
    expect(decodeForwardedReply(notice!, BOOT)).toMatchObject({ sequence: 300, backlogBytes: body!.length });
    expect(body!.length).toBeLessThan(1_100_000);
    const { reply: values } = decodeForwardedReply(body!, BOOT)!;
    expect(values).toHaveLength(1000);
    expect((values as readonly Buffer[]).every((one) => one.equals(value))).toBe(true);
  });

  test('is not deduplicated for a peer that does not support that', () => {
    const fixture = new Fixture();
    const value = Buffer.alloc(200_000, 'v');
    const request = encode(REQUEST);
    // Behind two sequences of two bytes each.
    request[4] = 1;
    new RemoteRequest(shared(fixture.hub), 'n2', 1, request).respond([value, value]);
    expect(fixture.replies()[1]!.length).toBeGreaterThan(400_000);
  });

  test('is ANSWER_TOO_LARGE above maxForwardedResponseBytes', () => {
    onTestFinished(changeLimits({ maxForwardedResponseBytes: 1_000_000 }));
    const [body] = reply((remote) =>
      remote.respond([Buffer.alloc(600_000, 'a'), Buffer.alloc(600_000, 'b'), Buffer.alloc(1)]),
    );
    const { reply: answer } = decodeForwardedReply(body!, BOOT)!;
    expect(answer).toBeInstanceOf(ErrorReply);
    expect((answer as ErrorReply).code).toBe('ANSWER_TOO_LARGE');
  });

  test('carries the sequence number of its request, with a result or a rejection', () => {
    const [answer] = reply((remote) => remote.respond([Buffer.from('a'), null]));
    const decoded = decodeForwardedReply(answer!, BOOT)!;
    expect([decoded.sequence, decoded.rejection, plain(decoded.reply)]).toEqual([
      300,
      undefined,
      ['a', null],
    ]);
    for (const rejection of ['not-leader', 'leadership-lost', 'behind', 'overloaded'] as const) {
      const [body] = reply((remote) => remote.refuse(rejection));
      expect(decodeForwardedReply(body!, BOOT)).toEqual({ sequence: 300, rejection, reply: null });
    }
  });

  test('is ignored by a later process of the same node', () => {
    const [body] = reply((remote) => remote.refuse('behind'));
    expect(decodeForwardedReply(body!, 'ffffffffffffffff')).toBeUndefined();
  });

  test('is not sent once the peer is known to have restarted', () => {
    const fixture = new Fixture();
    const remote = new RemoteRequest(shared(fixture.hub), 'n2', 1, encode(REQUEST));
    vi.spyOn(fixture.hub, 'getBootId').mockReturnValue('ffffffffffffffff');
    remote.respond(Buffer.from('x'));
    remote.respond(Buffer.alloc(LIMITS.maxFrameBytes + 1));
    remote.reportBacklog(1);
    remote.refuse('behind');
    expect(fixture.replies()).toEqual([]);
  });

  test('throws DecodeError if it is truncated or has an unknown status', () => {
    const [whole] = reply((remote) => remote.respond(Buffer.from('reply')));
    for (let length = 0; length < whole!.length; length++)
      expect(() => decodeForwardedReply(whole!.subarray(0, length), BOOT)).toThrow(DecodeError);
    const unknown = Buffer.from(whole!);
    unknown[6] = 10;
    expect(() => decodeForwardedReply(unknown, BOOT)).toThrow(DecodeError);
  });
});
