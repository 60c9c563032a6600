/**
 * Maps a key to its slot and group, and a bucket to its replication, sends each request to the groups that it concerns, and
 * merges the replies of several groups.
 *
 * A command on keys of several slots is executed key by key if its definition allows it (`split`). Each part is atomic, but the
 * whole command is not. Other commands are rejected with CROSSSLOT, as in Redis Cluster.
 */
import { ERRORS, invariant } from '../../base/errors.js';
import { getKeyMapping } from '../../base/key-mapping.js';
import { keyHashToSlot, SLOT_COUNT } from '../../base/slots.js';
import type { ClusterMap } from '../../cluster/map.js';
import { computeCommandSlot, NO_KEYS } from '../../commands/command-keys.js';
import { formatCursor } from '../../commands/cursor.js';
import type { CommandDefinition } from '../../commands/definition.js';
import { quoinRange } from '../../commands/internal/quoin-range.js';
import { parseRangeQuery } from '../../commands/internal/range-query.js';
import type { Clock } from '../../env/env.js';
import { getReplication, type ReplicationName } from '../../keyspace/replication-kinds/index.js';
import { ErrorReply, type Reply } from '../../keyspace/reply.js';
import type { BucketDescription } from '../../keyspace/types.js';
import { combineReplies, ReplyCollector, toPartialError } from '../../replication/reply-collector.js';
import { MAP_NOT_STORED, type Request, type Route } from '../../replication/request.js';
import type { ReplicationRuntime } from '../../replication/runtime.js';
import { unsupportedCommandError } from '../../store/eventual/commands.js';
import { SLOT_MOVED } from '../../store/machine/roles.js';
import { listSlotRanges } from '../../store/slots/slot-ranges.js';
import { tagOfSlots } from '../../store/slots/slot-table.js';
import { TICK_MS } from '../tick-scheduler.js';
import { type FlushParts, flushAcrossReplications } from './flush.js';
import { KeyWalk } from './key-walk.js';
import { type LargeRequestParts, LargeRequests, type Sender } from './large-requests.js';
import { LogsWait, type LogsWaitParts } from './logs-wait.js';
import { RangeWalk } from './range-walk.js';
import { ReadOrder } from './read-order.js';

/** Maximum number of attempts, one per tick, of a command on all groups that runs into migrating slots. */
const MAX_ATTEMPTS = 500;

/** The pseudo-slot of a command that goes to all groups. */
const ALL_SLOTS = -1;

export interface RouterParts extends LargeRequestParts, FlushParts, LogsWaitParts {
  readonly clock: Pick<Clock, 'setTimer' | 'defer' | 'monotonicMs' | 'running'>;
  readonly known: FlushParts['known'] & {
    readonly current: Pick<ClusterMap, 'slotOwners' | 'epoch' | 'logs' | 'withoutRaft'> | undefined;
    readonly blocked?: ClusterMap | undefined;
  };
  readonly runtimes: readonly Pick<ReplicationRuntime, 'replication' | 'routes'>[];
  /** Changes buckets in the cluster map (`BucketAdministration`). */
  readonly topology: FlushParts['topology'] & LogsWaitParts['topology'];
}

export class Router implements Sender {
  /** Number of client requests since startup, including rejected ones. */
  reads = 0;
  writes = 0;
  readonly #parts: RouterParts;
  /** The routes to all groups, by replication. */
  readonly #routes: ReadonlyMap<ReplicationName, ReadonlyMap<number, Route>>;
  readonly #waits: LogsWait;
  readonly #large: LargeRequests;
  readonly #reads: ReadOrder;
  /** Caches the tag of each group's slots, for this table of slot owners. */
  #tags: { readonly owners: Uint16Array; readonly ofGroups: Map<number, number> } | undefined;

  constructor(parts: RouterParts) {
    this.#parts = parts;
    this.#routes = new Map(parts.runtimes.map(({ replication, routes }) => [replication, routes]));
    this.#waits = new LogsWait(parts, this);
    this.#large = new LargeRequests(parts, this);
    this.#reads = new ReadOrder(parts.clock, (read, slot) => this.#sendToRoute(read, slot));
  }

  get requests(): number {
    return this.reads + this.writes;
  }

  /** Returns the routes to all groups for this bucket. The result is empty when its replication has no logs yet. */
  getRoutes({ replication }: BucketDescription): ReadonlyMap<number, Route> {
    const routes = this.#routes.get(replication);
    invariant(routes !== undefined, 'each replication has a runtime');
    return routes;
  }

