/** A state machine under test: entries are built as a leader would, and indexes and sequences count by themselves. */

import { ByteReader } from '../../../src/base/encoding/bytes.js';
import { PartsWriter } from '../../../src/base/encoding/parts-writer.js';
import { invariant } from '../../../src/base/errors.js';
import { HIGHEST_LEVEL, THIS_RELEASE } from '../../../src/base/levels.js';
import { NodeLevel } from '../../../src/base/node-level.js';
import { SLOT_COUNT } from '../../../src/base/slots.js';
import { buildBucket, isRejection } from '../../../src/cluster/bucket-policy.js';
import { withAssignedSlot } from '../../../src/cluster/bucket-slots.js';
import type { BucketSpecification } from '../../../src/cluster/map.js';
import { checkArity } from '../../../src/commands/arity.js';
import type { CommandDefinition } from '../../../src/commands/definition.js';
import {
  quoinEffects,
  quoinGuard,
  REPLY_NOT_LOGGED,
} from '../../../src/commands/internal/scripts/quoin-effects.js';
import { commandByName } from '../../../src/commands/registry.js';
import { FIRST_BUCKETS } from '../../../src/config/types.js';
import type { Engine } from '../../../src/engine/types.js';
import { encodeInteger } from '../../../src/keyspace/arguments.js';
import { encodeBucket } from '../../../src/keyspace/bucket-codec.js';
import { unpackReply } from '../../../src/keyspace/packed-replies.js';
import type { Reply } from '../../../src/keyspace/reply.js';
import type { BucketDescription, MovedRecord, RequestId } from '../../../src/keyspace/types.js';
import type { TimeLimit } from '../../../src/lua/meter.js';
import { BatchBuilder } from '../../../src/store/machine/batch.js';
import type { GroupStateMachine } from '../../../src/store/machine/group-state-machine.js';
import { CLOCK_BEHIND } from '../../../src/store/machine/roles.js';
import { createStateMachine } from '../../../src/store/machine/state-machine.js';
import { mayRunScript } from '../../../src/store/scripts/trial/runs-script.js';
import { LocalSlots } from '../../../src/store/slots/local-slots.js';
import type { SlotRange } from '../../../src/store/slots/slot-ranges.js';
import { readSlotPart } from '../../../src/store/slots/slot-stream.js';
import { TestEngines } from '../fakes/reference-engine.js';

export const ALL_SLOTS: readonly SlotRange[] = [{ first: 0, last: SLOT_COUNT - 1 }];
const SESSION = '0123456789abcdef';
/** Endless scripts end after this many checks of their time limit, however fast the machine is. */
const MAX_TIME_CHECKS = 2000;
export const START_MS = 1_700_000_000_000;

/** `default` as a new cluster has it. Its keys live together. */
export const SHIPPED_BUCKET = describeBucket(0, FIRST_BUCKETS[0]!);

function describeBucket(id: number, specification: BucketSpecification): BucketDescription {
  const bucket = buildBucket(id, specification, 1);
  invariant(!isRejection(bucket), 'the bucket is valid');
  return withAssignedSlot(
    { slotOwners: new Uint16Array(SLOT_COUNT).fill(1), buckets: [] },
    bucket,
    specification,
  );
}

/** Returns a bucket in memory whose keys are spread over all slots. */
export function bucketOf(id: number, ttlMs = 0): BucketDescription {
  return { id, name: id === 0 ? 'default' : `bucket-${id}`, replication: 'raft', engine: 'memory', ttlMs };
}

export type Word = string | number | Buffer;

export function bytes(word: Word): Buffer {
  return Buffer.isBuffer(word) ? word : Buffer.from(String(word), 'latin1');
}

export function command(name: string): CommandDefinition {
  const definition = commandByName(name.toLowerCase());
  invariant(definition !== undefined, `command ${name} exists`);
  return definition;
}

export class TestMachine {
  readonly engines: TestEngines;
  readonly machine: GroupStateMachine;
  readonly #localSlots: LocalSlots;
  readonly builder = new BatchBuilder();
  /** The entries that were applied. */
  readonly log: Buffer[] = [];
  index = 0;
  sequence = 0;
  nowMs = START_MS;
  bucketId = 0;
  /** The level of the entries that this class builds. */
  level: number;
  /** While false, `write` logs scripts themselves, as it does at level 1. */
  hasTrials = true;
  /** The time limit of the scripts that `write` runs in a trial. By default it expires after `MAX_TIME_CHECKS`. */
  timeLimit: TimeLimit | undefined;

  constructor(
    options: {
      slots?: readonly SlotRange[];
      engine?: () => Engine;
      buckets?: readonly BucketDescription[];
      /** Spreads the keys of `default` over all slots. */
      keys?: 'spread';
      /** Default: the level of a new cluster. */
      level?: number;
      /** A replica of another group on the same node, whose engines this one shares. */
      beside?: TestMachine;
    } = {},
  ) {
    this.level = options.level ?? HIGHEST_LEVEL;
    this.engines = options.beside?.engines ?? new TestEngines(options.engine);
    this.#localSlots = options.beside === undefined ? new LocalSlots() : options.beside.#localSlots;
    this.machine = createStateMachine({
      group: (options.beside?.machine.group ?? 0) + 1,
      localSlots: this.#localSlots,
      slots: options.slots ?? ALL_SLOTS,
      engines: this.engines,
      nodeLevel: new NodeLevel(THIS_RELEASE, this.level),
    });
    for (const bucket of options.buckets ?? [options.keys === 'spread' ? bucketOf(0) : SHIPPED_BUCKET])
      this.control('quoin.open-bucket', encodeBucket(bucket));
  }

