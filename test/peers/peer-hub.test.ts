import { describe, expect, test } from 'vitest';
import { ByteReader, ByteWriter } from '../../src/base/encoding/bytes.js';
import { LIMITS } from '../../src/base/limits.js';
import { hash32 } from '../../src/base/slots.js';
import {
  beginMessage,
  decodeFrameHeader,
  decodeMessages,
  encodeFrameHeader,
  endMessage,
  type FrameHeader,
  MESSAGE,
  type MessageKind,
} from '../../src/peers/frame.js';
import { decodeHello, encodeHello, type Hello } from '../../src/peers/hello.js';
import { PeerHub } from '../../src/peers/peer-hub.js';
import { helloOf } from '../support/fakes/hub.js';
import { type ManualEnv, type ManualLink, manualEnv } from '../support/fakes/manual-env.js';

const CLUSTER = 'cluster-1';
const TAG = hash32(Buffer.from(CLUSTER));
const BOOT = 'aaaaaaaaaaaaaaaa';
const SECOND_BOOT = 'bbbbbbbbbbbbbbbb';

function hello(id: string, changes: Partial<Hello> = {}): Hello {
  return helloOf(id, { join: ['n1:9001', 'n2:9001'], settings: 'replicas 3', ...changes });
}

/** The hub of node n1 among n1, n2 and n3, with the events that it has reported. */
class Fixture {
  readonly env: ManualEnv = manualEnv();
  readonly told: string[] = [];
  readonly messages: { from: string; kind: number; group: number; body: string }[] = [];
  readonly hellos: Hello[] = [];
  welcome = true;
  map = '';
  readonly known = new Set(['n1/n1-incarnation', 'n2/n2-incarnation', 'n3/n3-incarnation']);
  readonly hub: PeerHub;

  constructor() {
    this.hub = new PeerHub(this.env, 'n1', 'n1-incarnation', {
      hello: (_peer, wantsAnswer) => hello('n1', { wantsAnswer, map: this.map }),
      helloMap: () => this.map,
      onHello: (hello) => {
        this.hellos.push(hello);
        return this.welcome;
      },
      knows: (node, incarnation) => this.known.has(`${node}/${incarnation}`),
      onMessage: (from, kind, group, body) =>
        this.messages.push({ from, kind, group, body: body.toString('latin1') }),
      onNewerEpoch: (from, epoch) => this.told.push(`newer ${from} ${epoch}`),
      onPeerUp: (node) => this.told.push(`up ${node}`),
      onPeerDead: (node) => this.told.push(`dead ${node}`),
      onPeerUnreached: (node, problem) => this.told.push(`unreached ${node}: ${problem}`),
      onPeerMoved: (node, address, before) => this.told.push(`moved ${node} from ${before} to ${address}`),
      onRivalRefused: (node, address) => this.told.push(`refused ${node} at ${address}`),
      onRefused: (by, reason) => this.told.push(`refused by ${by}: ${reason}`),
      onImpostor: (node) => this.told.push(`impostor ${node}`),
      onOtherVersion: (_address, version) => this.told.push(`version ${version}`),
    });
  }

  static async serving(): Promise<Fixture> {
    const fixture = new Fixture();
    await fixture.hub.listen('n1:9001');
    fixture.hub.setCluster(CLUSTER, 5);
    fixture.hub.setPeers(['n1', 'n2', 'n3'].map((id) => ({ id, grpc: `${id}:9001` })));
    return fixture;
  }

  get deaths(): string[] {
    return this.told.filter((text) => text.startsWith('dead'));
  }

  link(id: string): ManualLink {
    return this.env.network.dialled(`${id}:9001`);
  }
}

function frame(
  changes: Partial<FrameHeader>,
  messages: readonly { kind: MessageKind; group?: number; body?: Buffer }[],
): Buffer {
  const writer = new ByteWriter(64);
  encodeFrameHeader(writer, {
    clusterTag: TAG,
    from: 'n2',
    boot: BOOT,
    incarnation: `${changes.from ?? 'n2'}-incarnation`,
    epoch: 5,
    ...changes,
  });
  for (const { kind, group = 0, body = Buffer.alloc(0) } of messages) {
    const position = beginMessage(writer, kind, group);
    writer.raw(body);
    endMessage(writer, position);
  }
  return writer.take();
}

