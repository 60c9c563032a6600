/** The slips of an operator that the simulator makes and undoes. */
import type { TopologyName } from '../../src/topology/names.js';

export const SLIP_NAMES = [
  'empty-disks',
  'swapped-directories',
  'foreign-directory',
  'edited-file',
  'restore',
  'first-disk',
  'wrong-secret',
] as const;

export type SlipName = (typeof SLIP_NAMES)[number];

/** A seed draws whatever is left out. */
export interface SlipChoice {
  readonly slip?: SlipName | undefined;
  readonly topology?: TopologyName | undefined;
  /** Three or five. */
  readonly nodes?: number | undefined;
}
