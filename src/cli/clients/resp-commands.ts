/** Sends Redis commands for the command line: those that only RESP offers, and everything else when no HTTP server is reachable. */
import { QuoinError } from '../../base/errors.js';
import { type NodeAddress, redisAddressOf } from '../../client/discovery/node-choice.js';
import type { Seed } from '../../client/discovery/seeds.js';
import { Caller } from '../../client/transport/caller.js';
import type { RespValue } from '../../client/transport/resp-reader.js';
import type { Words } from '../../client/transport/resp-transport.js';
import { CommandCall, StateCall } from './resp-calls.js';

export interface CommandsOptions {
  /** The seed addresses, most likely first. The first seed's credentials are used for all nodes. */
  readonly seeds: readonly [Seed, ...Seed[]];
  /** The expected cluster id. If it is undefined, the id is not checked. */
  readonly clusterId: string | undefined;
  readonly timeoutMs: number;
  /** Whether to spread calls over all nodes. Default: the first node that responds gets all of them. */
  readonly goesRound?: boolean;
}

function itemsOf(value: RespValue | undefined): readonly RespValue[] {
  return Array.isArray(value) ? value : [];
}

function nodeIn(value: RespValue | undefined): NodeAddress {
  const [host, port] = itemsOf(value);
  return redisAddressOf({ host: String(host), port: Number(port) });
}

function callerOf({ seeds, clusterId, timeoutMs, goesRound = false }: CommandsOptions): Caller {
  const redis = { places: seeds, clusterId, goesRound };
  return new Caller({ nodes: [], redis, login: seeds[0], timeoutMs, linksLeaders: false });
}

export class Commands {
  readonly #options: CommandsOptions;
  readonly #caller: Caller;
  readonly #bucket: string | undefined;

  /** `bucket` is the argument for SELECT, or undefined for the default bucket. `caller` is an open caller to reuse. */
  constructor(options: CommandsOptions, bucket?: string, caller = callerOf(options)) {
    this.#options = options;
    this.#bucket = bucket;
    this.#caller = caller;
  }

  /** The same connections for another bucket. */
  in(bucket: string | undefined): Commands {
    return new Commands(this.#options, bucket, this.#caller);
  }

  /** Discovers the other nodes of the cluster, for failover. */
  async findNodes(): Promise<void> {
    const slots = await this.read('CLUSTER', 'SLOTS').catch((error: unknown) => {
      // Not every Redis-protocol server supports clusters. In that case this server is the only node.
      if (error instanceof QuoinError && error.retriable) throw error;
      return [];
    });
    for (const range of itemsOf(slots))
      for (const node of itemsOf(range).slice(2)) this.#caller.redis.nodes.add(nodeIn(node));
  }

  /** The nodes that `CLUSTER SLOTS` names as masters. */
  async masters(): Promise<readonly NodeAddress[]> {
    const ranges = itemsOf(await this.read('CLUSTER', 'SLOTS'));
    const masters = ranges.map((range) => nodeIn(itemsOf(range)[2]));
    return [...new Map(masters.map((node) => [node.url, node])).values()];
  }

  read(...words: Words): Promise<RespValue> {
    return this.#caller.run(new CommandCall(words, false, { bucket: this.#bucket }));
  }

  /** Reads what only one node can answer. */
  readAt(node: NodeAddress, ...words: Words): Promise<RespValue> {
    return this.#caller.run(new CommandCall(words, false, { bucket: this.#bucket, node }));
  }

  /** Sends a command that is executed at most once. Rejects with OUTCOME_UNKNOWN if it is unclear whether it was. */
  write(...words: Words): Promise<RespValue> {
    return this.#caller.run(new CommandCall(words, true, { bucket: this.#bucket }));
  }

  /** Sends idempotent commands that set keys to a given state, and retries until they are answered. */
  bring(commands: readonly Words[]): Promise<void> {
    return this.#caller.run(new StateCall(this.#bucket, commands));
  }

  close(): void {
    this.#caller.close();
  }
}
