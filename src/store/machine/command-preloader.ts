/**
 * Has the engines read the keys of commands from the disk before the commands run (`Engine.preload`). Both methods return false if
 * there is nothing to wait for, and otherwise call `onLoaded` later.
 *
 * Invariant: preloading changes nothing, and no result depends on it, so replicas need not agree on it.
 */
import { DecodeError } from '../../base/encoding/bytes.js';
import { QuoinError } from '../../base/errors.js';
import { checkArity } from '../../commands/arity.js';
import { keyCount, keyIndex, resolveKeyShape } from '../../commands/command-keys.js';
import type { BucketCommand, PreloadView } from '../../commands/definition.js';
import { quoinExec } from '../../commands/internal/scripts/quoin-exec.js';
import { commandById } from '../../commands/registry.js';
import { getIntactRecord } from '../../engine/repair/damage.js';
import type { LogEngineProvider } from '../../keyspace/types.js';
import { BatchCursor } from './batch.js';
import type { BucketKeys } from './key-prefetcher.js';
import { listTransactionCommands } from './work-estimate.js';

interface StagedLoad {
  readonly bucketId: number;
  readonly bucket: BucketKeys;
  readonly stages: Iterator<readonly Buffer[]>;
  readonly isUrgent: boolean;
}

export class CommandPreloader {
  readonly #engines: Pick<LogEngineProvider, 'isCold' | 'noteCommand'>;
  readonly #getBucketKeys: (bucketId: number) => BucketKeys | undefined;

  constructor(
    engines: Pick<LogEngineProvider, 'isCold' | 'noteCommand'>,
    getBucketKeys: (bucketId: number) => BucketKeys | undefined,
  ) {
    this.#engines = engines;
    this.#getBucketKeys = getBucketKeys;
  }

  get isCold(): boolean {
    return this.#engines.isCold === true;
  }

  preloadCommands(commands: Iterable<BucketCommand>, onLoaded: () => void, isUrgent = false): boolean {
    let loadCount = 0;
    const onKeyLoaded = (): void => {
      if (--loadCount === 0) onLoaded();
    };
    for (const { bucketId, definition, args } of commands) {
      this.#engines.noteCommand?.();
      const bucket = this.#getBucketKeys(bucketId);
      if (bucket?.engine.preload === undefined || checkArity(definition, args.length) !== undefined) continue;
      const shape = resolveKeyShape(definition, args);
      for (let n = 0; n < keyCount(shape, args.length); n++) {
        const key = args[keyIndex(shape, n)]!;
        if (bucket.engine.preload(bucket.keyMapping.computeKeyHash(key), key, onKeyLoaded, isUrgent))
          loadCount++;
      }
      const stages = definition.listPreloadStages?.(toPreloadView(bucket), args);
      if (stages !== undefined && this.#preloadStages({ bucketId, bucket, stages, isUrgent }, onKeyLoaded))
        loadCount++;
    }
    return loadCount > 0;
  }

  #preloadStages(load: StagedLoad, onLoaded: () => void): boolean {
    const { bucketId, bucket, stages, isUrgent } = load;
    let loadCount = 0;
    const onKeyLoaded = (): void => {
      if (--loadCount === 0 && !this.#preloadStages(load, onLoaded)) onLoaded();
    };
    // The bucket may have been dropped while the last stage was loading.
    while (loadCount === 0 && this.#getBucketKeys(bucketId) === bucket) {
      const keys = takeStage(stages);
      if (keys === undefined) break;
      for (const key of keys)
        if (
          bucket.engine.preload?.(bucket.keyMapping.computeKeyHash(key), key, onKeyLoaded, isUrgent) === true
        )
          loadCount++;
    }
    return loadCount > 0;
  }

  /** Entries load one after the other, so a follower would fall behind if each waited for all reads of its node. */
  preloadEntry(payload: Buffer, includesReads: boolean, onLoaded: () => void): boolean {
    return this.preloadCommands(listEntryCommands(payload, includesReads), onLoaded, true);
  }
}

function toPreloadView({ engine, keyMapping }: BucketKeys): PreloadView {
  return {
    find: (key) => getIntactRecord(engine, keyMapping.computeKeyHash(key), key),
    walkOrder: (range, isReverse, visitor) =>
      engine.keyOrder?.isBuilt === true && engine.keyOrder.walk(range, isReverse, visitor),
  };
}

function takeStage(stages: StagedLoad['stages']): readonly Buffer[] | undefined {
  try {
    const stage = stages.next();
    return stage.done === true ? undefined : stage.value;
  } catch (error) {
    // The command meets a damaged store again when it runs, and reports it.
    if (error instanceof QuoinError) return undefined;
    throw error;
  }
}

function* listEntryCommands(payload: Buffer, includesReads: boolean): Generator<BucketCommand> {
  try {
    for (const cursor = new BatchCursor(payload); cursor.next();) {
      const { bucketId, args } = cursor;
      const definition = commandById(cursor.commandId);
      if (definition === quoinExec) yield* listTransactionCommands(args);
      else if (definition !== undefined && (definition.isWrite || includesReads))
        yield { bucketId, definition, args };
    }
  } catch (error) {
    // Some entries have no commands, and a damaged one is reported when it is applied.
    if (!(error instanceof DecodeError)) throw error;
  }
}
