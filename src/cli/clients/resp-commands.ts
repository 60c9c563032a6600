/** Sends Redis commands for the command line: those that only RESP offers, and everything else when no HTTP server is reachable. */
import { QuoinError } from '../../base/errors.js';
import { type NodeAddress, toRedisAddress } from '../../client/discovery/node-selector.js';
import type { Seed } from '../../client/discovery/seeds.js';
import { CallDispatcher } from '../../client/transport/call-dispatcher.js';
import type { RespValue } from '../../client/transport/resp-reader.js';
import type { CommandArgv } from '../../client/transport/resp-transport.js';
import { CommandCall, IdempotentBatchCall } from './resp-calls.js';

export interface CommandsOptions {
  /** The seed addresses, most likely first. The first seed's credentials are used for all nodes. */
  readonly seeds: readonly [Seed, ...Seed[]];
  /** The expected cluster id. If it is undefined, the first seed decides it. */
  readonly clusterId: string | undefined;
  readonly timeoutMs: number;
  /** If true, learned loopback addresses are not dialled. */
  readonly isBehindTunnel?: boolean;
  /** Whether a tunnel or a load balancer is in between, so that learned addresses may be unreachable. */
  readonly isForwarded?: boolean;
}

function asArray(value: RespValue | undefined): readonly RespValue[] {
  return Array.isArray(value) ? value : [];
}

function parseNodeAddress(value: RespValue | undefined): NodeAddress {
  const [host, port] = asArray(value);
  return toRedisAddress({ host: String(host), port: Number(port) });
}

function createDispatcher({ seeds, clusterId, timeoutMs, isBehindTunnel }: CommandsOptions): CallDispatcher {
  const redis = { addresses: seeds, clusterId, isBehindTunnel };
  return new CallDispatcher({ nodes: [], redis, login: seeds[0], timeoutMs, connectsToLeaders: false });
}

export class Commands {
  readonly #options: CommandsOptions;
  readonly #caller: CallDispatcher;
  readonly #bucket: string | undefined;

  /** `bucket` is the argument for SELECT, or undefined for the default bucket. `caller` is an open caller to reuse. */
  constructor(options: CommandsOptions, bucket?: string, caller = createDispatcher(options)) {
    this.#options = options;
    this.#bucket = bucket;
    this.#caller = caller;
  }

  get timeoutMs(): number {
    return this.#options.timeoutMs;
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
    for (const range of asArray(slots))
      for (const node of asArray(range).slice(2)) this.addLearned(parseNodeAddress(node));
  }

  addLearned(node: NodeAddress): void {
    const { nodes } = this.#caller.redis;
    if (this.#options.isForwarded === true) nodes.addOnceReachable(node);
    else nodes.add(node);
  }

  /** The nodes that `CLUSTER SLOTS` names as masters. */
  async masters(): Promise<readonly NodeAddress[]> {
    const ranges = asArray(await this.read('CLUSTER', 'SLOTS'));
    const masters = ranges.map((range) => parseNodeAddress(asArray(range)[2]));
    return [...new Map(masters.map((node) => [node.url, node])).values()];
  }

  read(...argv: CommandArgv): Promise<RespValue> {
    return this.#caller.run(new CommandCall(argv, false, { bucket: this.#bucket }));
  }

  /** Reads what only one node can answer. */
  readAt(node: NodeAddress, ...argv: CommandArgv): Promise<RespValue> {
    return this.#caller.run(new CommandCall(argv, false, { bucket: this.#bucket, node }));
  }

  /** Sends a command that is executed at most once. Rejects with OUTCOME_UNKNOWN if it is unclear whether it was. */
  write(...argv: CommandArgv): Promise<RespValue> {
    return this.#caller.run(new CommandCall(argv, true, { bucket: this.#bucket }));
  }

  /** Sends idempotent commands that set keys to a given state, and retries until they are answered. */
  writeIdempotent(commands: readonly CommandArgv[]): Promise<void> {
    return this.#caller.run(new IdempotentBatchCall(this.#bucket, commands));
  }

  close(): void {
    this.#caller.close();
  }
}
