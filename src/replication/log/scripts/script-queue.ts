/**
 * The queue for a script, and all commands after it, that wait to enter the log. The leader runs each script
 * once, on the state as of the end of its log, and the entry carries the effects (`docs/internals/decisions/replication/scripts-run-once.md`).
 *
 * A command whose size is known only when all before it are applied waits here too (`replica/size-limits.ts`).
 *
 * Invariants:
 * - commands leave in the order in which they came. Outdated commands return to the front;
 * - when a request has to come again because this replica lacks its data, so do all others for its slot. Other replicas would
 *   apply them out of order;
 * - only the leader runs scripts, and only when every entry that it has proposed is applied;
 * - the queue is bounded in bytes.
 */

import { getKeyMapping } from '../../../base/key-mapping.js';
import { LIMITS } from '../../../base/limits.js';
import { computeCommandSlot } from '../../../commands/command-keys.js';
import type { BucketCommand } from '../../../commands/definition.js';
import { quoinDeny } from '../../../commands/internal/buckets/quoin-deny.js';
import { quoinWithChunks } from '../../../commands/internal/chunks.js';
import { ErrorReply } from '../../../keyspace/reply.js';
import type { ScriptMachine } from '../../../store/machine/roles.js';
import type { CommandCost } from '../../../store/machine/work-estimate.js';
import { mayRunScript } from '../../../store/scripts/trial/runs-script.js';
import { DROPPED_READ, DROPPED_WRITE } from '../../abandoned-requests.js';
import type { BusyNotices } from '../../busy-notices.js';
import { LARGE_WRITE_BYTES } from '../../disk-space-status.js';
import type { Driven } from '../../driver.js';
import { sizeOfArguments } from '../../request.js';
import type { ScriptWatch } from '../../script-watch.js';
import { type PendingRequest, rejectUnlogged } from '../replica/pending.js';
import type { GroupDiskSpace } from '../replica/writes/group-disk-space.js';
import type { Admission, RetentionMaintenance } from '../replica/writes/retention-maintenance.js';
import {
  asLogged,
  EntryTrial,
  type QueuedLogCommand,
  type RejectedCommand,
  type SizeCheck,
  type TrialCommand,
} from './entry-trial.js';

/** The memory that a queued command uses besides its arguments. */
const OVERHEAD_BYTES = 256;

export interface ScriptReplica extends Driven {
  readonly machine: ScriptMachine;
  readonly leading: boolean;
  /** Whether a trial would see the same state that its entry will be applied to, as far as this member can know. */
  readonly isLogApplied: boolean;
  readonly host: {
    readonly busy: Pick<BusyNotices, 'abandoned'>;
    readonly scriptWatch: ScriptWatch;
  };
}

type Maintenance = Pick<RetentionMaintenance, 'take' | 'settle' | 'admitEffects'>;

export type QueuedCost = Pick<CommandCost, 'elementCount' | 'heldBytes'>;

/** The commands of one entry. */
export interface TakenCommands {
  readonly commands: readonly TrialCommand[];
  /** The version that the log must have reached just before the entry. Undefined when no command was tried. */
  readonly guardVersion: number | undefined;
}

export class ScriptQueue {
  sizeBytes = 0;
  readonly #replica: ScriptReplica;
  readonly #maintenance: Maintenance;
  readonly #diskSpace: Pick<GroupDiskSpace, 'takes'>;
  /** A rejected script wastes the trials behind it, so entries start small again after one. */
  #maxCount = Number.POSITIVE_INFINITY;
  #commands: QueuedLogCommand[] = [];
  /** While effects are admitted, this collects the evictions that make space for them. They go first in the next entry. */
  #evictions: QueuedLogCommand[] | undefined;

  constructor(replica: ScriptReplica, maintenance: Maintenance, diskSpace: Pick<GroupDiskSpace, 'takes'>) {
    this.#diskSpace = diskSpace;
    this.#replica = replica;
    this.#maintenance = maintenance;
  }

  get length(): number {
    return this.#commands.length;
  }