function kindsIn(bytes: Buffer): number[] {
  const kinds: number[] = [];
  const reader = new ByteReader(bytes);
  decodeFrameHeader(reader);
  decodeMessages(reader, (kind) => kinds.push(kind));
  return kinds;
}

function hellosIn(frames: readonly Buffer[]): Hello[] {
  const hellos: Hello[] = [];
  for (const bytes of frames) {
    const reader = new ByteReader(bytes);
    decodeFrameHeader(reader);
    decodeMessages(reader, (kind, _group, body) => {
      const hello = kind === MESSAGE.hello ? decodeHello(body) : undefined;
      if (hello !== undefined) hellos.push(hello);
    });
  }
  return hellos;
}

const RAFT = { kind: MESSAGE.raft, group: 2, body: Buffer.from('vote') };

describe('the checks of incoming frames', () => {
  test('messages of a known node come through, with sender, kind and group', async () => {
    const { env, messages } = await Fixture.serving();
    env.network.connect().deliver(frame({}, [RAFT]));
    expect(messages).toEqual([{ from: 'n2', kind: MESSAGE.raft, group: 2, body: 'vote' }]);
  });

  test.each([
    ['another cluster', { clusterTag: (TAG ^ 1) >>> 0 }],
    ['no cluster yet', { clusterTag: 0 }],
    ['a node that the map does not have', { from: 'n9' }],
    ['a known node on a data directory that is not the one in the map', { incarnation: 'fresh' }],
  ])('messages of %s are refused and counted', async (_who, changes) => {
    const fixture = await Fixture.serving();
    fixture.env.network.connect().deliver(frame(changes, [RAFT, { kind: MESSAGE.chunk }]));
    expect(fixture.messages).toEqual([]);
    expect(fixture.hub.framesRefused).toBe(2);
    expect(fixture.hub.getBootId('n2')).toBe('');
  });

  test('before the cluster has formed, no message is accepted, even with an empty cluster tag', async () => {
    const fixture = new Fixture();
    await fixture.hub.listen('n1:9001');
    fixture.env.network.connect().deliver(frame({ clusterTag: 0 }, [RAFT]));
    expect(fixture.messages).toEqual([]);
  });

  test('hellos of non-members are delivered', async () => {
    const fixture = await Fixture.serving();
    const body = encodeHello(hello('n9'));
    fixture.env.network
      .connect()
      .deliver(frame({ clusterTag: 0, from: 'n9' }, [{ kind: MESSAGE.hello, body }]));
    expect(fixture.hellos.map(({ node }) => node.id)).toEqual(['n9']);
  });

  test('a link that answers as another node than the one dialled is closed', async () => {
    const fixture = await Fixture.serving();
    const link = fixture.link('n3');
    link.open();
    link.deliver(frame({ from: 'n2' }, [RAFT]));
    expect(link.closed).toBe(true);
    expect(fixture.messages).toEqual([]);
  });

  test('a certificate for one node does not speak for another', async () => {
    const fixture = await Fixture.serving();
    const link = fixture.env.network.connect();
    link.names = ['n3'];
    link.deliver(frame({}, [RAFT]));
    link.deliver(frame({}, [{ kind: MESSAGE.hello, body: encodeHello(hello('n2')) }]));
    expect([link.closed, fixture.messages, fixture.hellos]).toEqual([true, [], []]);
    expect(fixture.told).toContain('impostor n2');
    const own = fixture.env.network.connect();
    own.names = ['n2'];
    own.deliver(frame({}, [RAFT]));
    expect(fixture.messages).toHaveLength(1);
  });

  test('a link that carries a malformed frame is closed, and nothing else', async () => {
    const fixture = await Fixture.serving();
    const bad = fixture.env.network.connect();
    const good = fixture.env.network.connect();
    bad.deliver(Buffer.from('GET / HTTP/1.1\r\n'));
    expect([bad.closed, good.closed]).toEqual([true, false]);
    good.deliver(frame({}, [RAFT]));
    expect(fixture.messages).toHaveLength(1);
    expect(fixture.hub.framesRefused).toBe(1);
    expect(fixture.told).toEqual([]);
  });

  test('a frame of another version closes the link, and is reported', async () => {
    const fixture = await Fixture.serving();
    const link = fixture.env.network.connect();
    const bytes = frame({}, [RAFT]);
    bytes[0] = 1;
    link.deliver(bytes);
    expect([link.closed, fixture.messages, fixture.told]).toEqual([true, [], ['version 1']]);
  });

  test('a link with a malformed hello, or from a foreign node, is closed', async () => {
    const fixture = await Fixture.serving();
    const nonsense = fixture.env.network.connect();
    nonsense.deliver(frame({}, [{ kind: MESSAGE.hello, body: Buffer.from('{"node":7}') }]));
    expect(nonsense.closed).toBe(true);
    fixture.welcome = false;
    const stranger = fixture.env.network.connect();
    stranger.deliver(frame({}, [{ kind: MESSAGE.hello, body: encodeHello(hello('n9')) }]));
    expect(stranger.closed).toBe(true);
  });

  test('a boot id that is not a valid session id closes the link', async () => {
    const fixture = await Fixture.serving();
    const link = fixture.env.network.connect();
    link.deliver(frame({ boot: 'AAAAAAAAAAAAAAAA' }, [RAFT]));
    expect(link.closed).toBe(true);
    expect([fixture.messages, fixture.hub.getBootId('n2')]).toEqual([[], '']);
  });

  test('a message in chunks is handed on once it is whole, on one link', async () => {
    const sender = await Fixture.serving();
    const receiver = await Fixture.serving();
    const out = sender.link('n2');
    out.open();
    out.sent.length = 0;
    const body = Buffer.alloc(LIMITS.maxFrameBytes + 10, 'x');
    sender.hub.sendMessage('n2', MESSAGE.raft, 4, body);
    sender.hub.flush();
    const into = receiver.env.network.connect();
    const elsewhere = receiver.env.network.connect();
    const renamed = out.sent.map((bytes) => {
      const reader = new ByteReader(bytes);
      decodeFrameHeader(reader);
      return Buffer.concat([frame({}, []), bytes.subarray(reader.position)]);
    });
    expect(renamed).toHaveLength(2);
    into.deliver(renamed[0]!);
    elsewhere.deliver(renamed[1]!);
    expect(receiver.messages).toEqual([]);
    into.deliver(renamed[1]!);
    expect(receiver.messages).toEqual([
      { from: 'n2', kind: MESSAGE.raft, group: 4, body: body.toString('latin1') },
    ]);
  });

  test('a newer map epoch of a known node is reported, and an older one is not', async () => {
    const fixture = await Fixture.serving();
    const link = fixture.env.network.connect();
    link.deliver(frame({ epoch: 4 }, []));
    link.deliver(frame({ epoch: 7 }, [RAFT]));
    link.deliver(frame({ epoch: 6, incarnation: 'fresh' }, []));
    expect(fixture.told).toEqual(['newer n2 7']);
    expect(fixture.hub.getEpoch('n2')).toBe(7);
  });
});

