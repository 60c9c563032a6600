/** Builds entries from trials as a leader does, on a state machine under test. */
import { createHash } from 'node:crypto';
import { SILENT_LOGGER } from '../../../src/base/logger.js';
import { quoinGuard } from '../../../src/commands/internal/scripts/quoin-effects.js';
import { encodeCall } from '../../../src/commands/internal/scripts/script-call.js';
import { MemoryEngine } from '../../../src/engine/memory/memory-engine.js';
import type { Watchdog } from '../../../src/env/env.js';
import { encodeInteger } from '../../../src/keyspace/arguments.js';
import type { BucketDescription } from '../../../src/keyspace/types.js';
import {
  EntryTrial,
  type QueuedLogCommand,
  type TrialCommand,
} from '../../../src/replication/log/scripts/entry-trial.js';
import { type ScriptTier, ScriptWatch } from '../../../src/replication/script-watch.js';
import { BatchBuilder } from '../../../src/store/machine/batch.js';
import { mayRunScript } from '../../../src/store/scripts/trial/runs-script.js';
import { ManualClock, TIMELESS } from '../fakes/manual-env.js';
import { bucketOf, bytes, command, TestMachine, type Word } from './test-machine.js';

const SESSION = 'fedcba9876543210';

/** Returns the arguments of `EVAL source 1 key args...` as they reach the store. */
export function evalWords(source: string, key: Word, ...args: readonly Word[]): [string, ...Word[]] {
  const hash = createHash('sha1').update(source, 'latin1').digest('hex');
  const call = {
    routingKey: bytes(key),
    hash,
    source: bytes(source),
    keys: [bytes(key)],
    rights: Buffer.alloc(0),
  };
  return ['quoin.eval', ...encodeCall({ ...call, args: args.map(bytes) })];
}

export class TrialMachine extends TestMachine {
  readonly watch: ScriptWatch;

  constructor(
    options: { buckets?: readonly BucketDescription[]; watchdog?: Watchdog; timeoutMs?: number } = {},
  ) {
    const { buckets = [{ ...bucketOf(0), slot: 5 }], watchdog = TIMELESS, timeoutMs = 5000 } = options;
    super({
      buckets,
      engine: () => new MemoryEngine(),
    });
    this.watch = new ScriptWatch({ clock: new ManualClock(), watchdog }, SILENT_LOGGER, timeoutMs);
  }

  queue(
    [name, ...words]: readonly [string, ...Word[]],
    bucketId = 0,
    sequence = ++this.sequence,
  ): QueuedLogCommand {
    const [definition, args] = [command(name), words.map(bytes)];
    const requestId = { session: SESSION, sequence, acknowledgedBelow: Math.max(0, sequence - 200) };
    const request = {
      definition,
      bucketId,
      args,
      requestId,
      throughLog: true,
      respond: () => {},
      refuse: () => {},
    };
    const hasScript = mayRunScript(definition, args);
    return {
      bucketId,
      definition,
      args,
      request,
      maintenance: undefined,
      sizeBytes: 0,
      hasScript,
      tier: 'quick',
    };
  }

  try(commands: readonly QueuedLogCommand[], tier: ScriptTier = 'quick'): EntryTrial {
    const trial = new EntryTrial(this.machine, this.watch, this.nowMs, tier);
    trial.run(commands);
    return trial;
  }

  /** Returns an entry whose guard names the current state. */
  encode(commands: readonly TrialCommand[], level = this.level): Buffer {
    const builder = new BatchBuilder();
    builder.addControl(0, quoinGuard, [encodeInteger(this.machine.lastChange.version)]);
    for (const { queued, definition, args } of commands) {
      if (queued.request === undefined) builder.addControl(queued.bucketId, definition, args);
      else builder.add(queued.request.requestId, queued.bucketId, definition, args);
    }
    return builder.take(this.nowMs, level);
  }
}
