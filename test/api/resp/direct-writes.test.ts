import { once } from 'node:events';
import { type AddressInfo, connect, createServer, Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import { expect, onTestFinished, test } from 'vitest';
import { createDirectWrite } from '../../../src/api/resp/direct-writes.js';
import { ReplyWriter } from '../../../src/api/resp/writer.js';

/** Returns both ends of a connection. The client does not read yet. */
async function connectPair(): Promise<{ client: Socket; accepted: Socket }> {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const client = connect((server.address() as AddressInfo).port, '127.0.0.1');
  const [accepted] = (await once(server, 'connection')) as [Socket];
  server.close();
  onTestFinished(() => {
    client.destroy();
    accepted.destroy();
  });
  return { client, accepted };
}

test('replies arrive whole and in order when the buffer of the kernel runs full', async () => {
  const { client, accepted } = await connectPair();
  const writer = new ReplyWriter();
  const writeDirectly = createDirectWrite(accepted);
  const expected: string[] = [];
  const reply = (): void => {
    const value = String(expected.length).padStart(10_007, '.');
    expected.push(`$${value.length}\r\n${value}\r\n`);
    writer.write(Buffer.from(value), 2);
    writer.sendTo(accepted, writeDirectly);
  };
  reply();
  // The first reply has bypassed the socket, which counts only its own writes.
  expect(accepted.bytesWritten).toBe(0);
  while (accepted.writableLength === 0 && expected.length < 10_000) reply();
  expect(accepted.writableLength).toBeGreaterThan(0);
  const received: Buffer[] = [];
  client.on('data', (chunk: Buffer) => {
    // These replies meet a kernel that has room again while the socket may still hold earlier bytes.
    if (received.push(chunk) < 20 && accepted.writable) reply();
    else accepted.end();
  });
  await once(client, 'end');
  expect(Buffer.concat(received).equals(Buffer.from(expected.join('')))).toBe(true);
});

test.each(['end', 'destroy'] as const)('nothing is written to the descriptor after %s()', async (close) => {
  const { accepted } = await connectPair();
  const writeDirectly = createDirectWrite(accepted)!;
  expect(writeDirectly(Buffer.from('open'), 0, 4)).toBe(4);
  accepted[close]();
  // A new connection may get the same descriptor.
  await connectPair();
  expect(writeDirectly(Buffer.from('late'), 0, 4)).toBe(0);
});

test('an encrypted socket, or one without a connection, is never bypassed', async () => {
  const { accepted } = await connectPair();
  const encrypted = new TLSSocket(accepted, { isServer: true });
  expect(createDirectWrite(encrypted)).toBeUndefined();
  encrypted.destroy();
  expect(createDirectWrite(new Socket())).toBeUndefined();
});
