/** Progress of slots that move between groups, as a node reports it. */
import type { JsonObject } from '../../base/encoding/json-values.js';

export interface MigrationStatus {
  readonly movingSlots: number;
  readonly movedSlots: number;
  /** Moved slots that their former groups still keep, if there are any. */
  readonly keptSlots?: number;
  readonly secondsLeft: number | null;
  readonly paused: boolean;
}

export function parseMigrationStatus({
  movingSlots,
  movedSlots,
  keptSlots,
  secondsLeft,
  paused,
}: JsonObject): MigrationStatus {
  return {
    movingSlots: Number(movingSlots ?? 0),
    movedSlots: Number(movedSlots ?? 0),
    secondsLeft: typeof secondsLeft === 'number' ? secondsLeft : null,
    ...(typeof keptSlots === 'number' && { keptSlots }),
    paused: paused === true,
  };
}
