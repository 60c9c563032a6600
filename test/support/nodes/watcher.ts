/** A client that watches a node of a `NodeWorld`. */
import { WatchedKeys } from '../../../sim/checkers/watched-keys.js';
import type { Node } from '../../../src/node/node.js';
import { PositionCodec } from '../../../src/services/watch/position.js';
import type { Watch, WatchEvent } from '../../../src/services/watch/watch.js';

/** Takes all events at once, and checks them. */
export class Watcher {
  readonly events: WatchEvent[] = [];
  readonly keys = new WatchedKeys((key) => key.startsWith('count'));
  failure: unknown;
  watch!: Watch;

  static on(node: Node, { prefix = '', after }: { prefix?: string; after?: string } = {}): Watcher {
    const watcher = new Watcher();
    const take = (): void => {
      try {
        for (const event of watcher.watch.take()) {
          watcher.events.push(event);
          watcher.keys.apply(event);
        }
      } catch (error) {
        watcher.failure = error;
      }
    };
    const bucket = node.data.bucketByName('default')!;
    watcher.watch = node.data.watch(bucket, Buffer.from(prefix), after, () => queueMicrotask(take));
    return watcher;
  }

  get isBegun(): boolean {
    return this.events.length > 0;
  }

  /** `put a=1`, and so on. */
  get changes(): string[] {
    return this.events.flatMap(({ kind, changes }) =>
      kind === 'reset'
        ? ['reset']
        : changes.map(({ type, key, value }) =>
            type === 'put' ? `put ${key.toString()}=${value.toString()}` : `${type} ${key.toString()}`,
          ),
    );
  }
}

export function toPositionText(node: Node, { position }: WatchEvent): string {
  return new PositionCodec(node.status.map()!.clusterId, node.data.bucketByName('default')!.id).write(
    position,
  );
}
