/** A real node with a capped heap. `send` and `http` reject with the node's error. */
import { expect } from 'vitest';
import { waitFor } from '../../../bench/support/wait.js';
import { splitAddress } from '../../../src/base/network/address.js';
import { type RespArgument, RespClient } from '../../../src/client/transport/resp-client.js';
import { RespError, type RespValue } from '../../../src/client/transport/resp-reader.js';
import { Fleet, type FleetNode, type FleetOptions, TIMEOUT_MS } from '../../support/processes/fleet.js';

export type Words = readonly RespArgument[];

export class ProbedNode {
  /** The probed node is its first one. */
  readonly fleet: Fleet;
  readonly description: FleetNode;
  readonly #heapMb: number;

  static async prepare(heapMb: number, options: FleetOptions = {}): Promise<ProbedNode> {
    return new ProbedNode(await Fleet.prepare({ nodes: 1, ...options }), heapMb);
  }

  private constructor(fleet: Fleet, heapMb: number) {
    this.fleet = fleet;
    this.description = fleet.node('n1');
    this.#heapMb = heapMb;
  }

  async start(...settings: readonly string[]): Promise<void> {
    const wrapper = ['env', `NODE_OPTIONS=--max-old-space-size=${this.#heapMb}`];
    // A busy machine must not end a script before it has reached its limit.
    const words = ['--set', 'limits.scriptTimeout=60s', 'storage.checkpointInterval=10s', ...settings];
    this.fleet.startNode('n1', { wrapper, words });
    await this.fleet.untilReady(['n1']);
  }

  expectAlive(): void {
    expect(this.fleet.process('n1').alive, this.fleet.output()).toBe(true);
  }

  connect(): Promise<RespClient> {
    return RespClient.connect({ ...splitAddress(this.description.resp), timeoutMs: TIMEOUT_MS });
  }

  /** Sends the commands as one pipeline on a new connection, and returns the last reply. */
  async send(...commands: readonly Words[]): Promise<RespValue> {
    const client = await this.connect();
    const replies = await Promise.all(
      commands.map(
        (words) =>
          new Promise<RespValue>((resolve, reject) =>
            client.send(words, (error, reply) => (error === undefined ? resolve(reply) : reject(error))),
          ),
      ),
    ).finally(() => client.close());
    const error = replies.flat().find((reply) => reply instanceof RespError);
    if (error !== undefined) throw error;
    return replies.at(-1) ?? null;
  }

  /** Posts the body, or gets the path if there is none. */
  async http(path: string, body?: unknown, headers: Record<string, string> = {}): Promise<unknown> {
    const post = {
      method: 'POST',
      headers: { 'content-type': 'application/json', ...headers },
      body: JSON.stringify(body),
    };
    const response = await fetch(`http://${this.description.http}${path}`, body === undefined ? {} : post);
    if (!response.ok) throw new Error(await response.text());
    return await response.json();
  }

  /** Returns a number that `INFO` reports. */
  async readInfo(name: string): Promise<number> {
    const info = String(await this.send(['INFO', 'clients', 'stats']));
    return Number(new RegExp(`^${name}:(\\d+)`, 'm').exec(info)?.[1]);
  }

  async untilInfo(name: string, accept: (value: number) => boolean): Promise<void> {
    await waitFor(name, TIMEOUT_MS, async () => accept(await this.readInfo(name)) || undefined, 100);
  }

  async #listIndexes(kind: 'last' | 'durable'): Promise<number[]> {
    const info = String(await this.send(['INFO', 'everything']));
    return [...info.matchAll(new RegExp(`,${kind}=(\\d+)`, 'g'))].map(([, index]) => Number(index));
  }

  /** Waits until a checkpoint has all writes so far. */
  async untilCheckpoint(): Promise<void> {
    const last = await this.#listIndexes('last');
    expect(last).not.toEqual([]);
    const isDurable = async () =>
      (await this.#listIndexes('durable')).every((index, at) => index >= last[at]!) || undefined;
    await waitFor('a checkpoint', TIMEOUT_MS, isDurable, 500);
  }

  async crashAfterCheckpoint(): Promise<void> {
    await this.untilCheckpoint();
    await this.fleet.kill('n1');
  }
}
