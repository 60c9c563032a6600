/** Progress of slots that move between groups, as a node reports it. */
import type { JsonObject } from '../../base/encoding/json-values.js';

export interface MigrationStatus {
  readonly movingSlots: number;
  readonly movedSlots: number;
  readonly secondsLeft: number | null;
  readonly paused: boolean;
}

export function parseMigrationStatus({
  movingSlots,
  movedSlots,
  secondsLeft,
  paused,
}: JsonObject): MigrationStatus {
  return {
    movingSlots: Number(movingSlots ?? 0),
    movedSlots: Number(movedSlots ?? 0),
    secondsLeft: typeof secondsLeft === 'number' ? secondsLeft : null,
    paused: paused === true,
  };
}
