/**
 * Applies the entries of `security.users` and `buckets` to the cluster when a node starts, or when an application opens its store.
 *
 * Invariants:
 * - entries that ask for nothing cost no message and no write;
 * - a change or a rejection rests on the newest map, and a rejection comes before any change;
 * - the node is not ready until its entries are applied, and lets no client in while they are about to change users;
 * - entries with which the node has started below the level of the record are recorded when the level rises.
 */
import { DEFAULT_USER, type UserDescription } from '../../access/user.js';
import { asError, type ErrorCode, QuoinError } from '../../base/errors.js';
import { FIRST_LEVEL, getLevel } from '../../base/levels.js';
import { LIMITS } from '../../base/limits.js';
import type { Logger } from '../../base/logger.js';
import { APPLIED_ENTRIES_LEVEL, hasEntries, NO_APPLIED_ENTRIES } from '../../cluster/applied-entries.js';
import type { AppliedEntries, BucketSpecification } from '../../cluster/map.js';
import type { EntryEffect, MapChange } from '../../cluster/map-change.js';
import type { NodeConfiguration } from '../../config/types.js';
import type { EngineKind } from '../../engine/types.js';
import type { NodeParts } from '../parts.js';
import { planBucket } from './bucket-plan.js';
import { listFoundingEntries } from './founding-entries.js';
import type { EntryPlan } from './plan.js';
import { planUser, type RehashPassword } from './user-plan.js';

const RETRY_MS = 100;
/** An application's request is planned again this often when others have changed the map meanwhile. */
const MAX_CONFLICTS = 20;

/** With these errors another change has come first. */
const CONFLICTS: ReadonlySet<ErrorCode> = new Set(['CONDITION_FAILED', 'BUCKET_EXISTS', 'UNKNOWN_BUCKET']);
/** With these errors the cluster has neither made nor rejected a change. */
const UNDECIDED: ReadonlySet<ErrorCode> = new Set([
  'NO_LEADER',
  'OUTCOME_UNKNOWN',
  'STARTING',
  'SHUTTING_DOWN',
]);

const hasCode = (error: unknown, codes: ReadonlySet<ErrorCode>): boolean =>
  error instanceof QuoinError && codes.has(error.code);

export interface ConfiguredEntriesHost {
  readonly logger: Logger;
  readonly users: readonly UserDescription[];
  readonly rehashPassword: RehashPassword | undefined;
  readonly checkEngine: ((kind: EngineKind) => void) | undefined;
  /** Returns why the node does not serve, or undefined if it does. */
  notServing(): string | undefined;
  /** Called when the node must be stopped, because an entry cannot be applied. */
  onRejected(error: Error): void;
}

interface Request {
  readonly users: readonly UserDescription[];
  readonly buckets: readonly BucketSpecification[];
  readonly onlyRecords: boolean;
  /** Sees each plan before it is carried out, and may throw. */
  readonly inspect?: (plan: Plan) => void;
}

interface Plan {
  readonly canRecord: boolean;
  /** Entries without an effect. */
  readonly records: AppliedEntries;
  readonly steps: readonly { readonly entries: AppliedEntries; readonly effect: EntryEffect }[];
  readonly rejections: readonly string[];
  readonly notices: readonly string[];
  readonly concernsUsers: boolean;
}

function mergeEntries(all: readonly AppliedEntries[]): AppliedEntries {
  return { users: all.flatMap(({ users }) => users), buckets: all.flatMap(({ buckets }) => buckets) };
}

export class ConfiguredEntries {
  /** Whether the node's entries still have to be compared or applied. */
  isPending: boolean;
  /** Whether the users of the map may be about to change. */
  holdsClients: boolean;
  /** Why the last attempt has not applied them. */
  lastProblem: string | undefined;
  readonly #parts: NodeParts;
  readonly #host: ConfiguredEntriesHost;
  readonly #own: Request;
  readonly #isRing: boolean;
  readonly #firstAttempt = Promise.withResolvers<Error | undefined>();
  #awaitsLevel = false;

