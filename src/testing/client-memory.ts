/**
 * What connected clients remember of a store, and so must outlive a reset: the scripts that they call by hash, and the stream ids
 * after which they read.
 *
 * Scripts and transactions reach both below any interface of a node, so this class wraps the two functions that they all pass
 * through. Only the thread of the test nodes is affected.
 */
import { submit } from '../api/operations/gateway.js';
import { LIMITS } from '../base/limits.js';
import { ScriptSources } from '../commands/internal/scripts/sources.js';
import { xadd } from '../commands/stream/xadd.js';
import type { Node } from '../node/node.js';

export class ClientMemory {
  readonly #scripts = new Map<string, Buffer>();
  /** The time of each stream's latest entry. */
  readonly #latestIdMs = new Map<string, number>();
  /** The same at the last reset. It is constant in between, so that all replicas generate the same ids. */
  #earlierIdMs = new Map<string, number>();

  /** Call it once in a thread. */
  install(): void {
    const scripts = this.#scripts;
    // oxlint-disable-next-line typescript/unbound-method -- The wrappers pass `this` on.
    const { use, flush } = ScriptSources.prototype;
    ScriptSources.prototype.use = function (hash, source, version): void {
      if (source !== undefined && !scripts.has(hash) && scripts.size < LIMITS.maxKnownScripts)
        scripts.set(hash, Buffer.from(source));
      use.call(this, hash, source, version);
    };
    ScriptSources.prototype.flush = function (version): void {
      scripts.clear();
      flush.call(this, version);
    };
    const add = xadd.execute.bind(xadd);
    const execute: typeof add = (context, args) => {
      // A reset turns the clock back, but the ids of a stream must go on rising.
      const key = args[0]!.toString('latin1');
      const nowMs = Math.max(context.nowMs, (this.#earlierIdMs.get(key) ?? 0) + 1);
      this.#latestIdMs.set(key, Math.max(nowMs, this.#latestIdMs.get(key) ?? 0));
      return add({ ...context, nowMs }, args);
    };
    Object.assign(xadd, { execute });
  }

  /** Prepares the nodes that take over at a reset, through any one of them. */
  async restore(node: Node): Promise<void> {
    const bucket = node.data.bucketByName('default')!;
    await Promise.all(
      [...this.#scripts.values()].map((source) => submit({ node }, 'quoin.load-script', bucket, [source])),
    );
    this.#earlierIdMs = new Map(this.#latestIdMs);
  }
}
