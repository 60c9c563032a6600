/** Finds out whether the next start of a stopped node would replay writes. Nothing is changed. */
import type { ClusterMap } from '../../../cluster/map.js';
import type { Disk } from '../../../env/env.js';
import { LOG_PROTOCOLS, listGroupLogs } from '../../../replication/log/protocols.js';
import { ownerTag } from '../../../wal/format.js';
import { Salvage } from '../../../wal/salvage.js';
import { readOwner } from '../identity.js';
import { extractStatePayload, type ReadNote, StoredLogs } from './stored-logs.js';

/** Returns whether a log of linearizable buckets has entries after the last checkpoint. */
export function hasPendingEntries(
  disk: Disk,
  directory: string,
  map: ClusterMap,
  readNote: ReadNote,
): boolean {
  const owner = readOwner(disk, directory);
  const self = map.nodes.find(({ id }) => id === owner);
  if (self === undefined) return false;
  const salvage = new Salvage({
    disk,
    directory: `${directory}/log`,
    owner: ownerTag(self.incarnation),
    endPath: `${directory}/log.end`,
  });
  const logs = new StoredLogs(salvage, readNote, { disk, directory: `${directory}/spool` });
  const dataLogs = map.groups.flatMap(({ id }) => (id === 0 ? [] : listGroupLogs(map, id, LOG_PROTOCOLS)));
  for (const logNumber of dataLogs) {
    const start = logs.readNote(logNumber) ?? { appliedIndex: 0, appliedTerm: 0 };
    for (const entry of logs.readEntries(logNumber, start))
      if (extractStatePayload(entry).length > 0) return true;
  }
  return false;
}
