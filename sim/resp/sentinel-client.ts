/**
 * A Redis client that follows the Sentinels, as ioredis does with the options of `docs/start/failover.md`. It looks up the master,
 * subscribes to `+switch-master` at every node, and leaves the master shortly after that event. It sends all commands without a
 * reply again on its next connection. It keeps its subscriptions until it has that connection.
 *
 * Invariant: each command gets one reply, in order.
 */
import { RespReader, type RespValue } from '../../src/client/transport/resp-reader.js';
import type { Timer } from '../../src/env/env.js';
import type { NodeServer } from '../../src/node/types.js';
import { acceptsSentinelClients, ServerSocket } from './server-socket.js';

const LATENCY_MS = 0.2;
/** `disconnectTimeout`, `retryStrategy`, `sentinelCommandTimeout` and `socketTimeout`. */
const DISCONNECT_MS = 100;
const RETRY_MS = 100;
const SENTINEL_TIMEOUT_MS = 1000;
const SOCKET_TIMEOUT_MS = 30_000;
/** `sentinelReconnectStrategy`. */
const RESUBSCRIBE_MS = 1000;
/** The interval at which the client notices that its master's process has died. */
const CHECK_MS = 100;

/** The nodes, by the numbers of their machines. */
export interface SentinelSite {
  readonly size: number;
  readonly nowMs: number;
  findServer(machine: number): NodeServer | undefined;
  /** Runs `work` as an event of the machine's process. */
  within(machine: number, work: () => void): void;
  later(delayMs: number, callback: () => void): Timer;
}

interface Call {
  readonly command: string;
  readonly onReply: (reply: RespValue, sends: number) => void;
  sends: number;
}

class Link {
  readonly #site: SentinelSite;
  readonly #machine: number;
  readonly #server: NodeServer | undefined;
  readonly #socket: ServerSocket;
  #isDestroyed = false;

  constructor(
    site: SentinelSite,
    machine: number,
    onReply: (reply: RespValue) => void,
    onClose = (): void => {},
  ) {
    this.#site = site;
    this.#machine = machine;
    const server = site.findServer(machine);
    this.#server = server && acceptsSentinelClients(server) ? server : undefined;
    let isNamed = false;
    const reader = new RespReader((reply) => {
      if (isNamed && !this.#isDestroyed) onReply(reply);
      isNamed = true;
    });
    this.#socket = new ServerSocket(
      (bytes) => {
        const copy = Buffer.from(bytes);
        site.later(LATENCY_MS, () => reader.push(copy));
      },
      (callback) => this.#atNode(callback),
    );
    const close = (): void => {
      site.later(LATENCY_MS, () => {
        if (!this.#isDestroyed) onClose();
      });
    };
    this.#socket.once('close', close);
    if (this.#server === undefined) close();
    else this.#socket.connectTo(this.#server);
    this.send('CLIENT SETINFO LIB-NAME ioredis');
  }

  get isOpen(): boolean {
    return this.#isAlive && !this.#socket.destroyed;
  }

  get #isAlive(): boolean {
    return this.#server !== undefined && this.#site.findServer(this.#machine) === this.#server;
  }

  send(command: string): void {
    this.#emit('data', Buffer.from(`${command}\r\n`));
  }

  /** Sends a FIN. Replies still arrive. */
  end(): void {
    this.#emit('end');
  }

  destroy(): void {
    this.#isDestroyed = true;
    this.#atNode(() => {
      if (!this.#socket.destroyed) this.#socket.destroy();
    });
  }

  #emit(event: 'data' | 'end', bytes?: Buffer): void {
    this.#atNode(() => {
      if (!this.#socket.destroyed) this.#socket.emit(event, bytes);
    });
  }

  #atNode(work: () => void): void {
    if (this.#isAlive) this.#site.within(this.#machine, work);
  }
}

export class SentinelClient {
  /** The machines that the client has used as its master, in order. */
  readonly masters: number[] = [];
  /** Called when an event arrives during a look-up, which ends ioredis before 6.2 for good. This client goes on. */
  onEnd = (): void => {};
  readonly #site: SentinelSite;
  readonly #calls: Call[] = [];
  #sentinel = 0;
  #master: Link | undefined;
  #subscriptions: Link[] = [];
  #isReady = false;
  #isLookingUp = false;
  #subscribedAtMs = 0;
  #heardAtMs = 0;
  #timer: Timer | undefined;

