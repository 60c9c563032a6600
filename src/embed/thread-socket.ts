/** A connection between two threads, with the members of a socket that the Redis server and its client use. */
import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import type { MessagePort } from 'node:worker_threads';

/** The receiver acknowledges each chunk, so that a slow reader holds the writer back as TCP would. */
const ACKNOWLEDGED = 0;
const LOOPBACK = '127.0.0.1';

export function toThreadSocket(port: MessagePort): Socket {
  let onAcknowledged = (): void => {};
  let owesAcknowledgement = false;
  const stream = new Duplex({
    read: () => {
      if (owesAcknowledgement) port.postMessage(ACKNOWLEDGED);
      owesAcknowledgement = false;
    },
    writev: (chunks, done) => {
      onAcknowledged = done;
      // The bytes are copied, because a view would be sent with the whole pool behind it.
      const bytes = new Uint8Array(Buffer.concat(chunks.map(({ chunk }) => chunk as Buffer)));
      port.postMessage(bytes, [bytes.buffer]);
    },
    final: (done) => {
      port.close();
      done();
    },
    destroy: (error, done) => {
      port.close();
      done(error);
    },
  });
  port.on('message', (message: Uint8Array | typeof ACKNOWLEDGED) => {
    if (message === ACKNOWLEDGED) onAcknowledged();
    else if (stream.push(message)) port.postMessage(ACKNOWLEDGED);
    else owesAcknowledgement = true;
  });
  port.on('close', () => stream.destroy());
  Object.assign(stream, {
    remoteAddress: LOOPBACK,
    remotePort: 0,
    localAddress: LOOPBACK,
    localPort: 0,
    ref: () => port.ref(),
    unref: () => port.unref(),
  });
  return stream as Socket;
}
