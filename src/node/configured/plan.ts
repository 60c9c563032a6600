/** What the entries of a configuration ask of a cluster map. `user-plan.ts` and `bucket-plan.ts` decide that for each entry. */
import { APPLIED_ENTRIES_LEVEL } from '../../cluster/applied-entries.js';
import type { ClusterMap } from '../../cluster/map.js';
import type { EntryEffect } from '../../cluster/map-change.js';

export interface PlanContext {
  readonly map: ClusterMap;
  /** The cluster's first map, if this node has it. It shows what the configuration said before there was a record. */
  readonly founding: ClusterMap | undefined;
  /** Whether the map can record entries. */
  readonly canRecord: boolean;
}

/** An empty plan means that the entry asks for nothing. */
export interface EntryPlan<Entry> {
  /** The entry, if it is to be recorded. */
  readonly record?: Entry;
  readonly effect?: EntryEffect;
  /** Why the start fails, with the command that makes the change. */
  readonly rejection?: string;
  /** Why the cluster differs from the entry and stays so. */
  readonly notice?: string;
}

export const BELOW_LEVEL = `a cluster below level ${APPLIED_ENTRIES_LEVEL} cannot record that`;
export const REPLACED = 'a later entry has replaced this one, and each applies once';
export const FIRST_SEEN = 'the cluster has no record of earlier entries, so it keeps what it has';