  constructor(site: SentinelSite) {
    this.#site = site;
    this.#findMaster();
  }

  get unanswered(): number {
    return this.#calls.length;
  }

  /** `onReply` also gets the number of times that the command was sent. */
  send(command: string, onReply: Call['onReply']): void {
    const call = { command, onReply, sends: 0 };
    if (this.#calls.push(call) === 1) this.#heardAtMs = this.#site.nowMs;
    if (this.#isReady) this.#write(call);
  }

  #write(call: Call): void {
    call.sends++;
    this.#master?.send(call.command);
  }

  #wait(delayMs: number, callback: () => void): void {
    this.#timer?.cancel();
    this.#timer = this.#site.later(delayMs, callback);
  }

  #findMaster(): void {
    const site = this.#site;
    this.#isLookingUp = true;
    const tryNext = (): void => {
      link.destroy();
      this.#sentinel = (this.#sentinel + 1) % site.size;
      this.#wait(this.#sentinel === 0 ? RETRY_MS : 0, () => this.#findMaster());
    };
    const onReply = (reply: RespValue): void => {
      const address = Array.isArray(reply) ? reply.map(String).join(':') : undefined;
      const machine = this.#listMachines().find(
        (one) => site.findServer(one)?.status.self().resp === address,
      );
      if (
        address === undefined ||
        machine === undefined ||
        !acceptsSentinelClients(site.findServer(machine)!)
      )
        tryNext();
      else {
        link.destroy();
        this.#connect(machine);
      }
    };
    const link = new Link(site, this.#sentinel, onReply, tryNext);
    link.send('SENTINEL get-master-addr-by-name mymaster');
    this.#wait(SENTINEL_TIMEOUT_MS, tryNext);
  }

  #listMachines(): number[] {
    return Array.from({ length: this.#site.size }, (_, machine) => machine);
  }

  #connect(machine: number): void {
    if (this.masters.at(-1) !== machine) this.masters.push(machine);
    this.#isLookingUp = false;
    this.#unsubscribe();
    let isChecked = false;
    const onReply = (reply: RespValue): void => {
      this.#heardAtMs = this.#site.nowMs;
      const call = isChecked ? this.#calls.shift() : undefined;
      call?.onReply(reply, call.sends);
      if (isChecked) return;
      isChecked = true;
      this.#isReady = this.#subscriptions.length > 0;
      if (this.#isReady) for (const waiting of this.#calls) this.#write(waiting);
    };
    this.#master = new Link(this.#site, machine, onReply, () => this.#reconnect());
    this.#heardAtMs = this.#site.nowMs;
    // This stands for the check that the server is ready.
    this.#master.send('PING');
    this.#renewSubscriptions();
    this.#check();
  }

  #check(): void {
    const isSilent = this.#calls.length > 0 && this.#site.nowMs - this.#heardAtMs >= SOCKET_TIMEOUT_MS;
    if (isSilent || this.#master?.isOpen !== true) {
      this.#reconnect();
      return;
    }
    if (this.#site.nowMs - this.#subscribedAtMs >= RESUBSCRIBE_MS) this.#renewSubscriptions();
    this.#wait(CHECK_MS, () => this.#check());
  }

  #renewSubscriptions(): void {
    this.#subscribedAtMs = this.#site.nowMs;
    this.#subscriptions = this.#listMachines().map((machine) => {
      const link = this.#subscriptions[machine];
      return link?.isOpen === true ? link : this.#subscribe(machine);
    });
  }

  #subscribe(machine: number): Link {
    const link = new Link(this.#site, machine, (reply) => {
      if (!Array.isArray(reply) || String(reply[0]) !== 'message') return;
      this.#unsubscribe();
      if (this.#isLookingUp) this.onEnd();
      if (this.#master === undefined) return;
      this.#isReady = false;
      this.#master.end();
      this.#wait(DISCONNECT_MS, () => this.#reconnect());
    });
    link.send('SUBSCRIBE +switch-master');
    return link;
  }

  #unsubscribe(): void {
    for (const link of this.#subscriptions.splice(0)) link.destroy();
  }

  #reconnect(): void {
    this.#isReady = false;
    this.#master?.destroy();
    this.#master = undefined;
    this.#wait(RETRY_MS, () => this.#findMaster());
  }
}
