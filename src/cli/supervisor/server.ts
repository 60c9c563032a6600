/** The service `quoin.v1.Supervisor` (`proto/quoin/v1/supervisor.proto`). */
import {
  type handleUnaryCall,
  Server,
  ServerCredentials,
  type UntypedServiceImplementation,
} from '@grpc/grpc-js';
import type { AccessControl } from '../../api/auth/access-control.js';
import { GrpcAdmission } from '../../api/grpc/admission.js';
import { toServiceError } from '../../api/grpc/errors.js';
import { serviceDefinition } from '../../api/grpc/schema.js';
import { asError, QuoinError } from '../../base/errors.js';
import { formatAddress, type HostAndPort } from '../../base/network/address.js';
import type { Credentials } from '../../security/credentials.js';
import type { Supervisor } from './supervisor.js';

const SERVICE = 'quoin.v1.Supervisor';
/** The permission that every method requires, because each one lets its caller run or end programs. */
const RIGHT = 'quoin.supervisor';

export interface SupervisorServerOptions {
  readonly listen: HostAndPort;
  readonly supervisor: Supervisor;
  readonly access: AccessControl;
  /** Absent: connections are not encrypted. */
  readonly credentials?: Credentials | undefined;
}

function unary<Request>(
  handler: (request: Request) => object | Promise<object>,
): handleUnaryCall<Request, object> {
  return ({ request }, callback) => {
    const respond = async (): Promise<object> => handler(request);
    respond().then(
      (reply) => callback(null, reply),
      (error: unknown) => callback(toServiceError(error)),
    );
  };
}

function createHandlers(supervisor: Supervisor): UntypedServiceImplementation {
  return {
    Start: unary((request: Parameters<Supervisor['start']>[0]) => supervisor.start(request)),
    Stop: unary((request: Parameters<Supervisor['stop']>[0]) => supervisor.stop(request)),
    Kill: unary((request: Parameters<Supervisor['kill']>[0]) => supervisor.kill(request)),
    List: unary(() => supervisor.list()),
    StartLoad: unary((request: Parameters<Supervisor['startLoad']>[0]) => supervisor.startLoad(request)),
    StopLoad: unary((request: Parameters<Supervisor['stopLoad']>[0]) => supervisor.stopLoad(request)),
    Report: unary(() => supervisor.report()),
  };
}

function toServerCredentials(credentials: Credentials | undefined): ServerCredentials {
  if (credentials === undefined) return ServerCredentials.createInsecure();
  const pair = { cert_chain: Buffer.from(credentials.chain), private_key: Buffer.from(credentials.key) };
  return ServerCredentials.createSsl(null, [pair]);
}

export interface RunningSupervisorServer {
  /** `host:port` */
  readonly address: string;
  close(): void;
}

/** Rejects with ADDRESS_IN_USE or CONFIG_INVALID when the server cannot listen. */
export async function startSupervisorServer({
  listen: { host, port },
  supervisor,
  access,
  credentials,
}: SupervisorServerOptions): Promise<RunningSupervisorServer> {
  const admission = new GrpcAdmission({ access: () => access });
  const server = new Server({ interceptors: [admission.intercept], 'grpc.enable_channelz': 0 });
  const methods = createHandlers(supervisor);
  for (const name of Object.keys(methods)) admission.add(`${SERVICE}/${name}`, { needs: RIGHT });
  server.addService(serviceDefinition(SERVICE), methods);
  const address = formatAddress(host, port);
  const bound = await new Promise<number>((resolve, reject) => {
    server.bindAsync(address, toServerCredentials(credentials), (error, boundPort) => {
      if (error === null) resolve(boundPort);
      else reject(toListenError(address, error));
    });
  });
  return { address: formatAddress(host, bound), close: () => server.forceShutdown() };
}

function toListenError(address: string, thrown: unknown): QuoinError {
  const cause = asError(thrown);
  return cause.message.includes('EADDRINUSE')
    ? new QuoinError('ADDRESS_IN_USE', `--listen: ${address} is in use`, { cause })
    : new QuoinError('CONFIG_INVALID', `--listen: cannot listen at ${address}: ${cause.message}`, { cause });
}
