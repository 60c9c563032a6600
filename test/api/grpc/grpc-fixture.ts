/** The gRPC services in front of a fake node, and a stock client built from the `.proto` files alone. */
import { join } from 'node:path';
import {
  type CallOptions,
  type ChannelCredentials,
  type ChannelOptions,
  type Client,
  credentials,
  type GrpcObject,
  loadPackageDefinition,
  Metadata,
  type ServiceClientConstructor,
  type ServiceError,
} from '@grpc/grpc-js';
import { loadSync } from '@grpc/proto-loader';
import { ROOT } from '../../../bench/support/checkout.js';
import { AccessControl } from '../../../src/api/auth/access-control.js';
import type { ConnectionLimiter } from '../../../src/api/connection-limiter.js';
import { addClientServices } from '../../../src/api/grpc/index.js';
import type { Listener } from '../../../src/env/env.js';
import { realEnv } from '../../../src/env/real/index.js';
import type { FakeNode } from '../../support/fakes/fake-node.js';

const OPTIONS = { longs: Number, defaults: false, includeDirs: [join(ROOT, 'proto')] };

const FILES = [
  'quoin/v1/kv.proto',
  'quoin/v1/cluster.proto',
  'grpc/health/v1/health.proto',
  'grpc/reflection/v1/reflection.proto',
  'grpc/reflection/v1alpha/reflection.proto',
];

const packages = loadPackageDefinition(loadSync(FILES, OPTIONS));

/** Finds a service's client constructor by its full name, such as `quoin.v1.KV`. */
function constructorOf(service: string, known: GrpcObject): ServiceClientConstructor {
  let found: GrpcObject[string] | undefined = known;
  for (const name of service.split('.')) found = Reflect.get(found, name);
  return found as ServiceClientConstructor;
}

/** A service's client as the library creates it, with methods that have no types. */
export interface StockClient extends Client {
  readonly [method: string]: unknown;
}

export function clientOf(
  service: string,
  address: string,
  known: GrpcObject = packages,
  options: ChannelOptions = {},
  channel: ChannelCredentials = credentials.createInsecure(),
): StockClient {
  const Constructor = constructorOf(service, known);
  return new Constructor(address, channel, {
    'grpc.max_receive_message_length': -1,
    ...options,
  });
}

/** Makes a unary call; rejects with the library's error. */
export function call<Reply = Readonly<Record<string, unknown>>>(
  client: StockClient,
  method: string,
  request: object,
  options: CallOptions & { readonly waitForReady?: boolean; readonly authorization?: string } = {},
): Promise<Reply> {
  return new Promise((resolve, reject) => {
    const { waitForReady = false, authorization } = options;
    const metadata = new Metadata({ waitForReady });
    if (authorization !== undefined) metadata.set('authorization', authorization);
    const unary = client[method] as (
      request: object,
      metadata: Metadata,
      options: CallOptions,
      callback: (error: ServiceError | null, reply: Reply) => void,
    ) => void;
    unary.call(client, request, metadata, options, (error, reply) =>
      error === null ? resolve(reply) : reject(error),
    );
  });
}

/** The error of a failed call, for assertions. */
export async function failureOf(outcome: Promise<unknown>): Promise<{
  readonly status: number;
  readonly code: unknown;
  readonly details: string;
  readonly metadata: Metadata;
}> {
  try {
    await outcome;
  } catch (error) {
    const { code, details, metadata } = error as ServiceError;
    return { status: code, code: metadata.get('quoin-code')[0], details, metadata };
  }
  throw new Error('the call has not failed');
}

export interface GrpcServer {
  readonly address: string;
  close(): Promise<void>;
}

/** `node` is called again for each request. */
export async function startGrpcServer(
  node: () => FakeNode | undefined,
  limits: {
    readonly maxKeyBytes?: number;
    readonly maxValueBytes?: number;
    readonly maxConnections?: number;
    readonly idleTimeoutMs?: number;
  } = {},
  connectionLimiter?: ConnectionLimiter,
): Promise<GrpcServer> {
  const access = new AccessControl(() => node()?.status.users());
  const env = realEnv({
    maxConnections: limits.maxConnections ?? 100,
    idleTimeoutMs: limits.idleTimeoutMs,
    enter: connectionLimiter && ((socket) => connectionLimiter.admit(socket)),
    loadServices: async () => (server) =>
      addClientServices(server, { node, limits, access: () => access, connectionLimiter }),
  });
  const listener: Listener = await env.network.listen('127.0.0.1:0', () => ({
    onFrame: () => undefined,
    onDrain: () => undefined,
    onClose: () => undefined,
  }));
  return { address: listener.address, close: () => listener.close() };
}
