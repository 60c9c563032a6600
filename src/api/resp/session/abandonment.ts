/**
 * Abandons the connections whose clients may have gone on at another node (`node/failover/late-writes.ts`), or would be served
 * better there (`node/isolation.ts`).
 *
 * Invariants:
 * - an abandoned connection is closed, and no request of it is sent to a log again;
 * - a connection is abandoned only for a log that it needs.
 */
import { ErrorReply } from '../../../keyspace/reply.js';
import type { Request, SendGate, SendVerdict } from '../../../replication/request.js';
import type { ServerState } from '../server-state.js';
import { allowsStaleReads, CUT_OFF, isCutOffRecent, isStranded, movesWhenClosed } from './cut-off.js';
import type { ClientSession } from './session.js';

/** No client receives this error. */
const ABANDONED = ErrorReply.of('OUTCOME_UNKNOWN', 'the connection was closed after a failover');

/** Decides for one connection whether its requests may still be sent. */
export class ConnectionGate implements SendGate {
  #isAbandoned = false;
  readonly #client: ClientSession;
  readonly #server: ServerState;
  readonly #openedAtMs: number;
  /** The logs that the connection has needed since it last changed its bucket. */
  #logs: number[] = [];
  #bucketId = -1;
  #hasWritten = false;

  constructor(client: ClientSession, server: ServerState) {
    this.#client = client;
    this.#server = server;
    this.#openedAtMs = server.absences.noteAccepted();
  }

  check(
    { bucket, definition }: Request,
    logNumber: number,
    submittedAtMs: number,
    nowMs: number,
  ): SendVerdict {
    if (this.#isAbandoned) return ABANDONED;
    const client = this.#client;
    const { isWrite } = definition;
    if (!isWrite && allowsStaleReads(client)) return 'send';
    const { isolation, lateWrites } = this.#server.node.status;
    lateWrites.checkClock(nowMs);
    if (isWrite && client.link.hasLeft && lateWrites.wasDelayed(logNumber, submittedAtMs))
      return this.#abandon();
    // `quoin import` reads error codes too, but repeats its writes without a request id.
    if (!movesWhenClosed(client))
      return isWrite && lateWrites.awaitsEnd(logNumber, submittedAtMs) ? 'hold' : 'send';
    this.#noteUse(bucket.id, logNumber, isWrite);
    if (isolation.isCutOffFromLog(bucket, logNumber))
      return isCutOffRecent(this.#server) ? this.#abandon() : CUT_OFF;
    if (!isWrite) return 'send';
    if (lateWrites.isOutdated(bucket, logNumber, this.#openedAtMs, nowMs)) return this.#abandon();
    return lateWrites.holdsWrite(logNumber, submittedAtMs, nowMs) ? 'hold' : 'send';
  }

  #noteUse(bucketId: number, logNumber: number, isWrite: boolean): void {
    if (bucketId !== this.#bucketId) {
      this.#bucketId = bucketId;
      this.#logs = [];
      this.#hasWritten = false;
    }
    this.#hasWritten ||= isWrite;
    if (!this.#logs.includes(logNumber)) this.#logs.push(logNumber);
  }

  /** Closes the connection now if its next request would close it, so that an idle client reconnects without losing a command. */
  sweep(isAfterAbsence: boolean, nowMs: number): void {
    const client = this.#client;
    if (isStranded(client, this.#server)) this.#abandon();
    if (!movesWhenClosed(client)) return;
    const { isolation, lateWrites } = this.#server.node.status;
    const { bucket, wait } = client;
    const usedLogs = bucket.id === this.#bucketId && !allowsStaleReads(client) ? this.#logs : [];
    const logs = wait?.slot === undefined ? usedLogs : [isolation.getLogNumber(bucket, wait.slot)];
    const isWriter = this.#hasWritten || client.link.pendingWrites > 0;
    const mayMove = wait !== undefined || isCutOffRecent(this.#server);
    const isCutOff = (logNumber: number): boolean => isolation.isCutOffFromLog(bucket, logNumber);
    const isOutdated = (logNumber: number): boolean =>
      lateWrites.isOutdated(bucket, logNumber, this.#openedAtMs, nowMs);
    if (mayMove && logs.length > 0 && logs.every(isCutOff)) this.#abandon();
    if (isAfterAbsence && isWriter && logs.some(isOutdated)) this.#abandon();
  }

  #abandon(): ErrorReply {
    if (!this.#isAbandoned) {
      this.#isAbandoned = true;
      this.#client.link.destroy();
    }
    return ABANDONED;
  }
}
