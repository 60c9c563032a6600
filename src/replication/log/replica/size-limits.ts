/**
 * Rejects a command that would take too long, or too much memory, before it is served or enters the log. A replica cannot interrupt an
 * entry, and every replica must apply it.
 */

import { LIMITS } from '../../../base/limits.js';
import { MEMORY_GUARD } from '../../../base/memory/guard.js';
import { ErrorReply } from '../../../keyspace/reply.js';
import { checkWriteBytes } from '../../../keyspace/reply-admission.js';
import type { WriteMachine } from '../../../store/machine/roles.js';
import {
  type CommandCost,
  type MeasuringOptions,
  needsEstimate,
} from '../../../store/machine/work-estimate.js';
import type { KeyChanges } from '../../../types/collections/value-sizes.js';
import type { PendingRequest } from './pending.js';

/** A request with this many elements is measured only once, when all before it are applied. */
const LONG_ELEMENTS = 10_000;

interface MeasuredReplica {
  readonly machine: Pick<WriteMachine, 'beginEstimate' | 'hasOutcome'>;
}

function tooManyElements(elementCount: number, limit: number = LIMITS.maxCommandElements): ErrorReply {
  const cause = limit < LIMITS.maxCommandElements ? " with this node's heap and limits.memory" : '';
  return ErrorReply.of(
    'REQUEST_TOO_LARGE',
    `the request would process about ${elementCount} elements, and the limit is ${limit}${cause}; use ranges, counts or a scan`,
  );
}

function checkCost(
  { elementCount, heldElements, heldBytes, isFinal }: CommandCost,
  isWrite: boolean,
): ErrorReply | undefined {
  if (elementCount > LIMITS.maxCommandElements) return tooManyElements(elementCount);
  // A read can be stopped while it runs.
  if (!isWrite) return undefined;
  if (heldElements > LIMITS.maxLoggedElements) return tooManyElements(heldElements, LIMITS.maxLoggedElements);
  return isFinal ? checkWriteBytes(heldBytes) : undefined;
}

export class RequestSizeLimits {
  readonly #replica: MeasuredReplica;

  constructor(replica: MeasuredReplica) {
    this.#replica = replica;
  }

  /** Returns the error if a read outside the log is too large. */
  checkRead({ bucketId, definition, args }: PendingRequest): ErrorReply | undefined {
    const { machine } = this.#replica;
    if (!needsEstimate(definition)) return undefined;
    const elementCount = machine.beginEstimate().countCommand(bucketId, definition, args);
    return elementCount > LIMITS.maxCommandElements ? tooManyElements(elementCount) : undefined;
  }

  /** Returns the error if a request is too large for the log, or else its cost, if that can exceed its arguments. */
  checkSize(request: PendingRequest, pending: KeyChanges): ErrorReply | CommandCost | undefined {
    const { definition, args } = request;
    if (!needsEstimate(definition) && definition.estimateBytes === undefined && args.length < LONG_ELEMENTS)
      return undefined;
    return this.#check(request, { pending, longElements: LONG_ELEMENTS });
  }

  /** Measures a request whose cost was not final, now that all before it are applied. */
  checkSizeAgain(request: PendingRequest): ErrorReply | undefined {
    const outcome = this.#check(request, {});
    return outcome instanceof ErrorReply ? outcome : undefined;
  }

  #check(request: PendingRequest, options: MeasuringOptions): ErrorReply | CommandCost | undefined {
    const { machine } = this.#replica;
    const { isWrite } = request.definition;
    const maxBytes = MEMORY_GUARD.maxWriteBytes || Number.POSITIVE_INFINITY;
    const cost = machine.beginEstimate().computeCost(request, { ...options, maxBytes });
    const error = checkCost(cost, isWrite);
    if (error === undefined) return cost;
    // A retry of a write that has already happened gets the original reply, even if that write has enlarged its own input.
    return isWrite && machine.hasOutcome(request.requestId) ? undefined : error;
  }
}
