/**
 * A blocking command on a connection (`services/blocking`). Later commands queue behind it, but the socket is still read: otherwise
 * the end of the connection would go unnoticed, and the command would take an element for a client that is gone.
 *
 * Invariant: no attempt begins after the user has lost its right or while the connection is held, but what a write in flight has
 * taken is always sent.
 */
import { ErrorReply, NULL_ARRAY, type Reply } from '../../../keyspace/reply.js';
import type { Completion, Request, Route } from '../../../replication/request.js';
import type { RunningWait } from '../../../services/blocking/wait.js';
import type { AccessControl } from '../../auth/access-control.js';
import type { ServerState } from '../server-state.js';
import type { PendingReply } from './pending.js';
import { checkCommandAccess } from './rights.js';
import type { WaitingCommand } from './session.js';

const UNBLOCKED = new ErrorReply('WRONG_ARGUMENTS', 'UNBLOCKED client unblocked via CLIENT UNBLOCK');
/**
 * A sentinel that is never sent. As in Redis, the connection closes without a reply, so that clients retry the command after
 * reconnecting.
 */
const ENDED = ErrorReply.of('SHUTTING_DOWN', 'the connection has ended');

export class ClientWait implements Completion, Route, WaitingCommand {
  /** The wait in progress, or undefined if the command is not waiting. */
  running: RunningWait | undefined;
  isAttempting = false;
  readonly #pending: PendingReply;
  readonly #server: ServerState;
  /** Set when the command has lost its right or its connection. */
  #failure: ErrorReply | undefined;
  /** The attempt that waits for the end of the connection's hold. */
  #held: Request | undefined;

  constructor(pending: PendingReply, server: ServerState) {
    this.#server = server;
    this.#pending = pending;
  }

  get isBlocked(): boolean {
    return this.running?.isBlocked === true;
  }

  get slot(): number | undefined {
    return this.running?.slot;
  }

  unblock(isError: boolean): boolean {
    this.running?.end(isError ? UNBLOCKED : NULL_ARRAY);
    this.#dropHeld(NULL_ARRAY);
    return this.running !== undefined;
  }

  inputEnded(): void {
    this.running?.endUnlessAvailable(ENDED);
    if (this.isBlocked) this.#dropHeld(ENDED);
  }

  end(): void {
    this.#fail(ENDED);
  }

  checkRights(access: AccessControl): void {
    const { owner, entry, args } = this.#pending;
    if (this.#failure !== undefined || entry === undefined) return;
    const denial = checkCommandAccess(owner.session, entry, args, access);
    if (denial !== undefined) this.#fail(denial);
  }

  #fail(failure: ErrorReply): void {
    this.#failure = failure;
    this.running?.end(failure);
    this.#dropHeld(failure);
  }

  #dropHeld(reply: Reply): void {
    const held = this.#held;
    this.#held = undefined;
    held?.completion.complete(reply);
  }

  resume(rejection: ErrorReply | undefined): void {
    if (rejection !== undefined) this.#fail(rejection);
    const held = this.#held;
    this.#held = undefined;
    if (held !== undefined) this.submit(held);
  }

  /** Sends an attempt of the command to the store. */
  submit(request: Request): void {
    this.#withCurrentRights(() => {
      if (this.#failure !== undefined) request.completion.complete(this.#failure);
      else if (!request.definition.isWrite) this.#server.node.data.submit(request);
      else if (this.#pending.owner.session.hold === undefined) this.#attempt(request);
      else this.#held = request;
    });
  }

  #attempt(request: Request): void {
    this.isAttempting = true;
    const complete = (reply: Reply): void => {
      this.isAttempting = false;
      request.completion.complete(reply);
    };
    this.#server.node.data.submit({ ...request, completion: { complete } });
  }

  complete(reply: Reply): void {
    // A read takes nothing, so its result can still be withheld.
    if (this.#pending.isWrite) this.#reply(reply);
    else this.#withCurrentRights(() => this.#reply(this.#failure ?? reply));
  }

  /** Calls back when all changes of users that this node has heard of are applied. */
  #withCurrentRights(then: () => void): void {
    const { node, access } = this.#server;
    const proceed = (): void => {
      access.follow();
      then();
    };
    const held = node.data.channels.mapBarrier.wait();
    if (held === undefined) proceed();
    else void held.then(proceed);
  }

  #reply(reply: Reply): void {
    const pending = this.#pending;
    const { session } = pending.owner;
    session.wait = undefined;
    session.lastActiveMs = performance.now();
    // Time spent blocked does not count as latency.
    if (this.isBlocked || reply === NULL_ARRAY) pending.startedAtMs = session.lastActiveMs;
    if (reply === ENDED) {
      session.link.closeAfterReply();
      pending.silent = true;
      pending.closes = true;
    }
    pending.complete(reply === ENDED ? NULL_ARRAY : reply);
  }
}
