/**
 * TCP proxies that delay all data by fractions of a millisecond. The fault proxy cannot: it uses timers, which count whole
 * milliseconds. While data is waiting, this thread alternates between short sleeps and looking for more.
 *
 * Invariant: data leaves in the order in which it has arrived.
 */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net';
import type { HostAndPort } from '../../src/base/network/address.js';
import { median } from '../support/statistics.js';

const HOST = '127.0.0.1';
/** Data that arrives during a sleep is noticed, and so delivered, up to this much too late. */
const MAX_SLEEP_MS = 0.05;
/** Longer waits begin with a timer, which leaves the processor to others. */
const TIMER_ERROR_MS = 2;
const ECHOES = 200;
const ECHO_LIMIT_MS = 300;
const CORRECTIONS = 3;
/** The proxy's own work takes less than this from each delay. Echoes that suggest more have waited for a processor. */
const MAX_CORRECTION_MS = 0.2;
const NEVER_WOKEN = new Int32Array(new SharedArrayBuffer(4));

export class DelayLine {
  readonly #queue: { readonly dueMs: number; readonly deliver: () => void }[] = [];
  readonly #servers: Server[] = [];
  readonly #sockets = new Set<Socket>();
  #delayMs = 0;

  /** Forwards connections, with the delay in each direction. Returns the port on which it listens. */
  forward(listen: HostAndPort, to: HostAndPort): Promise<number> {
    return this.#listen(listen, (client) => {
      const server = this.#track(connect({ ...to, noDelay: true }));
      this.#pipe(client, server);
      this.#pipe(server, client);
    });
  }

  /** Corrects the delay until an echo through a proxy takes about this long. Returns the median time that it then takes. */
  async setRoundTrip(wantedMs: number): Promise<number> {
    const anyPort = { host: HOST, port: 0 };
    const echoPort = await this.#listen(anyPort, (socket) => socket.pipe(socket));
    const port = await this.forward(anyPort, { host: HOST, port: echoPort });
    const client = this.#track(connect({ host: HOST, port, noDelay: true }));
    this.#delayMs = wantedMs / 2;
    for (let count = 0; count < CORRECTIONS; count++) {
      const excessMs = (await measureEchoMs(client)) - wantedMs;
      this.#delayMs = Math.max(wantedMs / 2 - MAX_CORRECTION_MS, this.#delayMs - excessMs / 2);
    }
    return await measureEchoMs(client).finally(() => client.destroy());
  }

  close(): void {
    for (const server of this.#servers) server.close();
    for (const socket of this.#sockets) socket.destroy();
  }

  async #listen(address: HostAndPort, onSocket: (socket: Socket) => void): Promise<number> {
    const server = createServer({ noDelay: true }, (socket) => onSocket(this.#track(socket)));
    this.#servers.push(server);
    await once(server.listen(address), 'listening');
    return (server.address() as AddressInfo).port;
  }

  #track(socket: Socket): Socket {
    this.#sockets.add(socket);
    // The event 'close' follows an error, such as that of a node that does not listen yet.
    return socket.on('error', () => {}).on('close', () => this.#sockets.delete(socket));
  }

  #pipe(source: Socket, target: Socket): void {
    source.on('data', (bytes) => this.#enqueue(() => target.write(bytes)));
    source.on('close', () => this.#enqueue(() => target.destroy()));
  }

  #enqueue(deliver: () => void): void {
    if (this.#queue.push({ dueMs: performance.now() + this.#delayMs, deliver }) === 1)
      setImmediate(this.#deliverDue);
  }

  readonly #deliverDue = (): void => {
    for (let first = this.#queue[0]; first !== undefined; first = this.#queue[0]) {
      const waitMs = first.dueMs - performance.now();
      if (waitMs > TIMER_ERROR_MS + 1) {
        setTimeout(this.#deliverDue, waitMs - TIMER_ERROR_MS);
        return;
      }
      if (waitMs > 0) {
        Atomics.wait(NEVER_WOKEN, 0, 0, Math.min(waitMs, MAX_SLEEP_MS));
        setImmediate(this.#deliverDue);
        return;
      }
      this.#queue.shift();
      first.deliver();
    }
  };
}

async function measureEchoMs(client: Socket): Promise<number> {
  const timesMs: number[] = [];
  for (
    const endMs = performance.now() + ECHO_LIMIT_MS;
    timesMs.length < ECHOES && performance.now() < endMs;
  ) {
    const sentMs = performance.now();
    client.write('x');
    await once(client, 'data');
    timesMs.push(performance.now() - sentMs);
  }
  return median(timesMs);
}
