/** A state machine under test: entries are built as a leader would, and indexes and sequences count by themselves. */

import { ByteReader } from '../../../src/base/encoding/bytes.js';
import { PartsWriter } from '../../../src/base/encoding/parts-writer.js';
import { invariant } from '../../../src/base/errors.js';
import { FIRST_LEVEL } from '../../../src/base/levels.js';
import { NodeLevel } from '../../../src/base/node-level.js';
import { SLOT_COUNT } from '../../../src/base/slots.js';
import { checkArity } from '../../../src/commands/arity.js';
import type { CommandDefinition } from '../../../src/commands/definition.js';
import { commandByName } from '../../../src/commands/registry.js';
import type { Engine } from '../../../src/engine/types.js';
import { encodeBucket } from '../../../src/keyspace/bucket-codec.js';
import { unpackReply } from '../../../src/keyspace/packed-replies.js';
import type { Reply } from '../../../src/keyspace/reply.js';
import type { BucketDescription, MovedRecord } from '../../../src/keyspace/types.js';
import { BatchBuilder } from '../../../src/store/machine/batch.js';
import { CLOCK_BEHIND, type GroupStateMachine } from '../../../src/store/machine/group-state-machine.js';
import { createStateMachine } from '../../../src/store/machine/state-machine.js';
import { LocalSlots } from '../../../src/store/slots/local-slots.js';
import type { SlotRange } from '../../../src/store/slots/slot-ranges.js';
import { readSlotPart } from '../../../src/store/slots/slot-stream.js';
import { TestEngines } from '../fakes/reference-engine.js';

const ALL_SLOTS: readonly SlotRange[] = [{ first: 0, last: SLOT_COUNT - 1 }];
const SESSION = '0123456789abcdef';
export const START_MS = 1_700_000_000_000;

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
  /** The level of the entries that `write` builds. */
  level = FIRST_LEVEL;

  constructor(
    options: {
      slots?: readonly SlotRange[];
      engine?: () => Engine;
      buckets?: readonly BucketDescription[];
      nodeLevel?: NodeLevel;
      /** A replica of another group on the same node, whose engines this one shares. */
      beside?: TestMachine;
    } = {},
  ) {
    this.engines = options.beside?.engines ?? new TestEngines(options.engine);
    this.#localSlots = options.beside === undefined ? new LocalSlots() : options.beside.#localSlots;
    this.machine = createStateMachine({
      group: (options.beside?.machine.group ?? 0) + 1,
      localSlots: this.#localSlots,
      slots: options.slots ?? ALL_SLOTS,
      engines: this.engines,
      nodeLevel: options.nodeLevel ?? new NodeLevel(),
    });
    for (const bucket of options.buckets ?? [bucketOf(0)])
      this.control('quoin.open-bucket', encodeBucket(bucket));
  }

  /** Applies a command of the node itself. */
  control(name: string, ...words: Word[]): Reply {
    this.builder.addControl(this.bucketId, command(name), words.map(bytes));
    return this.apply(this.builder.take(this.nowMs))[0]!;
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

  write(definition: CommandDefinition, args: readonly Buffer[]): Reply {
    const sequence = ++this.sequence;
    this.builder.add(
      { session: SESSION, sequence, acknowledgedBelow: sequence },
      this.bucketId,
      definition,
      args,
    );
    return this.apply(this.builder.take(this.nowMs, this.level))[0]!;
  }

  read(definition: CommandDefinition, args: readonly Buffer[]): Reply {
    const reply = this.machine.read(definition, this.bucketId, args, this.nowMs);
    if (reply !== CLOCK_BEHIND) return unpackReply(reply);
    this.apply(this.builder.take(this.nowMs));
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
  machine.streamSlot(slot).write(writer, Number.POSITIVE_INFINITY);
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
    to.installRecord(bucketId, key, value, version, expiresAtMs);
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