describe('introductions', () => {
  test('a dialled peer is greeted as soon as its link opens', async () => {
    const fixture = await Fixture.serving();
    const link = fixture.link('n2');
    expect(link.sent).toEqual([]);
    link.open();
    expect(hellosIn(link.sent)).toEqual([hello('n1', { wantsAnswer: false, to: 'n2' })]);
    expect(fixture.told).toEqual(['up n2']);
    expect(fixture.hub.connected('n2')).toBe(true);
    expect(fixture.hub.connected('n3')).toBe(false);
  });

  test('unknown addresses are greeted with a hello that wants an answer, which goes back on the same link', async () => {
    const asker = new Fixture();
    asker.hub.introduce(['n2:9001', 'n2:9001']);
    expect(asker.env.network.dialsTo('n2:9001')).toBe(1);
    const out = asker.link('n2');
    out.open();
    expect(hellosIn(out.sent)).toEqual([hello('n1', { wantsAnswer: true })]);

    const answerer = await Fixture.serving();
    const into = answerer.env.network.connect();
    into.deliver(out.sent[0]!);
    const answers = hellosIn(into.sent);
    expect(answers).toEqual([hello('n1', { wantsAnswer: false, to: 'n1' })]);
    out.deliver(frame({ clusterTag: 0 }, [{ kind: MESSAGE.hello, body: encodeHello(answers[0]!) }]));
    expect(asker.hellos).toEqual(answers);
  });

  test('bring a map only to a node that has another one, or none', async () => {
    const [sender, receiver] = [new Fixture(), new Fixture()];
    await receiver.hub.listen('n1:9001');
    /** Exchanges hellos until both sides are done; returns the number of hellos, and how many of them carried a map. */
    const introduce = (sendersMap: string, receiversMap: string): [hellos: number, maps: number] => {
      [sender.map, receiver.map] = [sendersMap, receiversMap];
      for (const { hellos } of [sender, receiver]) hellos.length = 0;
      sender.hub.introduce([]);
      sender.hub.introduce(['n2:9001']);
      const [out, into] = [sender.link('n2'), receiver.env.network.connect()];
      out.open();
      const said: Hello[] = [];
      for (let sent = 0, heard = 0; sent < out.sent.length || heard < into.sent.length;) {
        const [from, to, at] = sent < out.sent.length ? [out, into, sent++] : [into, out, heard++];
        said.push(...hellosIn([from.sent[at]!]));
        to.deliver(from.sent[at]!);
      }
      expect([receiver.hellos.at(-1)?.map, sender.hellos.at(-1)?.map]).toEqual([sendersMap, receiversMap]);
      return [said.length, said.filter(({ map }) => map !== '').length];
    };
    expect(introduce('a map', 'a map')).toEqual([2, 0]);
    expect(introduce('a map', 'another')).toEqual([3, 2]);
    expect(introduce('a map', '')).toEqual([3, 1]);
    expect(introduce('', 'a map')).toEqual([4, 1]);
  });

  test('are made again on a new link until the node is a peer', () => {
    const fixture = new Fixture();
    fixture.hub.introduce(['n2:9001']);
    fixture.link('n2').open();
    fixture.env.clock.advance(1000);
    expect(fixture.env.network.dialsTo('n2:9001')).toBe(2);
    fixture.link('n2').end('refused');
    fixture.env.clock.advance(1000);
    expect(fixture.env.network.dialsTo('n2:9001')).toBe(3);
    const last = fixture.link('n2');
    fixture.hub.setPeers([]);
    expect(last.closed).toBe(true);
    fixture.env.clock.advance(60_000);
    expect(fixture.env.network.dialsTo('n2:9001')).toBe(3);
  });
});

