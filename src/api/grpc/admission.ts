/**
 * Checks the rights of gRPC callers, when the metadata of a call have arrived and before its first message is read.
 * `authorization` in the metadata has the same meaning as the HTTP header.
 */
import {
  type Metadata,
  ServerInterceptingCall,
  type ServerInterceptingCallInterface,
  type ServerInterceptor,
  status,
} from '@grpc/grpc-js';
import { QuoinError } from '../../base/errors.js';
import { type Caller, checkRights } from '../auth/access-control.js';
import { ANY_USER, ANYBODY, checkRequirement, EACH_OPERATION, isAudited } from '../auth/requirements.js';
import type { ConnectionLimiter } from '../connection-limiter.js';
import { readErrorCode, toServiceError } from './errors.js';
import type { GrpcServiceOptions } from './gateway.js';
import type { GrpcMethod } from './method.js';

type AdmittedMethod = Pick<GrpcMethod, 'needs' | 'kind'>;
type EndOfCall = Parameters<ServerInterceptingCallInterface['sendStatus']>[0];

interface AdmissionOptions extends Pick<GrpcServiceOptions, 'access' | 'connectionLimiter'> {
  /** Provides the node whose metrics count the calls. Without it, calls are not counted. */
  readonly node?: GrpcServiceOptions['node'];
}

export class GrpcAdmission {
  readonly #access: GrpcServiceOptions['access'];
  readonly #connectionLimiter: ConnectionLimiter | undefined;
  readonly #node: GrpcServiceOptions['node'] | undefined;
  /** The methods, keyed by service and method name. */
  readonly #methods = new Map<string, AdmittedMethod>();
  /** The callers, keyed by the call's metadata object, which the method handlers also receive. */
  readonly #callers = new WeakMap<Metadata, Caller>();

  constructor({ access, connectionLimiter, node }: AdmissionOptions) {
    this.#access = access;
    this.#connectionLimiter = connectionLimiter;
    this.#node = node;
  }

  add(name: string, method: AdmittedMethod): void {
    checkRequirement(method.needs, name);
    this.#methods.set(name, method);
  }

  /** Returns the caller, or undefined if the method needs no login. */
  getCaller({ metadata }: { readonly metadata: Metadata }): Caller | undefined {
    return this.#callers.get(metadata);
  }

  readonly intercept: ServerInterceptor = ({ path }, call) => {
    const method = this.#methods.get(path.slice(1));
    // The methods that nodes call have checks of their own (`quoin.v1.Peer`).
    if (method === undefined || method.needs === ANYBODY) return new ServerInterceptingCall(call);
    const { needs: need } = method;
    const isAuditedCall = isAudited(need);
    const startedAtMs = performance.now();
    let callMetadata: Metadata | undefined;
    let request: unknown;
    const admitted = new ServerInterceptingCall(call, {
      start: (next) =>
        next({
          onReceiveMetadata: (metadata, pass) => {
            callMetadata = metadata;
            this.#admit(need, metadata, call).then(
              () => pass(metadata),
              (error: unknown) => admitted.sendStatus(toServiceError(error)),
            );
          },
          onReceiveMessage: (message, pass) => {
            if (isAuditedCall) request = message;
            pass(message);
          },
        }),
      sendStatus: (end, next) => {
        this.#count(method, performance.now() - startedAtMs, end);
        if (isAuditedCall)
          this.#access()?.audit?.record({
            user: (callMetadata && this.#callers.get(callMetadata)?.account.name) ?? '',
            from: call.getPeer(),
            change: `${path.slice(1)} ${JSON.stringify(request ?? {})}`,
            outcome: end.code === status.OK ? 'ok' : String(end.details),
          });
        next(end);
      },
    });
    return admitted;
  };

  #count({ kind }: AdmittedMethod, durationMs: number, { code, metadata }: EndOfCall): void {
    const traffic = this.#node?.()?.status.traffic.grpc;
    if (traffic === undefined) return;
    if (kind !== undefined) traffic[kind].add(durationMs);
    if (code !== status.OK) traffic.fail(readErrorCode(metadata));
  }

  async #admit(need: string, metadata: Metadata, call: ServerInterceptingCallInterface): Promise<void> {
    const access = this.#access();
    if (access === undefined) throw new QuoinError('STARTING', 'the node is recovering');
    const [authorization] = metadata.get('authorization');
    const caller = await access.authenticate(authorization?.toString(), call.getPeer());
    if (caller.account !== access.openAccount)
      this.#connectionLimiter?.logIn(call.getConnectionInfo(), caller.account);
    if (need !== ANY_USER && need !== EACH_OPERATION) checkRights(access, caller, { right: need });
    this.#callers.set(metadata, caller);
  }
}
