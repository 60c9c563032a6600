/** The hub of n1, which keeps a link to n2 alone and has one to n3 when it is used. */
import { beforeEach, expect, test } from 'vitest';
import { ByteReader, ByteWriter } from '../../src/base/encoding/bytes.js';
import { hash32 } from '../../src/base/slots.js';
import {
  beginMessage,
  decodeFrameHeader,
  decodeMessages,
  encodeFrameHeader,
  endMessage,
  MESSAGE,
  type MessageKind,
} from '../../src/peers/frame.js';
import { PeerHub } from '../../src/peers/peer-hub.js';
import { handlersOf } from '../support/fakes/hub.js';
import { type ManualEnv, type ManualLink, manualEnv } from '../support/fakes/manual-env.js';

const UNUSED_FOR_MS = 30_000;
const WORDS = Buffer.from('words');

let env: ManualEnv;
let hub: PeerHub;
let told: string[];
/** How long others have missed n3. */
let missingMs: number;

beforeEach(async () => {
  env = manualEnv();
  told = [];
  missingMs = 0;
  hub = new PeerHub(
    env,
    'n1',
    'n1-incarnation',
    handlersOf('n1', {
      onPeerUp: (node) => told.push(`up ${node}`),
      onPeerDown: (node) => told.push(`down ${node}`),
      onPeerDead: (node) => told.push(`dead ${node}`),
      onDetour: (node) => told.push(`detour ${node}`),
      missingMs: (node) => (node === 'n3' ? missingMs : 0),
    }),
  );
  await hub.listen('n1:9001');
  hub.setCluster('cluster', 1);
  hub.keepLinksTo(['n2']);
  hub.setPeers(['n1', 'n2', 'n3'].map((id) => ({ id, grpc: `${id}:9001` })));
});

const dialsToN3 = (): number => env.network.dialsTo('n3:9001');
const linkToN3 = (): ManualLink => env.network.dialled('n3:9001');

function say(kind: MessageKind = MESSAGE.quorum): boolean {
  const isSent = hub.sendMessage('n3', kind, 0, WORDS);
  hub.flush();
  return isSent;
}

function heard({ sent }: ManualLink): string[] {
  return sent.flatMap((frame) => {
    const reader = new ByteReader(frame);
    decodeFrameHeader(reader);
    const bodies: string[] = [];
    decodeMessages(reader, (kind, _group, body) => {
      if (kind === MESSAGE.quorum) bodies.push(body.toString('latin1'));
    });
    return bodies;
  });
}

/** Advances the clock and ticks the hub, as a node does. */
function pass(ms: number): void {
  for (let leftMs = ms; leftMs > 0; leftMs -= 500) {
    env.clock.advance(500);
    hub.tick(env.clock.nowMs);
  }
}

function hearFromN3(kind: MessageKind): void {
  const writer = new ByteWriter();
  const clusterTag = hash32(Buffer.from('cluster'));
  const boot = 'aaaaaaaaaaaaaaaa';
  encodeFrameHeader(writer, { clusterTag, from: 'n3', boot, incarnation: 'n3-incarnation', epoch: 1 });
  endMessage(writer, beginMessage(writer, kind, 0));
  env.network.connect().deliver(writer.take());
}

test('a peer with which no link is kept counts as reachable, and gets a link with the first message, which waits for it', () => {
  expect([dialsToN3(), hub.linkedIds(), hub.connected('n3')]).toEqual([0, ['n2'], true]);
  expect([say(), say(), dialsToN3()]).toEqual([true, true, 1]);
  expect(hub.linkedIds()).toEqual(['n2', 'n3']);
  linkToN3().open();
  expect(heard(linkToN3())).toEqual(['words', 'words']);
  expect(say()).toBe(true);
  expect(heard(linkToN3())).toHaveLength(3);
  expect(told).toEqual([]);
});

test('an unused link closes despite gossip on it, and its peer is not suspected for that', () => {
  say();
  linkToN3().open();
  for (let count = 0; count < 4; count++) {
    pass(UNUSED_FOR_MS / 2);
    say();
  }
  expect(linkToN3().closed).toBe(false);
  for (let count = 0; count < 4; count++) {
    pass(UNUSED_FOR_MS / 4);
    if (!linkToN3().closed) say(MESSAGE.leaders);
  }
  expect([linkToN3().closed, env.network.dialled('n2:9001').closed]).toEqual([true, false]);
  linkToN3().end('closed');
  pass(5000);
  expect([dialsToN3(), hub.connected('n3'), hub.silentMs('n3'), told]).toEqual([1, true, 0, []]);
  say();
  expect(dialsToN3()).toBe(2);
});

test('a node that receives a message opens a link of its own, but not for gossip', () => {
  hearFromN3(MESSAGE.leaders);
  expect(dialsToN3()).toBe(0);
  hearFromN3(MESSAGE.quorum);
  expect(dialsToN3()).toBe(1);
});

test('when the link does not open, what waits for it is lost, and the sender hears of that', () => {
  say();
  linkToN3().end('refused');
  expect([told, hub.connected('n3')]).toEqual([['down n3'], false]);
  env.clock.advance(100);
  expect(dialsToN3()).toBe(2);
  linkToN3().open();
  expect([told, heard(linkToN3())]).toEqual([['down n3', 'up n3'], []]);
  expect(say()).toBe(true);
});

test('a peer that other nodes miss is dialled, but no message is queued for it', () => {
  missingMs = 7000;
  expect([hub.connected('n3'), hub.silentMs('n3'), say(), dialsToN3()]).toEqual([false, 7000, false, 1]);
  linkToN3().open();
  expect([told, hub.connected('n3')]).toEqual([['up n3'], true]);
});

test('a peer to which a link is kept from now on is dialled at once', () => {
  hub.keepLinksTo(['n2', 'n3']);
  linkToN3().open();
  expect([dialsToN3(), told]).toEqual([1, ['up n3']]);
  hub.keepLinksTo(['n2']);
  pass(UNUSED_FOR_MS);
  expect(linkToN3().closed).toBe(true);
});
