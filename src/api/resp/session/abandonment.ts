/**
 * Abandons the connections whose clients may have gone on at another node (`node/failover/late-writes.ts`), or would be served
 * better there (`node/isolation.ts`).
 *
 * Invariants:
 * - no write of an abandoned connection is sent to a log again. The connection closes once it has answered what has run
 *   (`last-replies.ts`), but does not wait for a log from which the node is cut off;
 * - a connection is abandoned only for a log that it needs.
 */
import type { Request, SendGate, SendVerdict } from '../../../replication/request.js';
import type { ServerState } from '../server-state.js';
import { allowsStaleReads, CUT_OFF, isCutOffRecent, isStranded } from './cut-off.js';
import { type ClientSession, movesWhenClosed } from './session.js';

/** Decides for one connection whether its requests may still be sent. */
export class ConnectionGate implements SendGate {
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

  get stopsLateWrites(): boolean {
    return movesWhenClosed(this.#client);
  }

  check(
    { bucket, definition }: Request,
    logNumber: number,
    submittedAtMs: number,
    nowMs: number,
  ): SendVerdict {
    const client = this.#client;
    const { isWrite } = definition;
    if (!isWrite && allowsStaleReads(client)) return 'send';
    const { isolation, lateWrites } = this.#server.node.status;
    lateWrites.checkClock(nowMs);
    const { link } = client;
    // `quoin import` reads error codes too, but repeats its writes without a request id.
    const mayMove = movesWhenClosed(client);
    if (mayMove) this.#noteUse(bucket.id, logNumber, isWrite);
    if (isWrite && link.hasLeft && lateWrites.wasDelayed(logNumber, submittedAtMs)) link.abandon();
    if ((mayMove || link.isAbandoned) && isolation.isCutOffFromLog(bucket, logNumber)) {
      if (isCutOffRecent(this.#server)) link.abandon();
      return CUT_OFF;
    }
    if (!isWrite) return 'send';
    if (mayMove && lateWrites.isOutdated(bucket, logNumber, this.#openedAtMs, nowMs)) link.abandon();
    if (link.isAbandoned) return 'cancel';
    const isHeld = mayMove
      ? lateWrites.holdsWrite(logNumber, submittedAtMs, nowMs)
      : lateWrites.awaitsEnd(logNumber, submittedAtMs);
    return isHeld ? 'hold' : 'send';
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
    if (isStranded(client, this.#server)) client.link.abandon();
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
    if (mayMove && logs.length > 0 && logs.every(isCutOff)) client.link.abandon();
    if (isAfterAbsence && isWriter && logs.some(isOutdated)) client.link.abandon();
  }
}
