/** Checks whether the disk store lacks records of eventual buckets that the log has already dropped. */
import type { EngineHost } from '../../engine/engine-host.js';
import { decodeGroupNote, groupNoteName } from '../../replication/group-note.js';
import { JOURNAL_LOG } from '../../replication/quorum/journal.js';
import type { WriteAheadLog } from '../../wal/types.js';

/** Returns true when the store is gone, has an older state, or has lost its notes. */
export function lacksRecords(engines: Pick<EngineHost, 'note'>, log: WriteAheadLog): boolean {
  const note = engines.note(groupNoteName(JOURNAL_LOG));
  const reflected = note === undefined ? 0 : decodeGroupNote(JOURNAL_LOG, note).appliedIndex;
  return reflected < log.group(JOURNAL_LOG).recovered.compactedIndex;
}
