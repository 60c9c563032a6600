import { describe, expect, test } from 'vitest';
import { ByteWriter, DecodeError } from '../../../src/base/encoding/bytes.js';
import { LIMITS } from '../../../src/base/limits.js';
import type { Reply } from '../../../src/keyspace/reply.js';
import { MESSAGE } from '../../../src/peers/frame.js';
import { RemoteQueries } from '../../../src/replication/quorum/remote-queries.js';
import { manualEnv } from '../../support/fakes/manual-env.js';
import { bytes, command, plain, type Word } from '../../support/nodes/test-machine.js';

const TIMEOUT_MS = 2000;

interface Sent {
  readonly to: string;
  readonly kind: number;
  readonly group: number;
  readonly body: Buffer;
}

/** One node's remote queries. Its messages stay here until a test delivers them. */
class Asker {
  readonly env = manualEnv('queries');
  readonly sent: Sent[] = [];
  readonly served: unknown[] = [];
  unconnected = new Set<string>();
  queuedBytes = 0;
  readonly #writer = new ByteWriter();
  #open: Omit<Sent, 'body'> = { to: '', kind: 0, group: 0 };
  readonly queries = new RemoteQueries({
    env: this.env,
    timeoutMs: TIMEOUT_MS,
    scheduleFlush: () => {},
    peers: {
      beginMessage: (to, kind, group) => {
        if (this.unconnected.has(to)) return undefined;
        this.#writer.reset();
        this.#open = { to, kind, group };
        return this.#writer;
      },
      endMessage: () => {
        this.sent.push({ ...this.#open, body: Buffer.from(this.#writer.view()) });
        return true;
      },
      queuedBytes: () => this.queuedBytes,
      sendLarge: (to, kind, group, parts) => {
        this.sent.push({ to, kind, group, body: Buffer.concat(parts) });
        return true;
      },
    },
    serve: (group, { bucketId, definition, args }) => {
      this.served.push([group, bucketId, definition.name, args.map(String)]);
      return 12;
    },
  });

  ask(to: string, words: readonly Word[]): unknown[] {
    const answers: unknown[] = [];
    this.queries.send(to, 3, {
      bucketId: 7,
      definition: command(String(words[0])),
      args: words.slice(1).map(bytes),
      slotsDigest: undefined,
      onReply: (reply: Reply | undefined) => answers.push(reply === undefined ? 'none' : plain(reply)),
    });
    return answers;
  }
}

describe('a query to a peer', () => {
  test('is executed there, and completes once with the reply of that peer', () => {
    const [asker, peer] = [new Asker(), new Asker()];
    const answers = asker.ask('n2', ['KEYS', 'a*']);
    const [request] = asker.sent;
    expect(request).toMatchObject({ to: 'n2', kind: MESSAGE.query, group: 3 });
    peer.queries.receive('n1', 3, request!.body);
    expect(peer.served).toEqual([[3, 7, 'keys', ['a*']]]);
    const [answer] = peer.sent;
    expect(answer).toMatchObject({ to: 'n1', kind: MESSAGE.queryReply });
    asker.queries.receiveReply('n3', answer!.body);
    expect(answers).toEqual([]);
    asker.queries.receiveReply('n2', answer!.body);
    asker.queries.receiveReply('n2', answer!.body);
    expect(answers).toEqual([12]);
  });

  test('fails once after its timeout', () => {
    const asker = new Asker();
    const answers = asker.ask('n2', ['DBSIZE']);
    asker.queries.tick(asker.env.clock.nowMs + TIMEOUT_MS - 1);
    expect(answers).toEqual([]);
    asker.queries.tick(asker.env.clock.nowMs + TIMEOUT_MS);
    asker.queries.tick(asker.env.clock.nowMs + 2 * TIMEOUT_MS);
    expect(answers).toEqual(['none']);
  });

  test('fails when the link to that peer is reset, and other queries do not', () => {
    const asker = new Asker();
    const answers = [asker.ask('n2', ['DBSIZE']), asker.ask('n3', ['DBSIZE']), asker.ask('n2', ['DBSIZE'])];
    asker.queries.peerReset('n2');
    expect(answers).toEqual([['none'], [], ['none']]);
  });

  test('fails immediately without a connection to the peer', () => {
    const asker = new Asker();
    asker.unconnected.add('n2');
    expect(asker.ask('n2', ['DBSIZE'])).toEqual(['none']);
  });

  test('may send another query from its failure callback', () => {
    const asker = new Asker();
    const second: unknown[][] = [];
    asker.queries.send('n2', 3, {
      bucketId: 7,
      definition: command('DBSIZE'),
      args: [],
      slotsDigest: undefined,
      onReply: () => second.push(asker.ask('n3', ['DBSIZE'])),
    });
    asker.queries.peerReset('n2');
    expect(second).toEqual([[]]);
    asker.queries.stop();
    expect(second).toEqual([[expect.stringMatching(/stopping/)]]);
  });

  test('is rejected with OVERLOADED at the in-flight limit', () => {
    const asker = new Asker();
    for (let i = 0; i < LIMITS.maxInflightRequestsPerGroup; i++) asker.ask('n2', ['DBSIZE']);
    expect(asker.ask('n2', ['DBSIZE'])).toEqual([expect.stringMatching(/^-OVERLOADED/)]);
  });
});

describe('a query from a peer', () => {
  function request(words: readonly Word[], changes: { commandId?: number } = {}): Buffer {
    const writer = new ByteWriter();
    writer.varint(5);
    writer.varint(7);
    writer.varint(changes.commandId ?? command(String(words[0])).id);
    writer.varint(words.length - 1);
    for (const word of words.slice(1)) writer.bytes(bytes(word));
    return Buffer.from(writer.take());
  }

  test('gets an error reply if its command is a write or unknown', () => {
    for (const body of [request(['SET', 'a', 'x']), request(['DBSIZE'], { commandId: 60_000 })]) {
      const [peer, asker] = [new Asker(), new Asker()];
      peer.queries.receive('n1', 3, body);
      expect(peer.served).toEqual([]);
      expect(peer.sent).toHaveLength(1);
      // With an id that was never used: no request waits for it.
      asker.queries.receiveReply('n2', peer.sent[0]!.body);
    }
  });

  test('is rejected while the reply queue to that peer is full', () => {
    const peer = new Asker();
    peer.queuedBytes = LIMITS.maxPeerResponseBytes + 1;
    peer.queries.receive('n1', 3, request(['DBSIZE']));
    expect(peer.served).toEqual([]);
    expect(peer.sent[0]!.body.toString('latin1')).toContain('too many answers');
  });

  test('throws DecodeError if it is truncated or has trailing bytes', () => {
    const whole = request(['KEYS', 'a*']);
    for (let length = 0; length < whole.length; length++)
      expect(() => new Asker().queries.receive('n1', 3, whole.subarray(0, length))).toThrow(DecodeError);
    expect(() => new Asker().queries.receive('n1', 3, Buffer.concat([whole, bytes('x')]))).toThrow(
      DecodeError,
    );
  });
});
