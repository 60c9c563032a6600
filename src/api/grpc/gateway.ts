/** What the services share: the node, which may still be opening its files when the first client connects, and its limits. */
import { invariant, QuoinError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import type { ServerTraffic } from '../../node/statistics/client-traffic.js';
import type { NodeServer } from '../../node/types.js';
import { type AccessControl, type Caller, checkRights, type RequiredRight } from '../auth/access-control.js';
import { RightsGuard } from '../auth/rights-guard.js';
import type { ConnectionLimiter } from '../connection-limiter.js';
import type { Viewer } from '../operations/visible-listing.js';

export interface GrpcServiceOptions {
  /** Undefined until the node has recovered. */
  readonly node: () => NodeServer | undefined;
  readonly limits?: { readonly maxKeyBytes?: number; readonly maxValueBytes?: number };
  /** Undefined until the node has recovered. */
  readonly access: () => AccessControl | undefined;
  /** Counts connections per user. Without it, they are not counted. */
  readonly connectionLimiter?: ConnectionLimiter | undefined;
}

export class GrpcGateway {
  readonly maxKeyBytes: number;
  readonly maxValueBytes: number;
  readonly #options: GrpcServiceOptions;
  readonly #caller: Caller | undefined;

  /** `caller`: the user whose rights the methods check. */
  constructor(options: GrpcServiceOptions, caller?: Caller) {
    const { limits } = options;
    this.#options = options;
    this.#caller = caller;
    this.maxKeyBytes = limits?.maxKeyBytes ?? LIMITS.maxKeyBytes;
    this.maxValueBytes = limits?.maxValueBytes ?? LIMITS.maxValueBytes;
  }

  /** Undefined while there is no node. */
  get traffic(): ServerTraffic | undefined {
    return this.#options.node()?.status.traffic.grpc;
  }

  /** Throws STARTING until the node has recovered. */
  get node(): NodeServer {
    const node = this.#options.node();
    if (node === undefined) throw new QuoinError('STARTING', 'the node is recovering');
    return node;
  }

  get isReady(): boolean {
    const node = this.#options.node();
    return node?.status.ready() === true && !node.status.lifecycle.isLeaving;
  }

  for(caller: Caller | undefined): GrpcGateway {
    return new GrpcGateway(this.#options, caller);
  }

  get viewer(): Viewer {
    const access = this.#options.access();
    invariant(access !== undefined && this.#caller !== undefined, 'the caller of a method is unknown');
    return { access, caller: this.#caller };
  }

  /** Throws NOT_PERMITTED unless the caller may do this. */
  check(need: RequiredRight): void {
    const { access, caller } = this.viewer;
    checkRights(access, caller, need);
  }

  /** Checks these needs now, and returns a guard that checks them again while a stream lasts. */
  guard(needs: readonly RequiredRight[]): RightsGuard {
    const access = this.#options.access();
    invariant(access !== undefined, 'the caller of a method is unknown');
    return new RightsGuard(access, () => {
      for (const need of needs) this.check(need);
    });
  }
}
