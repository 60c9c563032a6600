/**
 * What changed between levels 1 and 5 in the meaning of stored data. A log entry, a change of the map and a checkpoint are
 * replayed at their own level, because today's rules would give other data. Each function says whether its rule holds at a level.
 *
 * Invariants:
 * - a running node writes at level 5 or above, where all these rules hold. So none of them concerns messages or clients;
 * - no other file compares a level with one of these (`test/checks/levels.test.ts`).
 */

// Collections

/** A new collection is inline. */
export const storesInline = (level: number): boolean => level >= 2;

/** The elements of a new collection are clustered. */
export const clustersElements = (level: number): boolean => level >= 2;

/** A command that removes most of a collection rebuilds it from the elements that stay. */
export const rebuildsCollections = (level: number): boolean => level >= 2;

/** COPY has no limit of its own. */
export const copiesLargeCollections = (level: number): boolean => level >= 2;

/** LMOVE from a list that has lost its elements moves nothing. Before, it moved an empty string. */
export const skipsLostElements = (level: number): boolean => level >= 2;

/** A sorted set reads scores from its order. Each score's own record may say otherwise in a set that has lost some. */
export const readsScoresFromOrder = (level: number): boolean => level >= 3;

/** Small sets and sorted sets reply in the order of Redis. */
export const ordersSmallSets = (level: number): boolean => level >= 3;

// Streams

/** A consumer group's lag leaves out trimmed entries. */
export const lagSeesTrims = (level: number): boolean => level >= 2;

/** A read that creates a consumer is a change of its own. */
export const notesNewConsumers = (level: number): boolean => level >= 2;

/** A consumer is active only when it gets entries. Before, its record had only one time. */
export const tracksActiveTime = (level: number): boolean => level >= 3;

// Other commands

/** Each command of an entry or a script has its own random seed. */
export const seedsEachCommand = (level: number): boolean => level >= 2;

/** RANDOMKEY chooses among all keys. */
export const choosesAmongAllKeys = (level: number): boolean => level >= 2;

/** Commands take the arguments of their `arity`, and not those of `firstLevelArity`. */
export const hasCurrentArity = (level: number): boolean => level >= 2;

/** ZRANK and ZREVRANK take WITHSCORE. */
export const ranksWithScore = (level: number): boolean => level >= 2;

/** An expiry beyond the safe integers is accepted. */
export const acceptsLatestExpiry = (level: number): boolean => level >= 2;

/** A command notes its keyspace events by number. Before, the command's name decided. */
export const notesEvents = (level: number): boolean => level >= 2;

/** Dumps carry the expiry of fields, all encodings are read, and malformed values are rejected as in Redis. */
export const hasFullDumps = (level: number): boolean => level >= 2;

/** A command skips a bounded number of dead keys. */
export const boundsDeadKeys = (level: number): boolean => level >= 3;

/** A lock does not overwrite an application's value. */
export const locksSpareValues = (level: number): boolean => level >= 3;

/** A full bucket or disk accepts field expiries, the cleanup of consumer groups and lease renewals. */
export const cleansFullBuckets = (level: number): boolean => level >= 4;

/** The error for a damaged element names its collection. Sessions store replies, so the words are part of the state. */
export const namesDamagedOwner = (level: number): boolean => level >= 4;

// Scripts

/** Scripts and their libraries follow Redis 7, with its flags, limits, rights and error messages. */
export const followsRedis7 = (level: number): boolean => level >= 2;

/** A script may call SELECT. */
export const selectsInScripts = (level: number): boolean => level >= 3;

/** Upstash's flag `allow-key-locking` and its option `script_name` are accepted, without effect. */
export const acceptsUpstashFlags = (level: number): boolean => level >= 4;

// Stored state

/** A checkpoint has the term in which a fetched slot was frozen. */
export const storesFreezeTerms = (level: number): boolean => level >= 2;

/** The history of changes on disk may lack values. */
export const storesOmittedValues = (level: number): boolean => level >= 2;

/** Any replica may have keys in doubt. Before, only a sole one did. */
export const sharesDoubts = (level: number): boolean => level >= 5;

// Cluster map

/** A cluster may have more nodes than seven bits can number. */
export const hasManyNodes = (level: number): boolean => level >= 2;

/** Ephemeral nodes do not count among those that must remain. */
export const ignoresEphemeralNodes = (level: number): boolean => level >= 2;

/** The voters of group 0 are spread over the zones, and are no more than is safe. */
export const spreadsMapVoters = (level: number): boolean => level >= 2;

/** A new bucket goes to one of the emptiest groups. */
export const prefersEmptiestGroups = (level: number): boolean => level >= 2;

/** Only active slots migrate, and a new plan cancels the other migrations. */
export const queuesMigrations = (level: number): boolean => level >= 2;

/** The source of a migration keeps its slots until the target confirms them. */
export const keepsMigratedSlots = (level: number): boolean => level >= 3;

/** Empty slots are marked, and migrate together. */
export const marksEmptySlots = (level: number): boolean => level >= 3;

/** A user entry that names no rules gets those of today. A cluster that was founded earlier may have given it others. */
export const hasStableUserRules = (level: number): boolean => level >= 5;
