/** A gRPC method: the right that it requires, together with its handler. */
import type { ServerWritableStream } from '@grpc/grpc-js';
import { toServiceError } from './errors.js';
import type { GrpcGateway } from './gateway.js';

export interface GrpcMethod {
  /** The right that the caller needs, or one of the constants in `api/auth/requirements.ts`. */
  readonly needs: string;
  /**
   * Selects the latency metric that records the call. Absent if the method does not access keys, or lasts as long as its client
   * wants.
   */
  readonly kind?: 'reads' | 'writes';
  /** `gateway` is bound to the caller. `call` and `callback` have the `@grpc/grpc-js` types for the method's streaming mode. */
  readonly handle: (gateway: GrpcGateway, call: never, callback: never) => void;
}

/** The methods of a service, keyed by their names in the `.proto` file. */
export type GrpcMethods = Readonly<Record<string, GrpcMethod>>;

type UnaryCallback<Reply> = (error: unknown, reply?: Reply) => void;

/** Defines a unary method. A failure ends the call with the matching status. */
export function unary<Request, Reply>(
  needs: string,
  execute: (gateway: GrpcGateway, request: Request) => Reply | Promise<Reply>,
): GrpcMethod {
  return {
    needs,
    handle(gateway, { request }: { readonly request: Request }, callback: UnaryCallback<Reply>) {
      const run = async (): Promise<Reply> => execute(gateway, request);
      run().then(
        (reply) => callback(null, reply),
        (error: unknown) => callback(toServiceError(error)),
      );
    },
  };
}

/** Defines a server-streaming method. The stream ends when `execute` resolves. */
export function stream<Request, Reply>(
  needs: string,
  execute: (gateway: GrpcGateway, call: ServerWritableStream<Request, Reply>) => Promise<void>,
): GrpcMethod {
  return {
    needs,
    handle(gateway, call: ServerWritableStream<Request, Reply>) {
      execute(gateway, call).then(
        () => call.end(),
        (error: unknown) => call.emit('error', toServiceError(error)),
      );
    },
  };
}
