/** A Redis client in virtual time. Like ioredis, it reconnects when its connection closes, and sends the unanswered commands again. */
import { ServerSocket } from '../../../sim/resp/server-socket.js';
import { RespError, RespReader, type RespValue } from '../../../src/client/transport/resp-reader.js';
import type { NodeWorld } from '../../support/nodes/nodes.js';

const RECONNECT_MS = 50;

interface Call {
  readonly command: string;
  readonly onReply: (reply: RespValue) => void;
}

export class VirtualRedisClient {
  /** How often a node has closed the connection. */
  closes = 0;
  readonly errors: string[] = [];
  readonly unanswered: Call[] = [];
  readonly #world: NodeWorld;
  #machine: number;
  #socket: ServerSocket | undefined;

  constructor(world: NodeWorld, machine: number) {
    this.#world = world;
    this.#machine = machine;
    this.#connect();
  }

  send(command: string, onReply: Call['onReply'] = () => {}): void {
    this.sendPipeline([command], onReply);
  }

  sendPipeline(commands: readonly string[], onReply: Call['onReply'] = () => {}): void {
    for (const command of commands) this.unanswered.push({ command, onReply });
    this.#emit('data', Buffer.from(`${commands.join('\r\n')}\r\n`));
  }

  /** Gives up the node, and goes on at another. A FIN that is not sent stands for one that arrives too late. */
  moveTo(machine: number, sendsFin: boolean): void {
    if (sendsFin) this.#emit('end');
    this.#machine = machine;
    this.#connect();
  }

  #emit(event: 'data' | 'end', bytes?: Buffer): void {
    const socket = this.#socket;
    this.#world.scheduler.schedule(0, this.#world.machines[this.#machine]!.process, () => {
      if (socket?.destroyed === false) socket.emit(event, bytes);
    });
  }

  #connect(): void {
    const { scheduler, machines, nodes } = this.#world;
    const { process } = machines[this.#machine]!;
    const reader = new RespReader((reply) => {
      if (reply instanceof RespError) this.errors.push(reply.message);
      this.unanswered.shift()!.onReply(reply);
    });
    const socket: ServerSocket = new ServerSocket(
      (bytes) => {
        if (socket === this.#socket && !socket.destroyed) reader.push(Buffer.from(bytes));
      },
      (callback) => void scheduler.schedule(0, process, callback),
    );
    socket.once('close', () => {
      if (socket !== this.#socket) return;
      this.closes++;
      scheduler.schedule(RECONNECT_MS, undefined, () => {
        if (socket === this.#socket) this.#connect();
      });
    });
    this.#socket = socket;
    socket.connectTo(nodes.get(this.#machine)!);
    const commands = this.unanswered.map(({ command }) => `${command}\r\n`);
    if (commands.length > 0) this.#emit('data', Buffer.from(commands.join('')));
  }
}
