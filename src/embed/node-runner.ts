/**
 * The node's side of an embedded node: starts it, answers the application's messages, and reports its state.
 *
 * A node that learns of its removal ends, unless it joins again as a new node, at the same addresses and behind the same handles:
 *
 * | the removal | then the node |
 * |---|---|
 * | was requested by `leave` in this run | ends without an error |
 * | was decided before this run, or concerns an ephemeral node | joins again |
 * | was decided by an operator during this run | ends with NODE_REMOVED |
 */

import { setTimeout as delay } from 'node:timers/promises';
import { REAL_WAIT_CLOCK } from '../api/operations/wait-clock.js';
import { type ServedNode, serveNode } from '../api/serve.js';
import { isEphemeralId } from '../base/ephemeral-ids.js';
import { QuoinError } from '../base/errors.js';
import { RevisionWriter } from '../base/key-revisions.js';
import type { Logger } from '../base/logger.js';
import type { NodeConfiguration } from '../config/types.js';
import type { OffPool } from '../env/real/background/off-pool.js';
import { ensureBucket } from '../node/ensure-bucket.js';
import type { Node } from '../node/node.js';
import { writeBackupFile } from './backup-file.js';
import { CallHost } from './call-host.js';
import { identifyDataFile } from './local-reads/file-reader.js';
import { LeaseGranter } from './local-reads/lease-granter.js';
import { Mailbox } from './mailbox/mailbox.js';
import { MailboxListener } from './mailbox/mailbox-listener.js';
import { NodeMailbox } from './mailbox/node-mailbox.js';
import { listTransferables } from './packet.js';
import type { EmbeddedNodeRequest, FromWorker, ToWorker, WorkerStart } from './protocol.js';
import { isRemoval, prepareRejoin } from './rejoin.js';
import { toThreadSocket } from './thread-socket.js';
import { explainNotLeft, explainNotReady } from './wait-reasons.js';
import { toFailure } from './worker-failure.js';
import { workerLogger } from './worker-logger.js';

const POLL_MS = 20;
/** A node without ports waits for nothing but its disk. */
const PORTLESS_POLL_MS = 2;
/** A wait counts as lasting after this time. Elections and the start of other nodes usually take less. */
const LASTING_MS = 10_000;
/** An ephemeral node that stops waits this long for its removal. After that the cluster removes it by itself. */
const EPHEMERAL_LEAVE_MS = 2000;

export type Post = (message: FromWorker, transfer?: readonly ArrayBuffer[]) => void;