  get isEmpty(): boolean {
    return this.#commands.length === 0 && this.#evictions === undefined;
  }

  add(
    { bucketId, definition, args }: BucketCommand,
    request: PendingRequest | undefined,
    cost?: QueuedCost,
    checkSize?: SizeCheck,
  ): void {
    const sizeBytes = OVERHEAD_BYTES + sizeOfArguments(args);
    const hasScript = mayRunScript(definition, args);
    // Joining and converting large arguments cannot be interrupted in time, so such a script counts as slow.
    const isSlow = hasScript && (definition === quoinWithChunks || sizeBytes > LIMITS.maxWholeValueBytes);
    const queued: QueuedLogCommand = {
      bucketId,
      definition,
      args,
      request,
      maintenance: this.#maintenance.take(),
      sizeBytes,
      hasScript,
      tier: isSlow ? 'slow' : 'quick',
      heldBytes: cost?.heldBytes ?? 0,
      elementCount: cost?.elementCount,
      checkSize,
    };
    if (this.#evictions !== undefined) this.#evictions.push(queued);
    else if (request !== undefined && this.sizeBytes + sizeBytes > LIMITS.maxDelayedBytes)
      this.#reject({ queued, reason: 'overloaded' });
    else {
      this.#commands.push(queued);
      this.sizeBytes += sizeBytes;
    }
  }

  putBack(commands: readonly QueuedLogCommand[]): void {
    if (commands.length === 0) return;
    this.#commands = commands.concat(this.#commands);
    for (const { sizeBytes } of commands) this.sizeBytes += sizeBytes;
  }

  /** Removes and returns the first commands, by default all. */
  remove(count = this.#commands.length): QueuedLogCommand[] {
    const removed = this.#commands.splice(0, count);
    for (const { sizeBytes } of removed) this.sizeBytes -= sizeBytes;
    return removed;
  }

  /** Returns the commands for an entry with this time. There are none when the queue has to wait for something. */
  take(timeMs: number): TakenCommands {
    const { machine, host, leading } = this.#replica;
    const nothing = { commands: [], guardVersion: undefined };
    if (!this.#admitFirst()) return nothing;
    const commands = this.#peek();
    if (!commands.some(({ hasScript }) => hasScript))
      return { commands: this.#takeInOrder(commands.length), guardVersion: undefined };
    if (!leading) {
      // Where all members propose, a member keeps its queue when another one takes the lead.
      for (const queued of this.remove()) this.#reject({ queued, reason: 'not-leader' });
      return nothing;
    }
    const { tier, request, definition } = commands[0]!;
    // A quick script runs like any write that has been read, because clients may send it and close the connection.
    if (tier !== 'quick' && request !== undefined && host.busy.abandoned.has(request.requestId)) {
      this.#reject({ queued: this.remove(1)[0]!, reason: definition.isWrite ? DROPPED_WRITE : DROPPED_READ });
      return nothing;
    }
    if (!this.#replica.isLogApplied) return nothing;
    this.#maxCount *= 2;
    const trial = new EntryTrial(machine, host.scriptWatch, timeMs, tier);
    trial.run(commands);
    this.remove(trial.count);
    const moved = trial.rejected.find(({ reason }) => reason === 'moved');
    const admitted = this.#admit(trial.logged, trial.rejected);
    const behind = moved === undefined ? [] : this.#removeRequests(this.#computeSlot(moved.queued));
    // A rejection can submit further requests, so the queue must be consistent by now.
    for (const rejected of trial.rejected) this.#reject(rejected);
    for (const queued of behind) this.#reject({ queued, reason: 'moved' });
    return { commands: admitted, guardVersion: machine.lastChange.version };
  }

  /** Removes commands that need no trial. A command that would overtake a rejected one goes back to its sender. */
  #takeInOrder(count: number): TrialCommand[] {
    const taken: TrialCommand[] = [];
    for (const queued of this.remove(count))
      if (queued.request?.isOvertaking === true) this.#reject({ queued, reason: 'moved' });
      else taken.push(asLogged(queued));
    return taken;
  }

  /** Measures the first command, if that is still to be done. Returns whether it may enter the log now. */
  #admitFirst(): boolean {
    const first = this.#commands[0];
    const outcome = first?.checkSize?.();
    if (outcome instanceof ErrorReply) this.#reject({ queued: this.remove(1)[0]!, reason: outcome });
    else if (first !== undefined) first.checkSize = undefined;
    return outcome === undefined;
  }

  #computeSlot({ bucketId, definition, args }: BucketCommand): number | undefined {
    const bucket = this.#replica.machine.buckets.get(bucketId);
    return bucket && computeCommandSlot(getKeyMapping(bucket), definition, args);
  }

  /** Removes and returns the requests for a slot. */
  #removeRequests(slot: number | undefined): QueuedLogCommand[] {
    const removed: QueuedLogCommand[] = [];
    const kept: QueuedLogCommand[] = [];
    for (const queued of this.remove())
      (queued.request !== undefined && this.#computeSlot(queued) === slot ? removed : kept).push(queued);
    this.putBack(kept);
    return removed;
  }

  /** Returns as many commands as one entry can hold. A slow script is alone in its entry. */
  #peek(): QueuedLogCommand[] {
    let [count, sizeBytes, heldBytes] = [0, 0, 0];
    for (const command of this.#commands) {
      const isAlone = command.tier !== 'quick';
      if ((count > 0 && (isAlone || command.checkSize !== undefined)) || count >= this.#maxCount) break;
      count++;
      sizeBytes += command.sizeBytes;
      heldBytes += command.heldBytes ?? 0;
      if (heldBytes >= LIMITS.maxEntryHeldBytes) break;
      if (isAlone || sizeBytes >= LIMITS.maxEntryBytes || count === LIMITS.maxCommandsPerEntry - 1) break;
    }
    return this.#commands.slice(0, count);
  }

  /**
   * Cuts the entry off at the first command that would overtake a rejected one, or whose effects do not fit into their bucket or
   * onto the disks: later ones have seen these effects.
   */
  #admit(logged: readonly TrialCommand[], rejected: RejectedCommand[]): readonly TrialCommand[] {
    const evictions: QueuedLogCommand[] = [];
    const admitted: TrialCommand[] = [];
    this.#evictions = evictions;
    for (const [position, command] of logged.entries()) {
      const { queued, args } = command;
      const admission = this.#admitEffects(command);
      const reserved = this.#maintenance.take();
      if (reserved !== undefined) queued.maintenance = [...(queued.maintenance ?? []), ...reserved];
      if (admission === 'admitted') {
        admitted.push(command);
        continue;
      }
      if (admission === 'denied') admitted.push({ queued, definition: quoinDeny, args: [args[0]!] });
      else rejected.push({ queued, reason: admission });
      this.#maxCount = 1;
      this.putBack(logged.slice(position + 1).map((later) => later.queued));
      break;
    }
    this.#evictions = undefined;
    this.putBack(evictions);
    return admitted;
  }

  #admitEffects({ queued, evaluation, args }: TrialCommand): Admission | 'no-room' | 'moved' {
    const needsSpace =
      evaluation !== undefined &&
      (evaluation.growthBytes.size > 0 || sizeOfArguments(args) >= LARGE_WRITE_BYTES);
    // This comes first, so that a full disk rejects a pipeline of scripts without a round trip for each.
    if (needsSpace && !this.#diskSpace.takes(queued)) return 'no-room';
    if (queued.request?.isOvertaking === true) return 'moved';
    return evaluation === undefined ? 'admitted' : this.#maintenance.admitEffects(evaluation.growthBytes);
  }

  #reject({ queued: { request, maintenance }, reason }: RejectedCommand): void {
    if (maintenance !== undefined) this.#maintenance.settle(maintenance);
    if (request === undefined) return;
    if (reason instanceof ErrorReply) rejectUnlogged(request, reason);
    else request.refuse(reason);
  }
}
