/**
 * What the user may do, so that the page offers nothing else. The node checks each request anyway. A node of 0.9 does not report
 * rights, so the page then offers everything, and shows the node's rejection.
 */
import { computed, signal } from '@preact/signals';
import type { CallerRights, JsonBytes } from '../api/status/key-details.js';
import { encodeKeyForUrl } from './bytes.js';
import { getJson, hasStatus } from './http.js';

/** It is polled with the cluster's status. */
export const rights = signal<CallerRights | undefined>(undefined);

/** A view reads its data again when this changes, so that it shows nothing that the user may no longer read. */
export const rightsDigest = computed(() => rights.value?.digest);

export async function fetchRights(query = ''): Promise<CallerRights | undefined> {
  try {
    return await getJson<CallerRights>(`/v1/rights${query}`);
  } catch (error) {
    if (hasStatus(error, 404)) return undefined;
    throw error;
  }
}

/** Resolves to those of the commands that the user may not run on this key. */
export async function fetchDeniedCommands(
  bucket: string,
  key: JsonBytes,
  commands: readonly string[],
): Promise<readonly string[]> {
  if (rights.peek()?.hasUsers !== true) return [];
  const query = new URLSearchParams([['bucket', bucket], ...commands.map((name) => ['command', name])]);
  return (await fetchRights(`?${query}&key=${encodeKeyForUrl(key)}`))?.denied ?? [];
}

/** The attributes that disable a button and say why. There are none if the user may press it. */
export interface ButtonDenial {
  readonly disabled?: true;
  readonly title?: string;
}

export function denyButton(denied: readonly string[], needed: readonly string[]): ButtonDenial {
  const missing = needed.filter((command) => denied.includes(command));
  if (missing.length === 0) return {};
  return {
    disabled: true,
    title: `Your user may not run ${missing.join(' and ').toUpperCase()} on this key.`,
  };
}

export const mayReadBucket = (name: string): boolean =>
  rights.value?.readableBuckets.includes(name) !== false;

/** The bucket of a view whose address names none. */
export const firstBucket = computed(() =>
  mayReadBucket('default') ? 'default' : (rights.value?.readableBuckets[0] ?? 'default'),
);