  get #slotOwners(): Uint16Array | undefined {
    return this.#parts.known.current?.slotOwners;
  }

  submit(request: Request): void {
    const { definition, args } = request;
    switch (definition.scope) {
      case 'keys': {
        const slot = computeCommandSlot(getKeyMapping(request.bucket), definition, args);
        if (slot === NO_KEYS) this.#withoutKey(request);
        else if (slot >= 0 && !this.#isSplitAlways(request)) this.#toSlot(request, slot);
        else if (definition.split !== undefined) this.#split(request, definition.split);
        // CROSSSLOT would mislead: in an eventual bucket keys in a single slot would not help, because commands that change
        // several keys at once read before they write.
        else if (!getReplication(request.bucket).linearizable)
          request.completion.complete(unsupportedCommandError(definition, request.bucket));
        else this.#refuse(request, 'CROSS_SLOT', "Keys in request don't hash to the same slot");
        return;
      }
      case 'cursor': {
        if (definition === quoinRange) {
          this.#readRange(request);
          return;
        }
        const keyHash = definition.cursorKeyHash?.(args) ?? 0;
        const { firstKeyHash } = getKeyMapping(request.bucket);
        if (keyHash < firstKeyHash) {
          this.submit({ ...request, args: [formatCursor(firstKeyHash), ...args.slice(1)] });
          return;
        }
        const owners = this.#slotOwners;
        if (owners !== undefined && definition.resume !== undefined) {
          new KeyWalk(request, owners, (part, slot) => this.#toSlot(part, slot)).start();
          return;
        }
        this.#toSlot(request, Math.min(SLOT_COUNT - 1, keyHashToSlot(keyHash)));
        return;
      }
      case 'all-groups':
        if (!flushAcrossReplications(request, this.#parts, this)) this.toAll(request);
        return;
      case 'connection':
        this.#refuse(request, 'INTERNAL', `command '${definition.name}' is the connection's to answer`);
        return;
    }
  }

  #readRange(request: Request): void {
    const query = parseRangeQuery(request.args);
    if (query instanceof ErrorReply) request.completion.complete(query);
    else
      new RangeWalk(request, query, {
        clock: this.#parts.clock,
        toSlot: (part, slot) => this.#toSlot(part, slot),
      }).start();
  }

  #withoutKey(request: Request): void {
    const reply = request.definition.withoutKey?.(request.args);
    if (reply === undefined) this.#refuse(request, 'WRONG_ARGUMENTS', 'the command names no key');
    else request.completion.complete(reply);
  }

  /** In an eventual bucket no command is atomic over several keys, regardless of their slots. */
  #isSplitAlways({ bucket, definition, args }: Request): boolean {
    return (
      !getReplication(bucket).linearizable &&
      definition.split !== undefined &&
      args.length > definition.keyStep
    );
  }

  #refuse(
    request: Request,
    code: 'WRONG_ARGUMENTS' | 'CROSS_SLOT' | 'INTERNAL' | 'STARTING',
    message: string,
  ): void {
    request.completion.complete(ErrorReply.of(code, message));
  }

  #toSlot(request: Request, slot: number): void {
    if (!this.#large.holds(request, slot)) this.#sendToSlot(request, slot);
  }

  /** Sends a request that `LargeRequests` has released. */
  send(request: Request, slot: number): void {
    if (slot === ALL_SLOTS) this.#sendToAll(request);
    else this.#sendToSlot(request, slot);
  }

  /** Returns 0 while the slot has no known owner. */
  getGroup(slot: number): number {
    return this.#slotOwners?.[slot] ?? 0;
  }

  /** Fails the requests that wait here. */
  stop(): void {
    this.#large.stop();
    this.#reads.stop();
  }

  #sendToSlot(request: Request, slot: number): void {
    this.#sendToRoute(this.#reads.track(request, slot), slot);
  }

  #sendToRoute(request: Request, slot: number): void {
    const group = this.#slotOwners?.[slot];
    const routes = this.getRoutes(request.bucket);
    if (group !== undefined && this.#waits.isWaitingFor(request.bucket, routes)) {
      this.#waits.hold(request, () => this.#sendToRoute(request, slot));
      return;
    }
    const route = group === undefined ? undefined : routes.get(group);
    if (route === undefined) this.#refuse(request, 'STARTING', 'the node does not know its cluster yet');
    else route.submit(request);
  }

  #split(request: Request, split: NonNullable<CommandDefinition['split']>): void {
    const { merge } = split;
    const { definition, args, bucket, completion } = request;
    const { keyStep } = definition;
    if (!definition.isWrite && keyStep === 1) {
      this.#splitRead(request, merge);
      return;
    }
    const parts = args.length / keyStep;
    const gathering = new ReplyCollector(parts, (replies) =>
      completion.complete(combineReplies(definition, replies, merge)),
    );
    for (let part = 0; part < parts; part++) {
      const partArgs = args.slice(part * keyStep, (part + 1) * keyStep);
      // A client's sequence number identifies one command, so the parts use the node's own session.
      this.#toSlot(
        { ...request, args: partArgs, completion: gathering.part(part), session: undefined },
        getKeyMapping(bucket).computeSlot(partArgs[0]!),
      );
    }
  }

  /** Each key is read once, even if it is named several times, because the replies may be large and come from other nodes. */
  #splitRead(request: Request, merge: (replies: readonly Reply[]) => Reply): void {
    const { definition, args, bucket, completion } = request;
    const positions = new Map<string, number>();
    const keys: Buffer[] = [];
    const positionsByArg = args.map((key) => {
      const text = key.toString('latin1');
      let position = positions.get(text);
      if (position === undefined) {
        position = keys.push(key) - 1;
        positions.set(text, position);
      }
      return position;
    });
    const gathering = new ReplyCollector(keys.length, (replies) => {
      const ofEach =
        keys.length === args.length ? replies : positionsByArg.map((position) => replies[position]!);
      completion.complete(combineReplies(definition, ofEach, merge));
    });
    for (const [position, key] of keys.entries())
      this.#toSlot(
        { ...request, args: [key], completion: gathering.part(position), session: undefined },
        getKeyMapping(bucket).computeSlot(key),
      );
  }

  /** Returns a tag of the slots that the group must own, which ensures that the groups together contain each slot once. */
  #slotsTag(group: number): number | undefined {
    const owners = this.#slotOwners;
    if (owners === undefined) return undefined;
    if (this.#tags?.owners !== owners) this.#tags = { owners, ofGroups: new Map() };
    const { ofGroups } = this.#tags;
    let tag = ofGroups.get(group);
    if (tag === undefined) {
      tag = tagOfSlots(listSlotRanges(owners, group));
      ofGroups.set(group, tag);
    }
    return tag;
  }

  /** Returns whether the group may hold keys that the command concerns. */
  #concerns({ definition, bucket, groups }: Request, group: number): boolean {
    if (groups?.has(group) === false) return false;
    return definition.isWrite || bucket.slot === undefined || this.#slotOwners?.[bucket.slot] === group;
  }

  /** Executes the command in all groups that it concerns, in the logs of its bucket's replication. */
  toAll(request: Request): void {
    if (!this.#large.holds(request, ALL_SLOTS)) this.#sendToAll(request);
  }

  #sendToAll(request: Request, tries = 1): void {
    const { definition, args, completion } = request;
    const all = this.getRoutes(request.bucket);
    const isKnown = this.#slotOwners !== undefined;
    if (isKnown && this.#waits.isWaitingFor(request.bucket, all)) {
      this.#waits.hold(request, () => this.#sendToAll(request, tries));
      return;
    }
    if (all.size === 0) {
      this.#refuse(request, 'STARTING', 'the node does not know its cluster yet');
      return;
    }
    const routes = [...all].filter(([group]) => this.#concerns(request, group));
    if (routes.length === 0) {
      completion.complete(definition.merge?.([], args) ?? []);
      return;
    }
    const gathering = new ReplyCollector(routes.length, (received) => {
      const isBlocked = this.#parts.known.blocked !== undefined;
      const replies = received.map((reply) => (isBlocked && reply === SLOT_MOVED ? MAP_NOT_STORED : reply));
      if (replies.includes(SLOT_MOVED) && tries < MAX_ATTEMPTS) {
        this.#parts.clock.setTimer(TICK_MS, () => this.#sendToAll(request, tries + 1));
        return;
      }
      // A merged reply may be null, for example that of RANDOMKEY when there are no keys.
      const reply = combineReplies(definition, replies, (all) =>
        definition.merge === undefined ? all : definition.merge(all, args),
      );
      // An earlier attempt has run in the groups whose slots did not move.
      const isRejected = reply instanceof ErrorReply && ERRORS[reply.code].definite;
      completion.complete(isRejected && definition.isWrite && tries > 1 ? toPartialError(reply) : reply);
    });
    const { linearizable } = getReplication(request.bucket);
    for (const [position, [group, route]] of routes.entries()) {
      const slotsTag = linearizable ? this.#slotsTag(group) : undefined;
      route.submit({ ...request, completion: gathering.part(position), session: undefined, slotsTag });
    }
  }
}