test('answers to hellos show that a peer is alive, not that its messages arrive', async () => {
  const { env, hub } = await Fixture.serving();
  const itsLink = env.network.connect();
  itsLink.deliver(frame({}, [RAFT]));
  env.clock.advance(700);
  hub.greet('n2');
  const answer = { kind: MESSAGE.hello, body: encodeHello(hello('n2')) };
  env.network.dialled('n2:9001').deliver(frame({}, [answer]));
  expect([hub.silentMs('n2'), hub.undeliveredMs('n2')]).toEqual([0, 700]);
  itsLink.deliver(frame({}, [RAFT]));
  expect(hub.undeliveredMs('n2')).toBe(0);
});

describe('dialling', () => {
  test('is tried again with growing pauses, up to a bound', async () => {
    const fixture = await Fixture.serving();
    const pauses: number[] = [];
    fixture.link('n3').end('refused');
    fixture.env.clock.advance(10_000_000);
    for (let i = 0; i < 12; i++) {
      const before = fixture.env.clock.nowMs;
      fixture.link('n2').end('unreachable');
      const waiting = fixture.env.clock.waitingMs;
      pauses.push(waiting[0]!);
      fixture.env.clock.advance(waiting[0]!);
      expect(fixture.env.clock.nowMs - before).toBe(waiting[0]!);
    }
    expect(pauses[0]!).toBeLessThan(40);
    expect(Math.max(...pauses)).toBeLessThanOrEqual(1500);
    expect(Math.min(...pauses.slice(-4))).toBeGreaterThanOrEqual(500);
    expect(fixture.env.network.dialsTo('n2:9001')).toBe(13);
  });

  test('does not wait for its pause once the peer has been heard', async () => {
    const fixture = await Fixture.serving();
    for (let i = 0; i < 8; i++) {
      fixture.link('n2').end('unreachable');
      fixture.env.clock.advance(fixture.env.clock.waitingMs[0]!);
    }
    fixture.link('n2').end('unreachable');
    const dials = fixture.env.network.dialsTo('n2:9001');
    fixture.env.network.connect().deliver(frame({}, []));
    expect(fixture.env.network.dialsTo('n2:9001')).toBe(dials + 1);
    fixture.env.clock.advance(60_000);
    expect(fixture.env.network.dialsTo('n2:9001')).toBe(dials + 1);
  });

  test('slows down against a peer that takes each link and ends it at once', async () => {
    const fixture = await Fixture.serving();
    const { clock, network } = fixture.env;
    fixture.link('n3').open();
    const endMs = clock.nowMs + 20_000;
    while (clock.nowMs < endMs) {
      const link = fixture.link('n2');
      link.open();
      link.end('closed');
      clock.advance(fixture.link('n2') === link ? clock.waitingMs[0]! : 1);
    }
    expect(network.dialsTo('n2:9001')).toBeLessThan(60);
  });

  test('is repeated at once when a long-lived link breaks', async () => {
    const fixture = await Fixture.serving();
    fixture.link('n2').open();
    fixture.env.clock.advance(60_000);
    fixture.link('n2').end('reset');
    expect(fixture.env.network.dialsTo('n2:9001')).toBe(2);
    expect(fixture.hub.connected('n2')).toBe(false);
    expect(fixture.hub.sendMessage('n2', MESSAGE.raft, 1, Buffer.from('x'))).toBe(false);
  });

  test('ends for a node that is no longer a peer, and restarts for one that has moved', async () => {
    const fixture = await Fixture.serving();
    const old = fixture.link('n2');
    old.open();
    fixture.hub.setPeers([{ id: 'n2', grpc: 'elsewhere:9001' }]);
    expect(old.closed).toBe(true);
    expect(fixture.env.network.dialsTo('elsewhere:9001')).toBe(1);
    expect(fixture.hub.peerIds()).toEqual(['n2']);
    fixture.link('n3').end('refused');
    fixture.env.clock.advance(60_000);
    expect(fixture.env.network.dialsTo('n3:9001')).toBe(1);
  });

  test('ends when the hub is closed, and nothing is taken any more', async () => {
    const fixture = await Fixture.serving();
    const link = fixture.env.network.connect();
    fixture.link('n2').open();
    await fixture.hub.close();
    expect(fixture.env.network.listening).toBe(false);
    expect([link.closed, fixture.link('n2').closed]).toEqual([true, true]);
    link.deliver(frame({}, [RAFT]));
    expect(fixture.messages).toEqual([]);
    fixture.env.clock.advance(60_000);
    expect(fixture.env.network.dials).toHaveLength(2);
  });
});

