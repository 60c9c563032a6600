/**
 * The gRPC services for clients: `KV` and `Cluster` of `proto/quoin/v1`, health and server reflection. The server itself belongs
 * to the network between nodes (`src/env/real/grpc-clients.ts`), which listens at `listen.grpc` and loads this module when the
 * first client connects.
 */
import type { Metadata, Server, ServerInterceptor } from '@grpc/grpc-js';
import { GrpcAdmission } from './admission.js';
import { CLUSTER_METHODS } from './cluster.js';
import { GrpcGateway, type GrpcServiceOptions } from './gateway.js';
import { HEALTH_METHODS } from './health.js';
import { KV_METHODS } from './kv.js';
import type { GrpcMethods } from './method.js';
import { REFLECTION_METHODS } from './reflection.js';
import { serviceDefinition } from './schema.js';

const SERVICES: Readonly<Record<string, GrpcMethods>> = {
  'quoin.v1.KV': KV_METHODS,
  'quoin.v1.Cluster': CLUSTER_METHODS,
  'grpc.health.v1.Health': HEALTH_METHODS,
  'grpc.reflection.v1.ServerReflection': REFLECTION_METHODS,
  'grpc.reflection.v1alpha.ServerReflection': REFLECTION_METHODS,
};

type Handler = (call: { readonly metadata: Metadata }, callback: unknown) => void;

/** Registers the services, and returns the interceptor that authorizes each call. */
export function addClientServices(server: Server, options: GrpcServiceOptions): ServerInterceptor {
  const admission = new GrpcAdmission(options);
  const everybody = new GrpcGateway(options);
  for (const [service, methods] of Object.entries(SERVICES)) {
    const handlers: Record<string, Handler> = {};
    for (const [name, method] of Object.entries(methods)) {
      admission.add(`${service}/${name}`, method);
      handlers[name] = (call, callback) =>
        method.handle(everybody.for(admission.getCaller(call)), call as never, callback as never);
    }
    server.addService(serviceDefinition(service), handlers);
  }
  return admission.intercept;
}
