import { describe, expect, test } from 'vitest';
import { ByteReader, ByteWriter, DecodeError } from '../../../src/base/encoding/bytes.js';
import { SILENT_LOGGER } from '../../../src/base/logger.js';
import { decodeFrameHeader, decodeMessages, MESSAGE } from '../../../src/peers/frame.js';
import { Leaders } from '../../../src/replication/log/leadership/leaders.js';
import { NO_TIME } from '../../support/fakes/cluster-time.js';
import { quietHub } from '../../support/fakes/hub.js';
import { type ManualEnv, manualEnv } from '../../support/fakes/manual-env.js';

class Fixture {
  readonly env: ManualEnv = manualEnv('leaders');
  readonly told: string[] = [];
  readonly unreachable = new Set<string>();
  readonly hub = quietHub(this.env);
  readonly leaders = new Leaders({
    self: 'self',
    clock: this.env.clock,
    logger: SILENT_LOGGER,
    peers: this.hub,
    time: NO_TIME,
    membership: { isReachableOrBusy: (node) => !this.unreachable.has(node) },
  });

  constructor() {
    this.leaders.onChange((logNumber, leader, term) =>
      this.told.push(`${logNumber} ${leader ?? '-'} ${term}`),
    );
    this.hub.setPeers(['n2', 'n3'].map((id) => ({ id, grpc: `${id}:9001` })));
    this.env.network.dialled('n2:9001').open();
    this.announcements();
  }

  /** This node belongs to the group of this log, or leads it. */
  join(logNumber: number, term = 0, leading = false): void {
    this.leaders.replicas.set(logNumber, {
      logNumber,
      isMember: true,
      members: ['self'],
      leader: undefined,
      leading,
      term,
    });
  }

  /** Returns the bodies of the announcements sent since the last call. */
  announcements(): Buffer[] {
    this.hub.flush();
    const bodies: Buffer[] = [];
    for (const link of this.env.network.dials)
      for (const frame of link.sent.splice(0)) {
        const reader = new ByteReader(frame);
        decodeFrameHeader(reader);
        decodeMessages(reader, (kind, _group, body) => {
          if (kind === MESSAGE.leaders) bodies.push(body);
        });
      }
    return bodies;
  }
}

const LED = [
  { logNumber: 2, term: 7 },
  { logNumber: 300, term: 400 },
];

function announcementOf(led: typeof LED): Buffer {
  const sender = new Fixture();
  for (const { logNumber, term } of led) sender.join(logNumber, term, true);
  sender.leaders.tick(sender.env.clock.nowMs);
  const [body] = sender.announcements();
  return body!;
}

