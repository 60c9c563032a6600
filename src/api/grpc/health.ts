/**
 * The standard health service (github.com/grpc/grpc, doc/health-checking.md), which load balancers use. A node is SERVING when it can answer
 * requests for all keys and is not leaving its cluster.
 */
import type { ServerWritableStream } from '@grpc/grpc-js';
import { QuoinError } from '../../base/errors.js';
import { ANYBODY } from '../auth/requirements.js';
import type { GrpcGateway } from './gateway.js';
import { type GrpcMethods, unary } from './method.js';

interface HealthRequest {
  readonly service: string;
}

interface HealthResponse {
  readonly status: number;
}

const SERVING = 1;
const NOT_SERVING = 2;
const SERVICE_UNKNOWN = 3;
const WATCH_INTERVAL_MS = 250;

/** The empty name stands for the whole node. */
const SERVICES = ['', 'quoin.v1.KV', 'quoin.v1.Cluster'];

function getServingStatus(service: string, { isReady }: GrpcGateway): number {
  if (!SERVICES.includes(service)) return SERVICE_UNKNOWN;
  return isReady ? SERVING : NOT_SERVING;
}

export const HEALTH_METHODS: GrpcMethods = {
  Check: unary(ANYBODY, (gateway, { service }: HealthRequest): HealthResponse => {
    const status = getServingStatus(service, gateway);
    if (status === SERVICE_UNKNOWN) throw new QuoinError('NOT_FOUND', `no service '${service}'`);
    return { status };
  }),
  Watch: {
    needs: ANYBODY,
    handle(gateway, call: ServerWritableStream<HealthRequest, HealthResponse>) {
      let last: number | undefined;
      const report = (): void => {
        const status = getServingStatus(call.request.service, gateway);
        // Skip updates while the client is not reading; it gets the latest status once it reads again.
        if (status === last || call.writableNeedDrain) return;
        last = status;
        call.write({ status });
      };
      const timer = setInterval(report, WATCH_INTERVAL_MS).unref();
      call.on('close', () => clearInterval(timer));
      report();
    },
  },
};
