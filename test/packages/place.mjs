/** Where a program finds its data: an address with the number of a bucket, and names of its own. */
import { createServer } from 'node:http';
import { Redis } from 'ioredis';
import { createClient } from 'redis';

/** All programs begin their handshakes at once. */
const CONNECT_TIMEOUT_MS = 60_000;

export class Place {
  /** With the bucket as the number of a database. */
  url;
  /** The same as options of ioredis. */
  options;
  /** Names in use by no other program. */
  name;
  #closings = [];

  constructor(url, name) {
    const { hostname: host, port, pathname, protocol, username, password } = new URL(url);
    this.url = url;
    this.options = {
      host,
      port: Number(port),
      db: Number(pathname.slice(1)),
      connectTimeout: CONNECT_TIMEOUT_MS,
    };
    if (username !== '') Object.assign(this.options, { username, password });
    if (protocol === 'rediss:') this.options.tls = {};
    this.name = name;
  }

  /** Returns this place for the user that also has KEYS, FLUSHDB and CLIENT LIST. */
  withExtraRights() {
    const place = new Place(this.url.replace('//app:', '//extra:'), this.name);
    this.atEnd(() => place.close());
    return place;
  }

  /** Calls this when the program is over. */
  atEnd(close) {
    this.#closings.push(close);
  }

  async close() {
    for (const close of this.#closings.reverse()) await close();
  }

  /** A client of ioredis. */
  ioredis(options = {}) {
    const client = new Redis({ ...this.options, ...options });
    // Calls that fail because of it are rejected.
    client.on('error', () => {});
    this.atEnd(() => client.disconnect());
    return client;
  }

  /** A connected client of node-redis. */
  async nodeRedis() {
    const client = createClient({ url: this.url, socket: { connectTimeout: CONNECT_TIMEOUT_MS } });
    client.on('error', () => {});
    await client.connect();
    this.atEnd(() => client.close());
    return client;
  }

  /** Serves an Express application, or any other handler. Returns its address, and the server. */
  async serve(handler) {
    const server = createServer(handler);
    await new Promise((resolve) => server.listen(0, '127.0.0.1', resolve));
    this.atEnd(() => {
      server.closeAllConnections();
      server.close();
    });
    return { server, address: `http://127.0.0.1:${server.address().port}` };
  }
}