describe('a peer is called dead', () => {
  async function connected(): Promise<Fixture> {
    const fixture = await Fixture.serving();
    fixture.link('n2').open();
    fixture.env.clock.advance(60_000);
    fixture.told.length = 0;
    return fixture;
  }

  test('when an open link broke and the next dial is refused', async () => {
    const fixture = await connected();
    fixture.link('n2').end('reset');
    expect(fixture.told).toEqual([]);
    fixture.link('n2').end('refused');
    expect(fixture.told).toEqual(['dead n2']);
  });

  test('once, however often further dials are refused', async () => {
    const fixture = await connected();
    fixture.link('n2').end('closed');
    for (let i = 0; i < 5; i++) {
      fixture.link('n2').end('refused');
      fixture.env.clock.advance(2000);
    }
    expect(fixture.deaths).toEqual(['dead n2']);
  });

  test('also when frames that it had sent before its death are read after its link broke', async () => {
    const fixture = await connected();
    const incoming = fixture.env.network.connect();
    fixture.link('n2').end('reset');
    incoming.deliver(frame({}, [RAFT]));
    fixture.link('n2').end('refused');
    expect(fixture.told).toEqual(['dead n2']);
  });

  test('when it comes back under a new boot number', async () => {
    const fixture = await connected();
    const link = fixture.env.network.connect();
    link.deliver(frame({}, []));
    expect(fixture.told).toEqual([]);
    expect(fixture.hub.getBootId('n2')).toBe(BOOT);
    link.end('reset');
    fixture.env.network.connect().deliver(frame({ boot: SECOND_BOOT }, []));
    expect(fixture.told).toEqual(['dead n2']);
  });

  test('but not when it was never reached', async () => {
    const fixture = await Fixture.serving();
    for (let i = 0; i < 5; i++) {
      fixture.link('n2').end('refused');
      fixture.env.clock.advance(2000);
    }
    expect(fixture.deaths).toEqual([]);
  });

  test('nor when its link broke and it can be dialled, or cannot be reached at all', async () => {
    const fixture = await connected();
    fixture.link('n2').end('reset');
    fixture.link('n2').end('unreachable');
    fixture.env.clock.advance(2000);
    fixture.link('n2').open();
    expect(fixture.told).toEqual(['up n2']);
  });

  test('nor when it is slow, however full its link is', async () => {
    const fixture = await connected();
    fixture.link('n2').room = 0;
    for (let i = 0; i < 50; i++) {
      fixture.hub.sendMessage('n2', MESSAGE.raft, 1, Buffer.alloc(100));
      fixture.hub.flush();
      fixture.env.clock.advance(1000);
    }
    expect(fixture.told).toEqual([]);
    expect(fixture.hub.queuedBytes('n2')).toBeGreaterThan(0);
  });
});