  /** Applies a command of the node itself. */
  control(name: string, ...words: Word[]): Reply {
    this.builder.addControl(this.bucketId, command(name), words.map(bytes));
    return this.apply(this.builder.take(this.nowMs, this.level))[0]!;
  }

  apply(payload: Buffer): Reply[] {
    this.log.push(payload);
    return this.machine.apply(++this.index, payload, true).map(unpackReply);
  }

  /** Carries out a command as a client would see it: checked, then read or written. */
  run(name: string, ...words: Word[]): Reply {
    const definition = command(name);
    const args = words.map(bytes);
    const rejection = checkArity(definition, args.length) ?? definition.validate?.(args);
    if (rejection !== undefined) return rejection;
    return definition.isWrite ? this.write(definition, args) : this.read(definition, args);
  }

  /** As on a leader, a command with scripts runs in a trial, and its entry carries the effects. */
  write(definition: CommandDefinition, args: readonly Buffer[], requestId = this.#createRequestId()): Reply {
    if (!this.hasTrials || this.level === 1 || !mayRunScript(definition, args))
      return this.#append(requestId, definition, args);
    let checks = 0;
    const { timeLimit = { isExpired: () => ++checks > MAX_TIME_CHECKS } } = this;
    const limits = { timeLimit, countRecord: () => {}, checkScript: () => undefined };
    const trial = this.machine.beginTrial(this.nowMs, limits);
    const evaluation = trial.evaluate({ bucketId: this.bucketId, definition, args }, 1);
    trial.finish();
    invariant(evaluation !== undefined, 'the machine serves the slot of the script');
    this.builder.addControl(0, quoinGuard, [encodeInteger(this.machine.lastChange.version)]);
    const reply = this.#append(requestId, quoinEffects, evaluation.args);
    return reply === REPLY_NOT_LOGGED ? unpackReply(evaluation.reply) : reply;
  }

  #createRequestId(): RequestId {
    const sequence = ++this.sequence;
    return { session: SESSION, sequence, acknowledgedBelow: sequence };
  }

  #append(requestId: RequestId, definition: CommandDefinition, args: readonly Buffer[]): Reply {
    this.builder.add(requestId, this.bucketId, definition, args);
    return this.apply(this.builder.take(this.nowMs, this.level)).at(-1)!;
  }

  read(definition: CommandDefinition, args: readonly Buffer[]): Reply {
    const reply = this.machine.read(definition, this.bucketId, args, this.nowMs);
    if (reply !== CLOCK_BEHIND) return unpackReply(reply);
    this.apply(this.builder.take(this.nowMs, this.level));
    const again = this.machine.read(definition, this.bucketId, args, this.nowMs);
    invariant(again !== CLOCK_BEHIND, 'a tick brings the log up to the clock');
    return unpackReply(again);
  }

  /** Digests of all slots that hold anything. */
  digests(): Record<number, number> {
    const digests: Record<number, number> = {};
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      const digest = this.machine.contents.getDigest(slot);
      if (digest !== 0) digests[slot] = digest;
    }
    return digests;
  }
}

/** Returns the records that other replicas receive for a slot. */
export function recordsOf(machine: GroupStateMachine, slot: number): MovedRecord[] {
  const writer = new PartsWriter();
  // With one unknown section there are no sorted runs, whose first part has no records.
  machine.transfers.streamSlot(slot, [0]).write(writer, Number.POSITIVE_INFINITY);
  const records: MovedRecord[] = [];
  readSlotPart(new ByteReader(Buffer.concat(writer.takeParts())), {
    clear: () => {},
    clearSection: () => {},
    clearBucket: () => {},
    install: (record) => records.push(record),
    remove: () => {},
  });
  return records;
}

/** Copies a slot's records to another machine. */
export function copySlot(from: GroupStateMachine, to: GroupStateMachine, slot: number): void {
  for (const { bucketId, key, value, version, expiresAtMs } of recordsOf(from, slot))
    to.transfers.installRecord(bucketId, key, value, version, expiresAtMs);
}

/** A reply as plain data that reads well in a failed expectation. */
export function plain(reply: Reply): unknown {
  if (Buffer.isBuffer(reply)) return reply.toString('latin1');
  if (Array.isArray(reply)) return reply.map((member: Reply) => plain(member));
  if (typeof reply === 'bigint') return `${reply}n`;
  if (reply !== null && typeof reply === 'object') {
    if ('kind' in reply) return 'null array';
    if ('text' in reply) return 'code' in reply ? `-${reply.text}` : `+${reply.text}`;
  }
  return reply;
}
