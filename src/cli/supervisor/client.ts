/** A client of `quoin.v1.Supervisor`. */
import { isIP } from 'node:net';
import { checkServerIdentity } from 'node:tls';
import {
  type ChannelCredentials,
  type Client,
  credentials,
  Metadata,
  makeGenericClientConstructor,
  type ServiceError,
} from '@grpc/grpc-js';
import { serviceDefinition } from '../../api/grpc/schema.js';
import { ERRORS, type ErrorCode, QuoinError } from '../../base/errors.js';
import { isLoopbackHost, splitAddress } from '../../base/network/address.js';
import { type Login, loginHeaders } from '../../client/transport/login.js';
import type { TlsOptions } from '../../client/transport/tls.js';
import type { LoadReport } from './load-process.js';
import type { Supervisor } from './supervisor.js';

const Stub = makeGenericClientConstructor(serviceDefinition('quoin.v1.Supervisor'), 'Supervisor');
/** Longer than the time that a node may take to stop. */
const RESPONSE_TIMEOUT_MS = 30_000;

type NodeList = Awaited<ReturnType<Supervisor['list']>>;
export type SupervisorReport = Awaited<ReturnType<Supervisor['report']>>;

/** TLS allows only host names as server names, not addresses (RFC 6066, 3). The certificate is still checked for the address. */
const SERVER_NAME_OVERRIDE = { 'grpc.ssl_target_name_override': 'supervisor' };

function secureChannel(host: string, { ca }: TlsOptions): ChannelCredentials {
  return credentials.createSsl(ca === undefined ? null : Buffer.from(ca), null, null, {
    checkServerIdentity: (_name, certificate) => checkServerIdentity(host, certificate),
  });
}

export class SupervisorClient {
  /** `host:port` */
  readonly address: string;
  readonly #stub: Client;
  readonly #metadata = new Metadata();

  constructor(address: string, login: Login) {
    this.address = address;
    const { host } = splitAddress(address);
    // Except on loopback, supervisors accept only TLS, so that no password leaves this machine without it.
    const { tls = isLoopbackHost(host) ? undefined : {} } = login;
    this.#stub =
      tls === undefined
        ? new Stub(address, credentials.createInsecure())
        : new Stub(address, secureChannel(host, tls), isIP(host) === 0 ? {} : SERVER_NAME_OVERRIDE);
    for (const [name, value] of Object.entries(loginHeaders(login))) this.#metadata.set(name, value);
  }

  async start(configuration: string): Promise<void> {
    await this.#call('Start', { configuration });
  }

  async startAgain(id: string): Promise<void> {
    await this.#call('Start', { id });
  }

  async stop(id: string, removeData = false): Promise<void> {
    await this.#call('Stop', { id, removeData });
  }

  async kill(id: string): Promise<void> {
    await this.#call('Kill', { id });
  }

  async list(): Promise<NodeList['nodes']> {
    return (await this.#call<NodeList>('List', {})).nodes;
  }

  async startLoad(id: string, options: readonly string[], password = ''): Promise<void> {
    await this.#call('StartLoad', { id, options, password });
  }

  stopLoad(id: string): Promise<LoadReport> {
    return this.#call('StopLoad', { id });
  }

  report(): Promise<SupervisorReport> {
    return this.#call('Report', {});
  }

  close(): void {
    this.#stub.close();
  }

  #call<Reply>(method: string, request: object): Promise<Reply> {
    return new Promise((resolve, reject) => {
      const options = { deadline: Date.now() + RESPONSE_TIMEOUT_MS };
      const call = Reflect.get(this.#stub, method) as (
        request: object,
        metadata: Metadata,
        options: object,
        callback: (error: ServiceError | null, reply: Reply) => void,
      ) => void;
      call.call(this.#stub, request, this.#metadata, options, (error, reply) =>
        error === null ? resolve(reply) : reject(this.#toQuoinError(error)),
      );
    });
  }

  #toQuoinError(error: ServiceError): QuoinError {
    const [code = ''] = error.metadata.get('quoin-code').map(String);
    const message = `supervisor ${this.address}: ${error.details}`;
    if (Object.hasOwn(ERRORS, code)) return new QuoinError(code as ErrorCode, message, { cause: error });
    return new QuoinError('UNREACHABLE', message, {
      cause: error,
      remedy: 'Check that `quoin supervisor` runs at that address, and whether it speaks TLS (--ca).',
    });
  }
}
