/** Sends Redis commands for the command line: those that only RESP offers, and everything else when no HTTP server is reachable. */
import { QuoinError } from '../../base/errors.js';
import { type NodeAddress, toRedisAddress } from '../../client/discovery/node-selector.js';
import type { CommandArgv } from '../../client/transport/resp-client.js';
import type { RespValue } from '../../client/transport/resp-reader.js';
import { ANY_DATABASE, asArray } from '../redis/connection.js';
import { type RawCall, RespNodes, type RespNodesOptions } from './resp-nodes.js';

export interface CommandsOptions extends RespNodesOptions {
  /** Whether a tunnel or a load balancer is in between, so that learned addresses may be unreachable. */
  readonly isForwarded?: boolean;
}

function parseNodeAddress(value: RespValue | undefined): NodeAddress {
  const [host, port] = asArray(value);
  return toRedisAddress({ host: String(host), port: Number(port) });
}

export class Commands {
  readonly #options: CommandsOptions;
  readonly #nodes: RespNodes;
  readonly #bucket: string | undefined;

  /** `bucket` is the argument for SELECT, or undefined for the default bucket. `nodes` has connections to reuse. */
  constructor(options: CommandsOptions, bucket?: string, nodes = new RespNodes(options)) {
    this.#options = options;
    this.#bucket = bucket;
    this.#nodes = nodes;
  }

  get timeoutMs(): number {
    return this.#options.timeoutMs;
  }

  /** The same connections for another bucket. */
  in(bucket: string | undefined): Commands {
    return new Commands(this.#options, bucket, this.#nodes);
  }

  /** Discovers the other nodes of the cluster, for failover. */
  async findNodes(): Promise<void> {
    const slots = await this.read('CLUSTER', 'SLOTS').catch((error: unknown) => {
      // Not every Redis-protocol server supports clusters. In that case this server is the only node.
      if (error instanceof QuoinError && error.retriable) throw error;
      return [];
    });
    for (const range of asArray(slots))
      for (const node of asArray(range).slice(2)) this.addLearned(parseNodeAddress(node));
  }

  addLearned(node: NodeAddress): void {
    const { selector } = this.#nodes;
    if (this.#options.isForwarded === true) selector.addOnceReachable(node);
    else selector.add(node);
  }

  /** The nodes that `CLUSTER SLOTS` names as masters. */
  async masters(): Promise<readonly NodeAddress[]> {
    const ranges = asArray(await this.read('CLUSTER', 'SLOTS'));
    const masters = ranges.map((range) => parseNodeAddress(asArray(range)[2]));
    return [...new Map(masters.map((node) => [node.url, node])).values()];
  }

  read(...argv: CommandArgv): Promise<RespValue> {
    return this.#run({ commands: [argv], isWrite: false, isIdempotent: false });
  }

  /** Reads what only one node can answer. */
  readAt(node: NodeAddress, ...argv: CommandArgv): Promise<RespValue> {
    return this.#run({ commands: [argv], isWrite: false, isIdempotent: false, node });
  }

  /** Sends a command that is executed at most once. Rejects with OUTCOME_UNKNOWN if it is unclear whether it was. */
  write(...argv: CommandArgv): Promise<RespValue> {
    return this.#run({ commands: [argv], isWrite: true, isIdempotent: false });
  }

  /** Sends idempotent commands that set keys to a given state, and retries until they are answered. */
  async writeIdempotent(commands: readonly CommandArgv[]): Promise<void> {
    await this.#run({ commands, isWrite: true, isIdempotent: true });
  }

  close(): void {
    this.#nodes.close();
  }

  /** Resolves to the reply of the first command. */
  async #run(call: Omit<RawCall, 'bucket'>): Promise<RespValue> {
    const bucket = this.#bucket;
    // A connection selects nothing for this name, so the command would run in the default bucket.
    if (bucket === ANY_DATABASE) throw new QuoinError('UNKNOWN_BUCKET', "no such bucket ''");
    const [reply = null] = await this.#nodes.run({ ...call, bucket });
    return reply;
  }
}
