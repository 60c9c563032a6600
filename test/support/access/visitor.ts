/** A client on one host of a `Site`, which speaks RESP, HTTP and gRPC without following redirections. */
import { once } from 'node:events';
import { mkdtempSync } from 'node:fs';
import { type IncomingMessage, request } from 'node:http';
import { connect } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { Client, credentials, Metadata, type StatusObject, status } from '@grpc/grpc-js';
import { serviceDefinition } from '../../../src/api/grpc/schema.js';
import { DEADLINE_MS, type Site } from '../failover/site.js';
import { buildProgram } from '../processes/program.js';
import { RespSocket } from '../resp-socket.js';

/** `user:password`, or undefined for no login. */
export type Login = string | undefined;

export interface HttpCall {
  readonly method?: string;
  readonly path: string;
  readonly body?: unknown;
  readonly headers?: Readonly<Record<string, string>>;
}

const toAuthorization = (login: string): string => `Basic ${btoa(login)}`;

export class Visitor {
  readonly #directory: string;

  private constructor(directory: string) {
    this.#directory = directory;
  }

  /** `addresses` are all that the visitor will dial. */
  static async start(site: Site, host: string, addresses: readonly string[]): Promise<Visitor> {
    const directory = mkdtempSync(join(site.directory.path, 'v'));
    const program = await buildProgram(new URL('./relay.ts', import.meta.url));
    const relay = await site.start(host, process.execPath, program, directory, ...addresses);
    await relay.line((line) => line === 'ready', DEADLINE_MS);
    return new Visitor(directory);
  }

  openResp(address: string): RespSocket {
    return new RespSocket(connect(join(this.#directory, address)));
  }

  /** Sends commands over one connection, whatever the login's outcome. Returns their replies as JSON. */
  async resp(address: string, login: Login, ...commands: readonly string[]): Promise<string[]> {
    const socket = this.openResp(address);
    try {
      if (login !== undefined) await socket.command('AUTH', ...login.split(':'));
      for (const command of commands) socket.send(...command.split(' '));
      return (await socket.replies(commands.length)).map((reply) => JSON.stringify(reply));
    } finally {
      socket.close();
    }
  }

  /** Resolves when the headers of the response have arrived. */
  async openHttp(address: string, login: Login, call: HttpCall): Promise<IncomingMessage> {
    const { method = 'GET', path, body } = call;
    const headers = {
      'sec-quoin': '1',
      ...(login !== undefined && { authorization: toAuthorization(login) }),
      ...(body !== undefined && { 'content-type': 'application/json' }),
      ...call.headers,
    };
    const sent = request({ socketPath: join(this.#directory, address), agent: false, method, path, headers });
    sent.end(body === undefined ? undefined : JSON.stringify(body));
    const [response] = (await once(sent, 'response')) as [IncomingMessage];
    return response;
  }

  /** Returns the status and the body, as in `200 {}`. */
  async http(address: string, login: Login, call: HttpCall): Promise<string> {
    const response = await this.openHttp(address, login, call);
    return `${response.statusCode} ${await text(response)}`;
  }

  /** Sends one message to `service/method`. Returns the status and the bytes of all replies, or of the first one if `isEndless`. */
  async grpc(
    address: string,
    login: Login,
    name: string,
    { message = {}, ca, isEndless = false }: { message?: object; ca?: Buffer; isEndless?: boolean } = {},
  ): Promise<string> {
    const [service = '', method = ''] = name.split('/');
    const { path, requestSerialize } = serviceDefinition(service)[method]!;
    const channel = ca === undefined ? credentials.createInsecure() : credentials.createSsl(ca);
    const client = new Client(`unix:${join(this.#directory, address)}`, channel);
    const metadata = new Metadata();
    if (login !== undefined) metadata.set('authorization', toAuthorization(login));
    const call = client.makeBidiStreamRequest(path, requestSerialize, String, metadata);
    let replies = '';
    try {
      return await new Promise((resolve) => {
        call.on('error', () => undefined);
        call.on('data', (reply: string) => {
          replies += reply;
          if (isEndless) resolve(`OK ${replies}`);
        });
        call.on('status', ({ code, details }: StatusObject) =>
          setImmediate(() => resolve(`${status[code]} ${details} ${replies}`)),
        );
        call.end(message);
      });
    } finally {
      call.cancel();
      client.close();
    }
  }
}