describe('a second process with the id and the data of a peer', () => {
  const claim = (address: string): { kind: MessageKind; body: Buffer } => ({
    kind: MESSAGE.hello,
    body: encodeHello(hello('n2', { node: { ...hello('n2').node, grpc: address } })),
  });

  /** n2 runs and is connected both ways; then another process says that it is n2. */
  async function contested(): Promise<{ fixture: Fixture; first: ManualLink; second: ManualLink }> {
    const fixture = await Fixture.serving();
    fixture.link('n2').open();
    fixture.link('n3').open();
    const first = fixture.env.network.connect();
    first.deliver(frame({}, []));
    fixture.env.clock.advance(60_000);
    first.deliver(frame({}, []));
    fixture.told.length = 0;
    const second = fixture.env.network.connect();
    second.deliver(frame({ boot: SECOND_BOOT }, [claim('copy:9001')]));
    second.deliver(frame({ boot: SECOND_BOOT }, [RAFT]));
    expect([fixture.messages, fixture.told, fixture.hub.getBootId('n2')]).toEqual([[], [], BOOT]);
    return { fixture, first, second };
  }

  test('is refused with the reason while the first one answers, which notices nothing', async () => {
    const { fixture, first, second } = await contested();
    const request = fixture.link('n2');
    request.open();
    expect(hellosIn(request.sent)[0]?.wantsAnswer).toBe(true);
    request.deliver(frame({}, [claim('n2:9001')]));
    expect(request.closed).toBe(true);
    expect(second.closed).toBe(true);
    expect(hellosIn(second.sent)[0]?.refusal).toContain('n2:9001');
    expect(fixture.told).toEqual(['refused n2 at copy:9001']);
    first.deliver(frame({}, [RAFT]));
    expect(fixture.messages).toHaveLength(1);
    expect([fixture.hub.connected('n2'), first.closed]).toEqual([true, false]);
    expect(fixture.env.network.dialsTo('copy:9001')).toBe(0);
  });

  test('is refused as well when the first one speaks, but cannot be dialled', async () => {
    const { fixture, first, second } = await contested();
    fixture.link('n2').end('unreachable');
    fixture.env.clock.advance(1500);
    first.deliver(frame({}, []));
    fixture.env.clock.advance(1500);
    expect([second.closed, fixture.hub.getBootId('n2')]).toEqual([true, BOOT]);
  });

  test.each([
    ['the links of the first one end', (_: Fixture, first: ManualLink) => first.end('reset')],
    [
      'its address does not respond, and it stays silent',
      (fixture: Fixture) => {
        fixture.link('n2').end('refused');
        fixture.env.clock.advance(2000);
      },
    ],
    ['no answer comes', (fixture: Fixture) => fixture.env.clock.advance(10_000)],
    [
      'another node has its address now',
      (fixture: Fixture) => {
        fixture.link('n2').deliver(frame({ from: 'n3' }, []));
        fixture.env.clock.advance(2000);
      },
    ],
  ])('takes over when %s, and is dialled where it says that it is', async (_when, happen) => {
    const { fixture, first, second } = await contested();
    happen(fixture, first);
    expect(fixture.told).toEqual(['dead n2', 'moved n2 from n2:9001 to copy:9001']);
    expect(fixture.env.network.dialsTo('copy:9001')).toBe(1);
    second.deliver(frame({ boot: SECOND_BOOT }, [RAFT]));
    expect(fixture.messages).toHaveLength(1);
  });

  test('takes over when it is the one that answers at the address', async () => {
    const { fixture } = await contested();
    fixture.link('n2').deliver(frame({ boot: SECOND_BOOT }, []));
    expect(fixture.hub.getBootId('n2')).toBe(SECOND_BOOT);
  });

  test('hears from the peers why it is refused', async () => {
    const fixture = await Fixture.serving();
    fixture.link('n2').open();
    const body = encodeHello(hello('n2', { to: 'n1', refusal: 'it runs already' }));
    fixture.link('n2').deliver(frame({}, [{ kind: MESSAGE.hello, body }]));
    expect(fixture.told).toEqual(['up n2', 'refused by n2: it runs already']);
  });

  test('of this very node is not listened to', async () => {
    const fixture = await Fixture.serving();
    fixture.env.network.connect().deliver(frame({ from: 'n1', boot: SECOND_BOOT }, [RAFT]));
    expect(fixture.messages).toEqual([]);
  });
});

