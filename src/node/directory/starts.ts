/**
 * Records the starts of a node, so that an older copy of its data directory can be detected.
 *
 * Each start has a number, one more than the previous one, and a random id, and is durable before the node communicates. Other
 * nodes remember the newest start that they have seen of this node. A directory that does not contain that start is an older
 * copy, or the node has continued in another one.
 *
 * The file `starts.json` also remembers the file system identity (`marks`) of a file that is never replaced (`log.end`), which a
 * copy of the directory does not share. A copy is allowed, but its age is still unknown (`rollback-check.ts`).
 *
 * If writes are acknowledged before they are synced (`storage.sync`), a restarted machine may have lost some. So the file also
 * remembers in which mode and in which boot of the machine the node ran, and that it may lack writes until it has caught up.
 */

import { sealJson, unsealJson } from '../../base/encoding/sealed-json.js';
import { LOST_DATA_REMEDY, QuoinError } from '../../base/errors.js';
import type { Disk, Random } from '../../env/env.js';
import { isKnownStart, START_ID_DIGITS, type StartHistory, type StartId } from '../../peers/hello.js';
import type { NodeId } from '../../protocol/log-core.js';

const FORMAT = 1;
/** Number of its own starts whose ids a node remembers. A peer that has seen none of them is assumed to have seen an earlier one. */
const REMEMBERED_STARTS = 1024;

const REMEDY = `Undo the change, or put back the newest copy of the whole directory. ${LOST_DATA_REMEDY}`;

/** The newest start seen of another node, for one incarnation of its disk. */
interface SeenStart extends StartId {
  readonly incarnation: string;
}

interface StoredStarts extends StartHistory {
  readonly marks: readonly string[];
  readonly seen: Readonly<Record<NodeId, SeenStart>>;
  /**
   * The boot id of the machine when the node last ran. Absent in files of earlier versions, which synced everything that they
   * acknowledged.
   */
  readonly boot?: string | undefined;
  /** Whether writes were acknowledged before they were synced. */
  readonly syncsLater?: boolean;
  /** Whether the node may hold less than it has acknowledged. */
  readonly isInDoubt?: boolean;
  /** Whether records of eventual buckets were lost together with part of the log. */
  readonly lacksRecords?: boolean;
  /** Whether the directory is a copy that has become the original. */
  readonly wasCopied?: true;
}

export interface StartsOptions {
  readonly disk: Disk;
  /** Replaces the file, for a running node (`directory-files.ts`). Default: `disk`. */
  readonly files?: Pick<Disk, 'replace'>;
  readonly random: Random;
  readonly directory: string;
  /**
   * Whether the record may be missing because the directory is new or comes from a version without one. Otherwise a directory
   * without a record counts as a copy.
   */
  readonly mayBeMissing: boolean;
}

export class Starts {
  readonly #options: StartsOptions;
  readonly #path: string;
  #stored: StoredStarts;
  /** Whether other nodes were seen that the file does not contain yet. */
  #hasSeenMore = false;
  /** Whether this directory is a copy of the one that the node last ran in, and no other node has confirmed yet that it is the newest. */
  #isCopy: boolean;
  /** Whether the node may have held less at its start than it had acknowledged, because the machine had lost power. */
  readonly mayLackWrites: boolean;
  /** Whether acknowledged records of eventual buckets were missing at the start. */
  readonly lacksRecords: boolean;

  constructor(options: StartsOptions) {
    const { disk, directory } = options;
    this.#options = options;
    this.#path = `${directory}/starts.json`;
    const stored = disk.exists(this.#path) ? readStarts(disk, this.#path) : undefined;
    this.#stored = stored ?? { number: 0, ids: '', marks: [], seen: {} };
    const marks = this.#marks();
    this.#isCopy = stored === undefined ? !options.mayBeMissing : !isSameFile(stored.marks, marks);
    const { boot, syncsLater = false, isInDoubt = false, lacksRecords = false } = this.#stored;
    this.lacksRecords = lacksRecords;
    const bootId = disk.bootId();
    this.mayLackWrites = isInDoubt || (syncsLater && (bootId === '' || boot !== bootId));
  }

  /** Records a new start durably. `syncsLater`: writes are acknowledged before they are synced. */
  begin({ syncsLater }: { readonly syncsLater: boolean }): void {
    const { number, ids } = this.#stored;
    const id = this.#options.random.hex(START_ID_DIGITS / 2);
    this.#store({
      number: number + 1,
      ids: `${ids}${id}`.slice(-START_ID_DIGITS * REMEMBERED_STARTS),
      boot: this.#options.disk.bootId(),
      syncsLater,
      isInDoubt: this.mayLackWrites,
      ...(this.#isCopy ? {} : { marks: this.#marks() }),
    });
  }