export class NodeRunner {
  readonly #post: Post;
  readonly #logger: Logger;
  readonly #configuration: NodeConfiguration;
  readonly #isEphemeral: boolean;
  readonly #opensPorts: boolean;
  readonly #sharedLock: WorkerStart['sharedLock'];
  readonly #unsharedLock: WorkerStart['unsharedLock'];
  readonly #offPool: OffPool | undefined;
  readonly #mailbox: NodeMailbox | undefined;
  readonly #revisions: RevisionWriter | undefined;
  #admitAttached: ServedNode['admitAttached'];
  #acceptResp: ServedNode['acceptResp'];
  readonly #stopRequested: Promise<undefined>;
  readonly #requests = new Map<number, AbortController>();
  /** Messages that wait for the node to start. */
  readonly #early: ToWorker[] = [];
  #requestStop: () => void = () => {};
  #isStopRequested = false;
  #isLeaveRequested = false;
  /** Undefined while the node is starting or stopping. */
  #node: Node | undefined;
  /** During a rejoin this is still the host of the stopped node, which rejects calls with a retriable error. */
  #host: CallHost | undefined;
  #findExposure: ServedNode['findPasswordWarning'] | undefined;
  #isReady = false;
  /** Whether the node has been ready, and not leaving, in this run. */
  #wasMember: boolean;
  #poll: NodeJS.Timeout | undefined;
  #wait: { reason: string | undefined; sinceMs: number; isLasting: boolean } = {
    reason: undefined,
    sinceMs: 0,
    isLasting: false,
  };

  constructor(
    { configuration, logLevel, opensPorts = true, sharedLock, unsharedLock, mailbox, revisions }: WorkerStart,
    post: Post,
    offPool?: OffPool,
  ) {
    this.#offPool = offPool;
    this.#post = post;
    this.#mailbox = mailbox && new NodeMailbox(new Mailbox(mailbox));
    this.#revisions = revisions && new RevisionWriter(revisions);
    this.#opensPorts = opensPorts;
    this.#sharedLock = sharedLock;
    this.#unsharedLock = unsharedLock;
    // A restart continues the run, so a removal meanwhile does not clear the directory. A node without ports joins no cluster.
    this.#wasMember = unsharedLock !== undefined;
    this.#logger = workerLogger(logLevel, (level, fields, message) =>
      post({ kind: 'log', level, fields, message }),
    );
    this.#configuration = configuration;
    this.#isEphemeral = isEphemeralId(configuration.node.id);
    this.#stopRequested = new Promise((resolve) => {
      this.#requestStop = () => resolve(undefined);
    });
  }

  /** Serves until the node is told to stop, has left or fails. The last message says which. Never rejects. */
  async run(): Promise<void> {
    try {
      await this.#serveUntilEnd();
      this.#post({ kind: 'stopped' });
    } catch (error) {
      this.#post({ kind: 'failed', error: toFailure(error) });
    }
  }

  receive(message: ToWorker): void {
    this.#mailbox?.noteReceived();
    this.#handle(message);
  }

  fail(cause: Error): void {
    this.#node?.fail(cause);
  }

  #handle(message: ToWorker): void {
    if (message.kind === 'stop') {
      this.#isStopRequested = true;
      this.#requestStop();
    } else if (message.kind === 'calls' && this.#host !== undefined) this.#host.receive(message.packet);
    else if (message.kind === 'calls' || this.#node === undefined) this.#early.push(message);
    else if (message.kind === 'request') void this.#handleRequest(message.id, message.request, this.#node);
    else if (message.kind === 'connect') this.#acceptResp?.(toThreadSocket(message.port));
    else {
      this.#requests.get(message.id)?.abort();
      this.#host?.cancel(message.id);
    }
  }

  async #serveUntilEnd(): Promise<void> {
    for (let configuration: NodeConfiguration | undefined = this.#configuration; ;) {
      try {
        await this.#serve(configuration);
        return;
      } catch (error) {
        if (!isRemoval(error)) throw error;
        if (this.#isLeaveRequested) this.#post({ kind: 'left' });
        if (this.#isLeaveRequested || this.#isStopRequested) return;
        if (this.#wasMember && !this.#isEphemeral) throw error;
        configuration = prepareRejoin(this.#configuration, this.#logger);
        if (configuration === undefined) throw error;
      }
    }
  }

  async #serve(configuration: NodeConfiguration): Promise<void> {
    const served = await serveNode(configuration, this.#logger, {
      opensPorts: this.#opensPorts,
      sharedLock: this.#sharedLock,
      heldLock: this.#unsharedLock,
      offPool: this.#offPool,
      revisions: this.#revisions,
    });
    this.#admitAttached = served.admitAttached;
    this.#acceptResp = served.acceptResp;
    this.#findExposure = served.findPasswordWarning;
    const { node, addresses } = served;
    const host = new CallHost(
      node,
      configuration.limits,
      (packet) => this.#post({ kind: 'answers', packet }, listTransferables(packet)),
      REAL_WAIT_CLOCK,
      this.#mailbox && new MailboxListener(this.#mailbox, node),
      this.#revisions &&
        new LeaseGranter({
          node,
          revisions: this.#revisions,
          identifyFile: () => identifyDataFile(configuration.node.dataDir, served.isLost ?? (() => true)),
          onLeasesEnded: () => this.#post({ kind: 'leases-ended' }),
        }),
    );
    this.#node = node;
    this.#host = host;
    this.#isReady = false;
    this.#post({ kind: 'started', addresses });
    this.#startPolling(node);
    for (const message of this.#early.splice(0)) this.#handle(message);
    const failure = await Promise.race([this.#stopRequested, served.ended]);
    this.#node = undefined;
    if (failure === undefined && this.#isEphemeral) await leaveQuickly(served);
    this.#stopPolling();
    await served.stop();
    // Send the responses to requests that the stop has ended before the final message.
    host.flush();
    if (failure !== undefined) throw failure;
    // The stop itself may find the directory lost.
    const late = await Promise.race([served.ended, Promise.resolve(undefined)]);
    if (late instanceof QuoinError && late.code === 'DIRECTORY_LOST') throw late;
  }

  async #handleRequest(id: number, request: EmbeddedNodeRequest, node: Node): Promise<void> {
    const ending = new AbortController();
    this.#requests.set(id, ending);
    try {
      if (request.kind === 'leave') await this.#leave(node, ending.signal);
      else if (request.kind === 'backup')
        for (const warning of await writeBackupFile(
          () => node.admin.backups.make({ buckets: undefined, everyMs: undefined }),
          request.file,
          ending.signal,
        ))
          this.#post({ kind: 'warning', message: `${request.file}: ${warning}` });
      else if (request.kind === 'apply-bucket') await node.admin.buckets.apply(request.bucket);
      else await ensureBucket(node, request.bucket);
      this.#post({ kind: 'reply', id });
    } catch (error) {
      this.#post({ kind: 'reply', id, error: toFailure(error) });
    } finally {
      this.#requests.delete(id);
    }
  }

  async #leave(node: Node, signal: AbortSignal): Promise<void> {
    // The flag stays set after an abort, because the cluster may have decided the removal.
    this.#isLeaveRequested = true;
    this.#startPolling(node);
    try {
      await node.leave(signal);
    } catch (error) {
      if (error instanceof QuoinError && (error.code === 'LAST_NODE' || error.code === 'NOT_SUPPORTED'))
        this.#isLeaveRequested = false;
      throw error;
    }
  }

  #startPolling(node: Node): void {
    this.#poll ??= setInterval(() => this.#check(node), this.#opensPorts ? POLL_MS : PORTLESS_POLL_MS);
  }

  #stopPolling(): void {
    clearInterval(this.#poll);
    this.#poll = undefined;
  }

  #check(node: Node): void {
    if (this.#isReady) {
      const isLeaving =
        this.#isLeaveRequested && (node.status.lifecycle.isLeaving || this.#requests.size > 0);
      this.#report(isLeaving ? explainNotLeft(node) : undefined);
      if (!isLeaving) this.#stopPolling();
      return;
    }
    const reason = explainNotReady(node);
    this.#report(reason);
    if (reason !== undefined) return;
    this.#isReady = true;
    this.#wasMember = !node.status.lifecycle.isLeaving;
    const exposure = this.#findExposure?.();
    if (exposure !== undefined) this.#post({ kind: 'warning', message: exposure });
    this.#post({ kind: 'ready' });
    this.#admitAttached?.();
  }

  #report(reason: string | undefined): void {
    const nowMs = performance.now();
    if (reason !== this.#wait.reason) this.#wait = { reason, sinceMs: nowMs, isLasting: false };
    else if (reason === undefined || this.#wait.isLasting || nowMs - this.#wait.sinceMs < LASTING_MS) return;
    else this.#wait.isLasting = true;
    this.#post({ kind: 'waiting', reason, isLasting: this.#wait.isLasting });
  }
}

async function leaveQuickly({ node, ended }: ServedNode): Promise<void> {
  if (node.status.state().phase !== 'serving') return;
  const ending = new AbortController();
  const { signal } = ending;
  const removed = node.leave(signal).then(() => ended);
  // The reply to the request can be lost with the links, which the other nodes close at the removal.
  await Promise.race([removed, ended, delay(EPHEMERAL_LEAVE_MS, undefined, { signal })]).catch(
    () => undefined,
  );
  ending.abort();
}