  constructor(
    { cluster, buckets, listedBuckets = [] }: NodeConfiguration,
    parts: NodeParts,
    host: ConfiguredEntriesHost,
  ) {
    this.#parts = parts;
    this.#host = host;
    this.#isRing = cluster.topology === 'chord';
    // The map of a sharded store follows from its files.
    const isStatic = cluster.topology === 'static';
    const listed = new Set(isStatic ? [] : listedBuckets);
    // `default` comes last, so that a store whose closing is interrupted is still open at the next start, which completes it.
    const rank = ({ name }: UserDescription): number => Number(name === DEFAULT_USER);
    const users = isStatic ? [] : host.users.toSorted((left, right) => rank(left) - rank(right));
    this.#own = { users, buckets: buckets.filter(({ name }) => listed.has(name)), onlyRecords: false };
    this.holdsClients = users.length > 0;
    this.isPending = users.length + listed.size > 0;
  }

  /** Begins to apply the node's own entries. Called once, when the node is open. */
  start(): void {
    if (!this.isPending) return;
    const inspect = (plan: Plan): void => {
      this.holdsClients = plan.concernsUsers;
    };
    this.#keepTrying({ ...this.#own, inspect }).then(
      (plan) => {
        this.isPending = plan === undefined;
        this.#awaitsLevel = plan?.canRecord === false;
        this.#firstAttempt.resolve(undefined);
      },
      (error: unknown) => {
        this.#firstAttempt.resolve(asError(error));
        this.#host.onRejected(asError(error));
      },
    );
  }

  /** Resolves when the node's entries are applied, or the cluster has failed to decide once. Rejects if they cannot be applied. */
  async whenAttempted(): Promise<void> {
    const error = this.isPending ? await this.#firstAttempt.promise : undefined;
    if (error !== undefined) throw error;
  }

  tick(): void {
    if (!this.#awaitsLevel || getLevel(this.#parts.known.current ?? {}) < APPLIED_ENTRIES_LEVEL) return;
    this.#awaitsLevel = false;
    this.#keepTrying({ ...this.#own, onlyRecords: true }).catch((error: unknown) =>
      this.#host.logger.warn(
        { reason: asError(error).message },
        'the configured users and buckets could not be recorded: restart the node before you change them',
      ),
    );
  }

  /** Applies an entry of an application's `buckets`. `checkUpdate` throws if the caller may not change an existing bucket. */
  async applyBucket(bucket: BucketSpecification, checkUpdate?: () => void): Promise<void> {
    const reason = this.#host.notServing();
    if (reason !== undefined) throw new QuoinError('STARTING', reason);
    const inspect = ({ steps }: Plan): void => {
      if (steps.some(({ effect }) => effect.change === 'update-bucket')) checkUpdate?.();
    };
    for (let conflicts = 0; ; conflicts++) {
      try {
        await this.#apply({ users: [], buckets: [bucket], onlyRecords: false, inspect });
        return;
      } catch (error) {
        if (conflicts === MAX_CONFLICTS || !hasCode(error, CONFLICTS)) throw error;
      }
      await this.#parts.conditions.until(() => false, RETRY_MS);
    }
  }

  /** Resolves with the last plan, or with undefined if the node has stopped. */
  async #keepTrying(request: Request): Promise<Plan | undefined> {
    const { conditions, known } = this.#parts;
    while (!conditions.isStopped) {
      const hasMap = await conditions.until(() => known.current !== undefined, LIMITS.requestTimeoutMs);
      if (!hasMap || conditions.isStopped) continue;
      try {
        return await this.#apply(request);
      } catch (error) {
        if (!hasCode(error, CONFLICTS) && !hasCode(error, UNDECIDED) && !conditions.isStopped) throw error;
        this.lastProblem = asError(error).message;
      }
      this.#firstAttempt.resolve(undefined);
      await conditions.until(() => false, RETRY_MS);
    }
    return undefined;
  }

  /** Resolves with a plan that asks for nothing, since this node's map has all the changes. */
  async #apply(request: Request): Promise<Plan> {
    const notices = new Set<string>();
    for (let isFresh = false; ; isFresh = true) {
      const plan = await this.#plan(request);
      const { canRecord, records, steps, rejections } = plan;
      request.inspect?.(plan);
      if (steps.length + rejections.length === 0 && !hasEntries(records) && records.earlier === undefined) {
        for (const notice of new Set([...notices, ...plan.notices])) this.#host.logger.warn({}, notice);
        return plan;
      }
      if (!isFresh) {
        await this.#fetchNewestMap();
        continue;
      }
      for (const notice of plan.notices) notices.add(notice);
      // The node's own entries may be the founding ones, so they are judged again once those are recorded.
      if (records.earlier !== undefined) {
        await this.#change({ change: 'apply-entries', entries: records });
        continue;
      }
      if (rejections.length > 0)
        throw new QuoinError('CONFIG_INVALID', rejections.join('; '), {
          remedy:
            'Restore the entry, or run the command and start again. For a single node that does not run, give the command its directory with --url.',
        });
      // Below that level members need no proof yet, so a first user cannot split them.
      if (plan.concernsUsers && canRecord) await this.#checkFirstUser();
      if (hasEntries(records)) await this.#change({ change: 'apply-entries', entries: records });
      for (const step of steps) {
        const effect = await this.#prepare(step.effect);
        await this.#change(canRecord ? { change: 'apply-entries', entries: step.entries, effect } : effect);
        const name = 'name' in effect ? effect.name : ('user' in effect ? effect.user : effect.bucket).name;
        this.#host.logger.info({ change: effect.change, name }, 'an entry of the configuration is applied');
      }
    }
  }

  async #plan({ users, buckets, onlyRecords }: Request): Promise<Plan> {
    const { current: map, first } = this.#parts.known;
    if (map === undefined) throw new QuoinError('STARTING', 'the node does not know its cluster yet');
    const canRecord = getLevel(map) >= APPLIED_ENTRIES_LEVEL;
    const { rehashPassword: rehash = async () => undefined } = this.#host;
    const context = { map, founding: first.epoch === 1 ? first : undefined, canRecord, users, rehash };
    const planned: (EntryPlan<AppliedEntries> & { readonly label: string })[] = [];
    for (const user of users) {
      const { record, ...rest } = await planUser(context, user, onlyRecords);
      const label = `security.users: '${user.name}'`;
      planned.push({ ...rest, label, ...(record && { record: { users: [record], buckets: [] } }) });
    }
    const concernsUsers = planned.some(({ effect, rejection }) => (effect ?? rejection) !== undefined);
    for (const bucket of buckets) {
      const { record, ...rest } = planBucket(context, bucket, onlyRecords);
      const label = `buckets: '${bucket.name}'`;
      planned.push({ ...rest, label, ...(record && { record: { users: [], buckets: [record] } }) });
    }
    const records = mergeEntries(
      planned.flatMap(({ record, effect }) => (canRecord && !effect && record) || []),
    );
    const earlier = listFoundingEntries(
      context,
      mergeEntries(planned.flatMap(({ record }) => record ?? [])),
      records,
    );
    const listTexts = (key: 'rejection' | 'notice'): string[] =>
      planned.flatMap((one) => (one[key] === undefined ? [] : `${one.label}: ${one[key]}`));
    return {
      canRecord,
      records: hasEntries(earlier) ? { ...records, earlier } : records,
      steps: planned.flatMap(({ record = NO_APPLIED_ENTRIES, effect }) =>
        effect ? { entries: record, effect } : [],
      ),
      rejections: listTexts('rejection'),
      notices: listTexts('notice'),
      concernsUsers,
    };
  }

  /** The stored map may be older than a command that has made the change already. */
  async #fetchNewestMap(): Promise<void> {
    const { conditions, known, logs, membership } = this.#parts;
    const canDecide = (): boolean =>
      this.#host.notServing() === undefined &&
      (this.#isRing ? membership.hasTriedAll : logs.getLeader(0) !== undefined);
    if (!(await conditions.until(canDecide, LIMITS.requestTimeoutMs)))
      throw new QuoinError('NO_LEADER', 'no node that decides the cluster map could be reached in time');
    // Nodes of all releases answer this change, and it has no effect.
    if (known.current?.nodes.length !== 1) await this.#change({ change: 'raise-level', level: FIRST_LEVEL });
  }

  /** A member that is away may be starting with the same configuration, so it is waited for. */
  async #checkFirstUser(): Promise<void> {
    const { clusterLevel, known, peers, self } = this.#parts;
    const isAway = known.current?.nodes.some(({ id }) => id !== self && !peers.connected(id)) === true;
    await clusterLevel.checkFirstUser().catch((error: unknown) => {
      throw isAway ? new QuoinError('STARTING', asError(error).message) : error;
    });
  }

  async #prepare(effect: EntryEffect): Promise<EntryEffect> {
    if (effect.change !== 'create-bucket') return effect;
    this.#host.checkEngine?.(effect.bucket.engine);
    if (this.#isRing || effect.bucket.keys !== 'together') return effect;
    return { ...effect, emptiestGroups: await this.#parts.rebalancer.measureEmptiestGroups() };
  }

  async #change(change: MapChange): Promise<void> {
    await this.#parts.topology.changeMap?.(change);
  }
}