  /** Records that the log is synced and closed, so that a reboot needs no recovery. A failure only costs that recovery. */
  async end(): Promise<void> {
    if (this.#stored.syncsLater !== true) return;
    const bytes = sealJson({ format: FORMAT, ...this.#stored, syncsLater: false });
    await new Promise((resolve) => this.#options.disk.replaceInBackground(this.#path, bytes, resolve));
  }

  /**
   * Forgets the other nodes, and any missing writes that only they could send. The number jumps, so that a mirror of the old cluster
   * counts as outdated even if it had seen later starts.
   */
  beginNewCluster(): void {
    const number = this.#stored.number + REMEMBERED_STARTS;
    this.#stored = { number, ids: '', marks: this.#marks(), seen: {} };
    this.#store({});
  }

  get isCopy(): boolean {
    return this.#isCopy;
  }

  /** Unlike `isCopy`, this stays true once the copy is confirmed. */
  get wasCopied(): boolean {
    return this.#isCopy || this.#stored.wasCopied === true;
  }

  /** Makes the copy the original, because it is as new as any directory of this node that others have seen. */
  confirm(): void {
    if (!this.#isCopy) return;
    this.#isCopy = false;
    this.#store({ marks: this.#marks(), wasCopied: true });
  }

  /** Whether the node has yet to record that it has caught up. */
  get isUnsettled(): boolean {
    return this.#stored.isInDoubt === true || this.#stored.lacksRecords === true;
  }

  /** Records that part of the log is lost, together with records of eventual buckets. */
  loseRecords(): void {
    this.#store({ lacksRecords: true });
  }

  /** Records that the log may lack acknowledged entries, as after a power failure. */
  loseWrites(): void {
    this.#store({ isInDoubt: true });
  }

  /** Records that the node again holds everything that it has acknowledged, as far as any node knows. */
  settle(): void {
    this.#store({ isInDoubt: false, lacksRecords: false });
  }

  /** This start and the earlier ones. */
  get line(): StartHistory {
    const { number, ids } = this.#stored;
    return { number, ids };
  }

  /** Returns the newest start of another node that was seen. */
  seen(node: NodeId, incarnation: string): StartId | undefined {
    const seen = this.#stored.seen[node];
    return seen?.incarnation === incarnation ? { number: seen.number, id: seen.id } : undefined;
  }

  /**
   * Remembers the start of another node, unless that node has continued from an older state than was seen before. The start must
   * be recorded before this node gives the other one any promise, or relies on a promise of it.
   */
  see(node: NodeId, incarnation: string, line: StartHistory): void {
    const known = this.seen(node, incarnation);
    if (known !== undefined && (known.number === line.number || !isKnownStart(known, line))) return;
    const { seen } = this.#stored;
    const newest: SeenStart = { incarnation, number: line.number, id: line.ids.slice(-START_ID_DIGITS) };
    this.#stored = { ...this.#stored, seen: { ...seen, [node]: newest } };
    this.#hasSeenMore = true;
  }

  /** Stores the seen starts. Call it before each loop iteration in which messages are sent. */
  record(): void {
    if (this.#hasSeenMore) this.#store({});
  }

  #marks(): readonly string[] {
    const { disk, directory } = this.#options;
    const path = `${directory}/log.end`;
    return disk.exists(path) ? disk.readFileIdentity(path) : [];
  }

  #store(changes: Partial<StoredStarts>): void {
    this.#stored = { ...this.#stored, ...changes };
    const { disk, files = disk } = this.#options;
    files.replace(this.#path, sealJson({ format: FORMAT, ...this.#stored }));
    this.#hasSeenMore = false;
  }
}

/** Returns whether `later` is the number `earlier`, or one that only recoveries have made of it (`beginNewCluster`). */
export function isSameOrRecoveredStart(earlier: number, later: number): boolean {
  return later >= earlier && (later - earlier) % REMEMBERED_STARTS === 0;
}

/** On file systems that do not record the creation time of a file, the number of its inode must be enough. */
function isSameFile(before: readonly string[], now: readonly string[]): boolean {
  const [bornBefore, bornNow] = [before, now].map((marks) => marks.find((mark) => mark.startsWith('born')));
  if (bornBefore !== undefined && bornNow !== undefined) return bornBefore === bornNow;
  return before.some((mark) => now.includes(mark));
}

function readStarts(disk: Disk, path: string): StoredStarts {
  const value = unsealJson(path, disk.read(path), REMEDY)?.value ?? {};
  const { format, number, ids, marks, seen, boot, syncsLater, isInDoubt, lacksRecords, wasCopied } = value;
  if (typeof format === 'number' && format > FORMAT)
    throw new QuoinError('LOG_TOO_NEW', `${path} has format ${format}; this version knows ${FORMAT}`);
  const hasSeen = typeof seen === 'object' && seen !== null;
  if (typeof number === 'number' && typeof ids === 'string' && Array.isArray(marks) && hasSeen)
    return {
      number,
      ids,
      marks: marks.map(String),
      seen: seen as StoredStarts['seen'],
      boot: typeof boot === 'string' ? boot : undefined,
      syncsLater: syncsLater === true,
      isInDoubt: isInDoubt === true,
      lacksRecords: lacksRecords === true,
      ...(wasCopied === true && { wasCopied }),
    };
  throw new QuoinError('DIRECTORY_DAMAGED', `${path} is not a record of starts`, { remedy: REMEDY });
}
