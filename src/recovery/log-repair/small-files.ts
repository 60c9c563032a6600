/**
 * Rebuilds damaged files of a data directory if their content follows from other files. All other damaged files stay unchanged,
 * and the node refuses to start, with an error that names a remedy.
 *
 * - `node.json` is rebuilt from the configuration and the cluster map: the segments of the log contain the checksum of the
 *   incarnation that the map names.
 * - `log.json` is rebuilt from `log.end` and the segments: `log.end` names the newest segment that was written to.
 * - `log.end` is rebuilt from the other nodes, which report what the log must hold (`log-repair.ts`), or for a single node from
 *   the log, if it is intact. This assumes that only one file is damaged at a time.
 * - `starts.json` has no source, so the node counts as a copy: it waits until all others confirm that they know nothing newer.
 * - `cluster.json` is rebuilt from the checkpoint of group 0, whose log is no longer replayed on an older map.
 */

import { sealJson, unsealJson } from '../../base/encoding/sealed-json.js';
import type { Logger } from '../../base/logger.js';
import { extractMapJson } from '../../cluster/map-state.js';
import type { Disk } from '../../env/env.js';
import { decodeGroupNote, groupNoteName } from '../../replication/group-note.js';
import { readNewestMarker, writeEndMarker } from '../../wal/end-marker.js';
import {
  decodeSegmentHeader,
  ownerTag,
  parseSegmentName,
  SEGMENT_HEADER_BYTES,
  segmentName,
} from '../../wal/format.js';
import { Salvage } from '../../wal/salvage.js';

/** Above the number of any start that other nodes may have seen. */
const FAR_START = 2 ** 30;

export interface SmallFilesOptions {
  readonly disk: Disk;
  readonly logger: Logger;
  readonly directory: string;
  readonly nodeId: string;
  readonly clusterName: string;
  /** Whether writes may have been acknowledged before they were synced. */
  readonly syncsLater: boolean;
  /** Returns a note of the last checkpoint by its name. */
  readonly note: (name: string) => Buffer | undefined;
}

type Contents = Readonly<Record<string, unknown>>;

export function repairSmallFiles(options: SmallFilesOptions): void {
  const { disk, logger, directory } = options;
  const read = (name: string): Contents | 'damaged' | undefined => {
    const path = `${directory}/${name}`;
    if (!disk.exists(path)) return undefined;
    // Only wrong content is damage. A file that cannot be read may be intact, so that error stops the start.
    const bytes = disk.read(path);
    try {
      return unsealJson(path, bytes, '')?.value ?? 'damaged';
    } catch {
      return 'damaged';
    }
  };
  const rebuild = (name: string, contents: object | undefined): void => {
    if (read(name) !== 'damaged' || contents === undefined) return;
    disk.replace(`${directory}/${name}`, sealJson(contents));
    logger.warn(
      { file: `${directory}/${name}` },
      'the file was damaged, and has been rebuilt: check the disk for faults',
    );
  };
  const newest = asWhole(read('newest-map.json')) ?? asWhole(read('cluster.json'));
  rebuild('node.json', identityFrom(options, newest));
  const identity = asWhole(read('node.json'));
  // Without a matching identity the directory may belong to another node, so nothing more is rebuilt.
  if (identity?.nodeId !== options.nodeId) return;
  if (read('cluster.json') === 'damaged') rebuild('cluster.json', checkpointedMap(options));
  rebuild('starts.json', {
    format: 1,
    number: FAR_START,
    ids: '',
    marks: [],
    seen: {},
    syncsLater: options.syncsLater,
    isInDoubt: options.syncsLater,
  });
  const endPath = `${directory}/log.end`;
  const end = disk.exists(endPath) ? readNewestMarker(endPath, disk.read(endPath)) : undefined;
  const segments = listSegments(disk, directory);
  if (end !== undefined)
    rebuild('log.json', { format: 1, newestSegment: Math.max(end.segment, segments.at(-1) ?? 0) });
  const isAlone = !Array.isArray(newest?.nodes) || newest.nodes.length === 1;
  if (end === undefined && disk.exists(endPath) && isAlone) rebuildEnd(options, identity, segments);
}

function checkpointedMap({ note }: SmallFilesOptions): object | undefined {
  const stored = note(groupNoteName(0));
  const state = stored && decodeGroupNote(0, stored);
  if (state === undefined || state.stateMissing) return undefined;
  return JSON.parse(extractMapJson(state.metadata)) as object;
}

const asWhole = (contents: Contents | 'damaged' | undefined): Contents | undefined =>
  contents === 'damaged' ? undefined : contents;

const listSegments = (disk: Disk, directory: string): number[] =>
  disk.list(`${directory}/log`).flatMap((name) => parseSegmentName(name) ?? []);

function readSegmentHeader(
  disk: Disk,
  directory: string,
  segment: number,
): ReturnType<typeof decodeSegmentHeader> {
  const file = disk.open(`${directory}/log/${segmentName(segment)}`, { create: false });
  try {
    return decodeSegmentHeader(file.readAt(0, SEGMENT_HEADER_BYTES));
  } finally {
    file.close();
  }
}

function identityFrom(
  { disk, directory, nodeId, clusterName }: SmallFilesOptions,
  map: Contents | undefined,
): object | undefined {
  if (map?.clusterName !== clusterName || !Array.isArray(map.nodes)) return undefined;
  const known = (map.nodes as readonly Contents[]).find(({ id }) => id === nodeId);
  const incarnation = known?.incarnation;
  if (typeof incarnation !== 'string' || incarnation === '') return undefined;
  const isOwn = listSegments(disk, directory).some(
    (segment) => readSegmentHeader(disk, directory, segment)?.owner === ownerTag(incarnation),
  );
  return isOwn ? { format: 1, nodeId, incarnation, clusterName, level: map.level } : undefined;
}

/** Rebuilds the file for a cluster of one node, where the log is the only source and must be intact. */
function rebuildEnd(
  { disk, logger, directory, syncsLater }: SmallFilesOptions,
  identity: Contents,
  segments: readonly number[],
): void {
  const last = segments.at(-1);
  if (last === undefined) return;
  const endPath = `${directory}/log.end`;
  const owner = ownerTag(String(identity.incarnation));
  const salvage = new Salvage({ disk, directory: `${directory}/log`, owner, endPath });
  const salt = readSegmentHeader(disk, directory, last)?.salt;
  // The missing end must be the only loss. Salvage reports that one for every log without this file.
  if (salvage.losses.length !== 1 || salt === undefined) return;
  writeEndMarker(disk, endPath, { segment: last, salt, sequence: salvage.reached.sequence }, syncsLater);
  logger.warn({ file: endPath }, 'the file was damaged, and has been rebuilt: check the disk for faults');
}