describe('a peer that has moved', () => {
  const movedTo = (address: string): { kind: MessageKind; body: Buffer } => ({
    kind: MESSAGE.hello,
    body: encodeHello(hello('n2', { node: { ...hello('n2').node, grpc: address }, to: 'n1' })),
  });

  test('is reached where it says that it listens, before the map knows', async () => {
    const fixture = await Fixture.serving();
    fixture.link('n2').end('refused');
    fixture.env.network.connect().deliver(frame({}, [movedTo('new:9001')]));
    fixture.env.network.dialled('new:9001').open();
    expect(fixture.told).toEqual(['moved n2 from n2:9001 to new:9001', 'up n2']);
    const dials = fixture.env.network.dials.length;
    fixture.hub.setPeers(['n2', 'n3'].map((id) => ({ id, grpc: id === 'n2' ? 'new:9001' : 'n3:9001' })));
    expect([fixture.env.network.dials.length, fixture.hub.connected('n2')]).toEqual([dials, true]);
  });

  test.each([
    ['in order', [0, 1]],
    ['out of order', [1, 0]],
  ])(
    'twice before its first link ends is dialled at its last address, with hellos %s',
    async (_how, order) => {
      const { env, hub } = await Fixture.serving();
      const first = env.network.connect();
      first.deliver(frame({}, [RAFT]));
      const second = { boot: SECOND_BOOT, address: 'second:9001', link: env.network.connect() };
      const third = { boot: 'cccccccccccccccc', address: 'third:9001', link: env.network.connect() };
      second.link.deliver(frame({ boot: second.boot }, [RAFT]));
      for (const index of order) {
        const { boot, address, link } = [second, third][index]!;
        link.deliver(frame({ boot }, [movedTo(address)]));
      }
      first.end('reset');
      second.link.end('reset');
      third.link.deliver(frame({ boot: third.boot }, [RAFT]));
      expect([hub.getBootId('n2'), env.network.dialsTo('third:9001')]).toEqual([third.boot, 1]);
    },
  );

  test('is not dialled at a malformed address', async () => {
    const fixture = await Fixture.serving();
    fixture.link('n2').end('refused');
    const dials = fixture.env.network.dials.length;
    fixture.env.network.connect().deliver(frame({}, [movedTo('nowhere')]));
    expect(fixture.env.network.dials.slice(dials).map(({ remoteAddress }) => remoteAddress)).not.toContain(
      'nowhere',
    );
  });

  test('is looked for at the addresses of the configuration until all peers are reached', async () => {
    const fixture = await Fixture.serving();
    const peers = ['n2', 'n3'].map((id) => ({ id, grpc: `${id}:9001` }));
    fixture.hub.setPeers(peers, ['n3:9001', 'new:9001']);
    expect(fixture.env.network.dialsTo('new:9001')).toBe(0);
    fixture.link('n3').open();
    fixture.link('n2').end('refused');
    const search = fixture.env.network.dialled('new:9001');
    search.open();
    search.deliver(frame({}, [movedTo('unknown:9001')]));
    expect(fixture.told.at(-1)).toBe('moved n2 from n2:9001 to new:9001');
    fixture.env.network.dialled('new:9001').open();
    expect(fixture.hub.connected('n2')).toBe(true);
    expect(search.closed).toBe(true);
    const dials = fixture.env.network.dials.length;
    fixture.env.clock.advance(60_000);
    expect(fixture.env.network.dials.length).toBe(dials);
  });

  test('is reported with the addresses of the configuration that lead nowhere', async () => {
    const fixture = await Fixture.serving();
    fixture.hub.setPeers([{ id: 'n2', grpc: 'n2:9001' }], ['missing:9001']);
    fixture.link('n2').end('refused');
    fixture.env.network.dialled('missing:9001').end('unresolved');
    expect(fixture.hub.getProblem('n2')).toBe(
      'n2:9001: nothing listens there; missing:9001 (cluster.join): the host name cannot be resolved',
    );
  });

  test('is found when another node answers at its address, and the other node as well', async () => {
    const fixture = await Fixture.serving();
    fixture.link('n2').end('refused');
    fixture.link('n3').open();
    fixture.link('n3').deliver(frame({ from: 'n2' }, [movedTo('n3:9001')]));
    expect(fixture.told).toContain('moved n2 from n2:9001 to n3:9001');
  });

  test.each([
    [
      'a node of the same name in another cluster',
      () => frame({ clusterTag: (TAG ^ 1) >>> 0 }, [movedTo('n2:9001')]),
    ],
    ['a server that is not a node', () => Buffer.from('HTTP/1.1 400 Bad Request')],
  ])('is searched for elsewhere when %s answers at its address', async (_who, answer) => {
    const fixture = await Fixture.serving();
    const peers = ['n2', 'n3'].map((id) => ({ id, grpc: `${id}:9001` }));
    fixture.hub.setPeers(peers, ['new:9001']);
    fixture.link('n2').open();
    fixture.link('n2').deliver(answer());
    expect([fixture.link('n2').closed, fixture.hub.connected('n2')]).toEqual([true, false]);
    fixture.link('new').open();
    fixture.link('new').deliver(frame({}, [movedTo('new:9001')]));
    fixture.link('new').open();
    expect(fixture.hub.connected('n2')).toBe(true);
  });

  test('a hello for another node ends the link, after an answer that says who is here', async () => {
    const fixture = await Fixture.serving();
    const link = fixture.env.network.connect();
    const body = encodeHello(hello('n2', { to: 'n3' }));
    link.deliver(frame({}, [{ kind: MESSAGE.hello, body }, RAFT]));
    expect([link.closed, fixture.messages, hellosIn(link.sent)[0]?.node.id]).toEqual([true, [], 'n1']);
  });

  test('is reported once when it is not reached, with what became of each address', async () => {
    const fixture = await Fixture.serving();
    fixture.link('n3').open();
    for (let i = 0; i < 20; i++) {
      fixture.link('n2').end(i === 0 ? 'refused' : 'unresolved');
      fixture.env.clock.advance(1500);
    }
    expect(fixture.told).toEqual(['up n3', 'unreached n2: n2:9001: the host name cannot be resolved']);
    expect(fixture.hub.getProblem('n2')).toContain('cannot be resolved');
    fixture.link('n2').open();
    expect(fixture.hub.getProblem('n2')).toBeUndefined();
  });
});

