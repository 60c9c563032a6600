/** One replica of bucket `default` on real files, without a log or a network. It counts the processor time of each stage of a write. */
import { HIGHEST_LEVEL, THIS_RELEASE } from '../../src/base/levels.js';
import { SILENT_LOGGER } from '../../src/base/logger.js';
import { NodeLevel } from '../../src/base/node-level.js';
import { SLOT_COUNT } from '../../src/base/slots.js';
import { quoinGuard } from '../../src/commands/internal/scripts/quoin-effects.js';
import { commandByName } from '../../src/commands/registry.js';
import { openStores } from '../../src/engine/disk/open-stores.js';
import { EngineHost } from '../../src/engine/engine-host.js';
import type { Watchdog } from '../../src/env/env.js';
import { RealClock } from '../../src/env/real/clock.js';
import { RealDisk } from '../../src/env/real/disk.js';
import { encodeInteger } from '../../src/keyspace/arguments.js';
import { encodeBucket } from '../../src/keyspace/bucket-codec.js';
import { ErrorReply } from '../../src/keyspace/reply.js';
import type { BucketDescription } from '../../src/keyspace/types.js';
import {
  asLogged,
  EntryTrial,
  type QueuedLogCommand,
  type TrialCommand,
} from '../../src/replication/log/scripts/entry-trial.js';
import { ScriptWatch } from '../../src/replication/script-watch.js';
import { BatchBuilder } from '../../src/store/machine/batch.js';
import type { GroupStateMachine } from '../../src/store/machine/group-state-machine.js';
import { createStateMachine } from '../../src/store/machine/state-machine.js';
import { mayRunScript } from '../../src/store/scripts/trial/runs-script.js';

const BUCKET: BucketDescription = {
  id: 0,
  name: 'default',
  replication: 'raft',
  engine: 'lmdb',
  ttlMs: 0,
  slot: 5,
};
const SESSION = '0123456789abcdef';
/** Time stands still for scripts, so that a busy machine does not change how commands are batched. */
const NO_WATCHDOG: Watchdog = {
  nowMs: () => 0,
  run(_limitMs, work) {
    work();
    return 'done';
  },
};

/** A command of the store. */
export interface Command {
  readonly name: string;
  readonly args: readonly Buffer[];
}

/** Microseconds of processor time, of all threads. Only a leader runs trials. */
export interface Costs {
  trial: number;
  apply: number;
  checkpoint: number;
}

function readProcessorUs(): number {
  const { user, system } = process.cpuUsage();
  return user + system;
}

export class Replica {
  #costs: Costs = { trial: 0, apply: 0, checkpoint: 0 };
  readonly #engines: EngineHost;
  readonly #machine: GroupStateMachine;
  readonly #watch: ScriptWatch;
  readonly #builder = new BatchBuilder();
  readonly #nowMs = Date.now();
  #index = 0;
  #sequence = 0;

  constructor(directory: string) {
    const clock = new RealClock();
    const openDiskStore = () => openStores({ directory, clock, disk: new RealDisk() });
    this.#engines = new EngineHost({ openDiskStore, clock });
    this.#watch = new ScriptWatch({ clock, watchdog: NO_WATCHDOG }, SILENT_LOGGER, 1);
    this.#machine = createStateMachine({
      group: 1,
      slots: [{ first: 0, last: SLOT_COUNT - 1 }],
      engines: this.#engines,
      nodeLevel: new NodeLevel(THIS_RELEASE, HIGHEST_LEVEL),
    });
  }

  async open(): Promise<void> {
    await this.#engines.recover();
    this.#apply([asLogged(toQueued({ name: 'quoin.open-bucket', args: [encodeBucket(BUCKET)] }))], false);
  }

  /** Applies commands in as few entries as a leader would. Throws when one of them fails. */
  write(commands: readonly Command[]): void {
    const queue = commands.map(toQueued);
    while (queue.some(({ hasScript }) => hasScript)) {
      const startUs = readProcessorUs();
      const trial = new EntryTrial(this.#machine, this.#watch, this.#nowMs, 'large');
      trial.run(queue);
      this.#costs.trial += readProcessorUs() - startUs;
      this.#apply(trial.logged, true);
      queue.splice(0, trial.count);
    }
    if (queue.length > 0) this.#apply(queue.map(asLogged), false);
  }

  #apply(commands: readonly TrialCommand[], isGuarded: boolean): void {
    const builder = this.#builder;
    if (isGuarded)
      builder.addControl(BUCKET.id, quoinGuard, [encodeInteger(this.#machine.lastChange.version)]);
    const acknowledgedBelow = this.#sequence + 1;
    for (const { definition, args } of commands) {
      const requestId = { session: SESSION, sequence: ++this.#sequence, acknowledgedBelow };
      if (definition.scope === 'all-groups') builder.addControl(BUCKET.id, definition, args);
      else builder.add(requestId, BUCKET.id, definition, args);
    }
    const payload = builder.take(this.#nowMs, HIGHEST_LEVEL);
    const startUs = readProcessorUs();
    const replies = this.#machine.apply(++this.#index, payload, true);
    this.#costs.apply += readProcessorUs() - startUs;
    for (const reply of replies) if (reply instanceof ErrorReply) throw new Error(reply.text);
  }

  async checkpoint(): Promise<void> {
    const startUs = readProcessorUs();
    await new Promise<void>((resolve, reject) => {
      this.#engines.checkpoint(new Map(), (error) => (error === undefined ? resolve() : reject(error)));
    });
    this.#costs.checkpoint += readProcessorUs() - startUs;
  }

  /** Returns the costs since the last call. */
  takeCosts(): Costs {
    const costs = this.#costs;
    this.#costs = { trial: 0, apply: 0, checkpoint: 0 };
    return costs;
  }

  close(): Promise<void> {
    return this.#engines.close();
  }
}

function toQueued({ name, args }: Command): QueuedLogCommand {
  const definition = commandByName(name);
  if (definition === undefined) throw new Error(`there is no command ${name}`);
  return {
    bucketId: BUCKET.id,
    definition,
    args,
    request: undefined,
    maintenance: undefined,
    sizeBytes: 0,
    hasScript: mayRunScript(definition, args),
    tier: 'quick',
  };
}
