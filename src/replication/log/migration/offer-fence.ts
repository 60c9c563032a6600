/**
 * Keeps a new primary of a shard with manual failover from serving slots that have already left. Its log may lack a freeze that an
 * earlier primary has offered: that one went on without its replicas, or the freeze was lost in a power failure.
 *
 * The primary therefore sends its term to each target, as in the first phase of Paxos. The target revokes the offers of earlier
 * terms, and responds with the slots that it has imported (`slot-migrator.ts`). The primary freezes these, and serves the others.
 *
 * Invariants:
 * - a slot that is planned to leave is served only after its target has responded in this term, unless that cannot have started;
 * - the freeze of an imported slot precedes every command of this term for it.
 */
import { type Codec, decode, encode, listOf, record, u16, varint } from '../../../base/encoding/codec.js';
import { invariant } from '../../../base/errors.js';
import { getKeyMapping } from '../../../base/key-mapping.js';
import type { ClusterMap, SlotMigration } from '../../../cluster/map.js';
import type { ArrivedSlots } from '../../../cluster/map-change.js';
import { findFirstKey } from '../../../commands/command-keys.js';
import { MESSAGE } from '../../../peers/frame.js';
import { isLaterAppointment } from '../../../protocol/primary/appointment.js';
import type { MigrationMachine } from '../../../store/machine/roles.js';
import { encodeFreeze } from '../../../store/slots/slot-entries.js';
import type { MigratingSlot } from '../../../store/slots/slot-table.js';
import type { PendingRequest } from '../replica/pending.js';
import type { SlotReplica } from '../transfer/slot-replica.js';
import { isOfLeavingShard, type MigratedSlots } from './migrated-slots.js';
import { toSlots } from './migration-ranges.js';
import type { SlotWitnesses } from './slot-witnesses.js';

const REPEAT_MS = 100;

export interface FenceMessage {
  readonly source: number;
  readonly target: number;
  /** The term of the source's primary. */
  readonly term: number;
  /** A request lists the slots that are planned to leave, and a response those of them that the target has imported. */
  readonly slots: readonly ArrivedSlots[];
}

const FENCE_MESSAGE: Codec<FenceMessage> = record({
  source: varint,
  target: varint,
  term: varint,
  slots: listOf(record<ArrivedSlots>({ first: u16, last: u16, movement: varint })),
});

/** A fence travels behind a `keptSlotsRequest` of group 0 without slots. */
const PREFIX = Buffer.alloc(5);

export function encodeFenceMessage(message: FenceMessage): Buffer {
  return Buffer.concat([PREFIX, encode(FENCE_MESSAGE, message)]);
}

/** Returns undefined for a `keptSlotsRequest` that carries no fence. */
export function decodeFenceMessage(body: Buffer): FenceMessage | undefined {
  return body[0] === 0 ? decode(FENCE_MESSAGE, body.subarray(PREFIX.length)) : undefined;
}

type FencingReplica = Pick<SlotReplica<MigrationMachine>, 'group' | 'host' | 'machine' | 'proposeSlots'>;

/** It exists from the start of a term until all targets have responded. */
export class OfferFence {
  readonly #replica: FencingReplica;
  readonly #witnesses: SlotWitnesses;
  readonly #migrated: MigratedSlots;
  readonly #term: number;
  readonly #releasedTargets = new Set<number>();
  #nextRequestMs = 0;

  constructor(replica: FencingReplica, witnesses: SlotWitnesses, migrated: MigratedSlots, term: number) {
    invariant(witnesses.hasManualFailover, 'an elected leader has every freeze that was offered');
    this.#replica = replica;
    this.#witnesses = witnesses;
    this.#migrated = migrated;
    this.#term = term;
  }

  /** The migrations whose targets have not responded. */
  get #awaited(): SlotMigration[] {
    const { group, host } = this.#replica;
    const moves = host.slots.map()?.moves ?? [];
    return moves.filter(({ from, to }) => from === group && !this.#releasedTargets.has(to));
  }

  get shortfall(): string | undefined {
    const [move] = this.#awaited;
    const target = this.#replica.host.slots.map()?.groups.find(({ id }) => id === move?.to);
    return (
      target && `waits for the primary of ${target.name ?? target.id} to report which keys it has imported`
    );
  }

  holds({ bucketId, definition, args, slotsTag }: PendingRequest): boolean {
    const { group, host } = this.#replica;
    const key = findFirstKey(definition, args);
    if (key === undefined) return slotsTag !== undefined && this.#awaited.length > 0;
    const bucket = host.known.bucketsByReplication(host.protocol.replication).get(bucketId);
    const slot = getKeyMapping(bucket ?? { id: bucketId }).computeSlot(key);
    const map = host.slots.map();
    if (map?.slotOwners[slot] !== group) return true;
    const hasReturned = this.#awaited.length === 0 && isOfLeavingShard(map, slot);
    return hasReturned || this.#awaited.some(({ first, last }) => first <= slot && slot <= last);
  }

  /** Repeats the requests. Returns whether the fence is complete, so that no request needs to be held any more. */
  advance(map: ClusterMap, nowMs: number): boolean {
    const { group: source, host } = this.#replica;
    const awaited = this.#awaited;
    if (awaited.length === 0) return this.#freeze(this.#migrated.overlooked(map));
    if (nowMs < this.#nextRequestMs) return false;
    this.#nextRequestMs = nowMs + REPEAT_MS;
    for (const target of new Set(awaited.map(({ to }) => to))) {
      const request = { source, target, term: this.#term, slots: awaited.filter(({ to }) => to === target) };
      if (this.#mayHaveStarted(map, target))
        host.slots.toLeader(target, MESSAGE.keptSlotsRequest, encodeFenceMessage(request));
      else this.#release(target);
    }
    return false;
  }

  /** A predecessor that does not follow this primary may have been the only member to meet the target. */
  #mayHaveStarted({ groups, nodes }: ClusterMap, target: number): boolean {
    if (isLaterAppointment(this.#term, 0) && !this.#witnesses.isHeldByAll) return true;
    const members = groups.find(({ id }) => id === target)?.members ?? [];
    return nodes.some(({ id, incarnation }) => members.includes(id) && incarnation !== '');
  }

  receiveResponse({ target, term, slots }: FenceMessage): void {
    if (term === this.#term && this.#freeze(slots.flatMap(toSlots))) this.#release(target);
  }

  #release(target: number): void {
    this.#releasedTargets.add(target);
  }

  #freeze(slots: readonly MigratingSlot[]): boolean {
    const owned = slots.filter(({ slot }) => this.#replica.machine.slotTable.slots.owns(slot));
    return owned.length === 0 || this.#replica.proposeSlots(encodeFreeze(owned));
  }
}