describe('what is sent', () => {
  test('goes out with the flush, to each peer in one frame under the current epoch', async () => {
    const { hub, env } = await Fixture.serving();
    const link = env.network.dialled('n2:9001');
    link.open();
    link.sent.length = 0;
    hub.setCluster(CLUSTER, 9);
    hub.sendMessage('n2', MESSAGE.raft, 1, Buffer.from('a'));
    hub.sendMessage('n2', MESSAGE.leaders, 0, Buffer.from('b'));
    expect(hub.sendMessage('n3', MESSAGE.raft, 1, Buffer.from('c'))).toBe(false);
    hub.flush();
    expect(link.sent).toHaveLength(1);
    expect(kindsIn(link.sent[0]!)).toEqual([MESSAGE.raft, MESSAGE.leaders]);
    expect(decodeFrameHeader(new ByteReader(link.sent[0]!))).toEqual({
      clusterTag: TAG,
      from: 'n1',
      boot: hub.boot,
      incarnation: 'n1-incarnation',
      epoch: 9,
    });
    expect(hub.statistics().framesSent).toBe(2);
  });
});

describe('a hello', () => {
  test('round-trips, and is rejected if it is truncated or lacks a field', () => {
    const said = hello('n1', { map: '{"a":1}', wantsAnswer: true });
    expect(decodeHello(encodeHello(said))).toEqual(said);
    const whole = encodeHello(said);
    for (let length = 0; length < whole.length; length++)
      expect(decodeHello(whole.subarray(0, length))).toBeUndefined();
    for (const field of Object.keys(said)) {
      const without = Object.fromEntries(Object.entries(said).filter(([name]) => name !== field));
      expect(decodeHello(Buffer.from(JSON.stringify(without)))).toBeUndefined();
    }
  });
});