describe('the known leader of a group', () => {
  test('is reported to listeners, and never replaced by one of an older term', () => {
    const { leaders, told } = new Fixture();
    leaders.note(1, 'n1', 3);
    leaders.note(1, 'n2', 2);
    leaders.note(1, undefined, 3);
    leaders.note(1, undefined, 4);
    leaders.note(1, 'n3', 4);
    expect(told).toEqual(['1 n1 3', '1 - 4', '1 n3 4']);
    expect([leaders.of(1), leaders.of(2)]).toEqual(['n3', undefined]);
  });

  test('is unknown after it is lost, and listeners are told only when there is one again', () => {
    const { leaders, told } = new Fixture();
    leaders.note(1, 'n1', 3);
    leaders.note(1, undefined, 3);
    expect(leaders.of(1)).toBe(undefined);
    leaders.note(1, 'n1', 3);
    expect(leaders.of(1)).toBe('n1');
    expect(told).toEqual(['1 n1 3', '1 n1 3']);
  });

  test('is unknown to non-members while it is unreachable', () => {
    const fixture = new Fixture();
    const { leaders, unreachable } = fixture;
    fixture.join(2);
    for (const log of [1, 2]) leaders.note(log, 'n2', 3);
    leaders.note(3, 'n3', 3);
    unreachable.add('n2');
    expect([leaders.of(1), leaders.of(2), leaders.of(3)]).toEqual([undefined, 'n2', 'n3']);
    unreachable.clear();
    expect(leaders.of(1)).toBe('n2');
  });

  test('is accepted with a lower term if no other leader is known', () => {
    const { leaders, told, unreachable } = new Fixture();
    leaders.receive('n3', announcementOf([{ logNumber: 1, term: 4 }]));
    leaders.receive('n2', announcementOf([{ logNumber: 1, term: 2 }]));
    expect(leaders.of(1)).toBe('n3');
    // All members have restarted, and count terms from the beginning.
    unreachable.add('n3');
    leaders.receive('n2', announcementOf([{ logNumber: 1, term: 2 }]));
    expect(leaders.of(1)).toBe('n2');
    expect(told).toEqual(['1 n3 4', '1 n2 2']);
    leaders.receive('n2', announcementOf([{ logNumber: 1, term: 1 }]));
    leaders.receive('n4', announcementOf([{ logNumber: 1, term: 2 }]));
    expect(leaders.of(1)).toBe('n4');
  });

  test('is taken from the local replica of a member, overriding announcements', () => {
    const fixture = new Fixture();
    const { leaders } = fixture;
    leaders.receive('n3', announcementOf([{ logNumber: 1, term: 4 }]));
    leaders.note(1, 'n2', 1);
    expect(leaders.of(1)).toBe('n3');
    fixture.join(1);
    leaders.note(1, 'n2', 1);
    expect(leaders.of(1)).toBe('n2');
  });

  test('is forgotten when its announcement no longer lists the group', () => {
    const fixture = new Fixture();
    const { leaders } = fixture;
    fixture.join(6);
    for (const log of [2, 5, 6]) leaders.note(log, 'n2', 7);
    leaders.note(8, 'n3', 7);
    leaders.receive('n2', announcementOf(LED));
    expect([2, 5, 6, 8].map((log) => leaders.of(log))).toEqual(['n2', undefined, 'n2', 'n3']);
    leaders.note(2, 'n3', 8);
    leaders.receive('n2', announcementOf([]));
    expect(leaders.of(2)).toBe('n3');
    leaders.receive('n3', announcementOf([]));
    expect([2, 8].map((log) => leaders.of(log))).toEqual([undefined, undefined]);
  });

  test('is announced to every connected peer once a second', () => {
    const fixture = new Fixture();
    const { nowMs } = fixture.env.clock;
    const tick = (afterMs: number): void => fixture.leaders.tick(nowMs + afterMs);
    tick(0);
    expect(fixture.announcements()).toHaveLength(1);
    tick(999);
    expect(fixture.announcements()).toEqual([]);
    tick(1000);
    expect(fixture.announcements()).toHaveLength(1);
    fixture.leaders.announceSoon();
    tick(1001);
    expect(fixture.announcements()).toHaveLength(1);
  });

  test('is taken from announcements only for groups of which this node is not a member', () => {
    const body = announcementOf(LED);
    const receiver = new Fixture();
    receiver.join(2);
    receiver.leaders.receive('n2', body);
    expect(receiver.told).toEqual(['300 n2 400']);
    for (let length = 0; length < body.length; length++)
      expect(() => receiver.leaders.receive('n2', body.subarray(0, length))).toThrow(DecodeError);
  });

  test('is taken from an announcement by a departing member that has no leader', () => {
    const { leaders } = new Fixture();
    const departing = { isMember: true, members: ['n2', 'n3'], leading: false, term: 8 };
    leaders.replicas.set(2, { ...departing, logNumber: 2, leader: undefined });
    leaders.replicas.set(300, { ...departing, logNumber: 300, leader: 'n3' });
    leaders.note(2, undefined, 8);
    leaders.note(300, 'n3', 8);
    leaders.receive('n2', announcementOf(LED));
    expect([leaders.of(2), leaders.of(300)]).toEqual(['n2', 'n3']);
  });

  test('is not read from an announcement whose count exceeds its bytes', () => {
    const writer = new ByteWriter(8);
    writer.varint(2 ** 50);
    expect(() => new Fixture().leaders.receive('n2', writer.take())).toThrow(DecodeError);
  });
});

test('a node announces at once that it has won an election, and names only the logs that it leads', () => {
  const fixture = new Fixture();
  const { leaders, env } = fixture;
  leaders.tick(env.clock.nowMs);
  fixture.announcements();
  leaders.prependListener(() => fixture.told.push('first'));
  fixture.join(1, 4, true);
  fixture.join(2, 4, false);
  for (let repeat = 0; repeat < 2; repeat++) leaders.note(1, 'self', 4);
  leaders.tick(env.clock.nowMs);
  expect([fixture.announcements().length, leaders.elections, fixture.told.slice(0, 2)]).toEqual([
    1,
    1,
    ['first', '1 self 4'],
  ]);
  expect(leaders.listLed()).toEqual([{ logNumber: 1, term: 4 }]);
  leaders.replicas.delete(1);
  expect(leaders.of(1)).toBeUndefined();
});

test('announcements name no leader where claims arrive by gossip', () => {
  const { leaders } = new Fixture();
  leaders.isGossiped = true;
  leaders.receive('n2', announcementOf(LED));
  expect(leaders.of(2)).toBeUndefined();
});
