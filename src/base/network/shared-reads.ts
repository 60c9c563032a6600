/**
 * Reads many connections, of clients and between nodes, through one buffer.
 *
 * Node.js allocates 64 KiB for each read of a socket and cuts off the unused rest: with many clients and small requests this is a
 * tenth of a request's cost (docs/internals/decisions/platform/shared-read-buffer.md). A socket can read into a given buffer
 * (`onread`), but only when it is created with one, and a server creates its sockets itself. So an accepted connection is moved to
 * a new socket, with the `handle` option that Node.js uses for accepted connections too. That option is not documented: where it
 * does not work as expected the connection stays in its own socket, and is merely slower.
 *
 * An encrypted connection stays in its socket too: its data is decrypted into buffers that fit.
 *
 * Invariants:
 * - `onData` may keep its chunk: the shared buffer is copied before the next read;
 * - data that was read earlier and put back comes first;
 * - the accepted socket ends when the new one does, so that its server counts connections correctly.
 */
import {
  createConnection,
  type OnReadOpts,
  Socket,
  type SocketConstructorOpts,
  type TcpNetConnectOpts,
} from 'node:net';
import { type ConnectionOptions, connect, TLSSocket } from 'node:tls';
import { BufferViews } from '../encoding/buffer-views.js';

/** Size of one read in Node.js. */
const READ_BYTES = 64 * 1024;

interface HandleOptions extends Omit<SocketConstructorOpts, 'handle'> {
  readonly handle: object;
  readonly onread: OnReadOpts;
}

/** Returns the socket's native handle, if it supports reading into a given buffer. */
function getNativeHandle(socket: Socket): object | undefined {
  if (socket instanceof TLSSocket) return undefined;
  const handle: unknown = Reflect.get(socket, '_handle');
  if (typeof handle !== 'object' || handle === null) return undefined;
  return typeof Reflect.get(handle, 'useUserBuffer') === 'function' ? handle : undefined;
}

export class SharedReads {
  readonly #buffer = Buffer.allocUnsafeSlow(READ_BYTES);
  readonly #views = new BufferViews(this.#buffer);

  /** Dials, with TLS when `tls` is given. Data goes to `onData`; the socket emits no `data` events. */
  connect(to: TcpNetConnectOpts, onData: (chunk: Buffer) => void, tls?: ConnectionOptions): Socket {
    const options = { ...to, onread: this.#createOnRead(onData) };
    return tls === undefined ? createConnection(options) : connect({ ...tls, ...options });
  }

  /** Begins to read a connection that was accepted paused (`pauseOnConnect`); returns the socket to use from now on. */
  attach(accepted: Socket, onData: (chunk: Buffer) => void): Socket {
    const handle = getNativeHandle(accepted);
    if (handle === undefined) {
      accepted.on('data', onData);
      accepted.resume();
      return accepted;
    }
    const early: unknown = accepted.readableLength === 0 ? null : accepted.read();
    if (Buffer.isBuffer(early)) process.nextTick(onData, early);
    Reflect.set(accepted, '_handle', null);
    const options: HandleOptions = {
      handle,
      allowHalfOpen: accepted.allowHalfOpen,
      onread: this.#createOnRead(onData),
    };
    const socket = new Socket(options as SocketConstructorOpts);
    socket.once('close', () => accepted.destroy());
    return socket;
  }

  #createOnRead(onData: (chunk: Buffer) => void): OnReadOpts {
    const buffer = this.#buffer;
    return {
      buffer,
      callback: (length) => {
        const chunk = Buffer.allocUnsafe(length);
        chunk.set(this.#views.create(0, length));
        onData(chunk);
        return true;
      },
    };
  }
}
