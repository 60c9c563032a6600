/**
 * Checks in the system calls of one process that each sync comes before the step that relies on it. A real power loss cannot show
 * that alone: on ext4 the sync of one file commits the journal, and with it the names of all others.
 *
 * The model promises only what POSIX does. A write is durable after a sync of its file, and a name after a sync of its folder. The
 * sync must have begun after the change, on any thread, and must have ended.
 *
 * | step | relies on |
 * |---|---|
 * | a rename | the content of the file; for `log.json`, the segments that it names |
 * | a write to `log.end`, which precedes each acknowledgement | the content and names of the log; the names of the small files and of a new store |
 * | a commit of LMDB | its own pages, and a descriptor with `O_DSYNC`; the files of the redo and of memory engines; the name of a compacted file |
 * | the number of a batch in RocksDB, and the removal of a redo file | the log of RocksDB |
 */
import { dirname } from 'node:path';

/** Some architectures lack the calls with a question mark. */
export const TRACED_CALLS =
  'openat,write,writev,pwrite64,pwritev,fsync,fdatasync,?mkdir,mkdirat,?rename,?renameat,renameat2,?unlink,unlinkat';

/** The steps at which a drill can cut the power. */
export type DiskStep =
  | 'redo written'
  | 'pages written'
  | 'committed'
  | 'segment removed'
  | 'removal synced'
  | 'copy committed'
  | 'store replaced'
  | 'backup written';

const SEGMENT = /\/log\/[^/]+\.log$/;
const STORE = /\/store\/data\.mdb$/;
const SMALL_FILE = /\/(node\.json|cluster\.json|log\.json|log\.end)$/;
const REDO_FILE = /\/store\/redo\/./;
const CHECKPOINT_FILE = /\/store\/(redo|memory)\/./;
const ROCKSDB_LOG = /\/store\/rocksdb\/\d+\.log$/;
/** No start relies on the content of these files. */
const TRANSIENT_FILE = /\/(LOCK[^/]*|lock\.mdb|LOG|reserve[^/]*|local-login\.json[^/]*)$/;
/** LMDB commits by a write to a part of its meta page. All its other writes are whole pages. */
const PAGE_BYTES = 4096;
/** RocksDB writes the number of a batch as a record of this size. The record of any key is longer. */
const BATCH_NUMBER_BYTES = [24, 25];

interface Call {
  readonly name: string;
  readonly args: string;
  /** The number of the line on which the call began. */
  readonly line: number;
}

/** Returns the file of the call's first argument, or '' if that has no name any more. */
function findFile(args: string): string {
  return /^\d+<(\/[^>]*)(?<! \(deleted\))>(?!\(deleted)/.exec(args)?.[1] ?? '';
}

function listPaths(args: string): string[] {
  return [...args.matchAll(/"([^"]*)"/g)].map(([, path]) => path!);
}

export class SyncOrder {
  readonly violations = new Set<string>();
  readonly #root: string;
  readonly #existing: Set<string>;
  /** The line of the latest unsynced change, by path. */
  readonly #contents = new Map<string, number>();
  readonly #names = new Map<string, number>();
  readonly #removedSegments = new Map<string, number>();
  readonly #replaced = new Set<string>();
  readonly #syncingDescriptors = new Set<number>();
  readonly #unfinished = new Map<string, Call>();
  readonly #defersSyncs: boolean;
  /** The files that were synced since the last write to `log.end`. */
  readonly #newlySynced = new Set<string>();
  #steps: DiskStep[] = [];
  #line = 0;
  #commitLine = 0;

  /** Only files below `root` count. `existing` are those that the process finds there. */
  constructor(root: string, existing: readonly string[], defersSyncs = false) {
    this.#defersSyncs = defersSyncs;
    this.#root = root;
    this.#existing = new Set(existing);
    // A start cannot know whether the last process was killed before it had synced its newest segment.
    const segments = existing.filter((path) => SEGMENT.test(path) && this.#isOwn(path));
    for (const newest of segments.sort().slice(-1)) {
      this.#contents.set(newest, 0);
      this.#names.set(newest, 0);
    }
  }

  forgetSteps(): void {
    this.#steps = [];
  }

  /** Returns whether the process has taken these steps in this order, with any others between them. */
  hasTaken(steps: readonly DiskStep[]): boolean {
    return this.#steps.reduce((found, step) => found + Number(step === steps[found]), 0) === steps.length;
  }

  /** Takes a line of `strace -f -y`. */
  read(text: string): void {
    this.#line++;
    const [, thread = '', rest = ''] = /^(\d+) +(.*)$/.exec(text) ?? [];
    const [, name, args = ''] = /^(\w+)\((.*)$/.exec(rest) ?? [];
    const call = name === undefined ? this.#unfinished.get(thread) : { name, args, line: this.#line };
    this.#unfinished.delete(thread);
    if (call === undefined || !call.args.includes(dirname(this.#root))) return;
    if (name !== undefined) this.#begin(call);
    const result = /\) += (\d+)/.exec(rest)?.[1];
    if (rest.endsWith('<unfinished ...>')) this.#unfinished.set(thread, call);
    else if (result !== undefined) this.#end(call, Number(result));
  }

  /** Requires that the file would survive a power loss now. */
  requireDurable(step: string, path: string): void {
    this.#requireContent(step, path);
    this.#requireName(step, path);
  }

  #begin({ name, args }: Call): void {
    const file = findFile(args);
    const [path = '', target = ''] = listPaths(args);
    const lengthBytes = Number(/"\.*, (\d+)/.exec(args)?.[1]);
    if (name.startsWith('rename')) this.#checkRename(path, target);
    else if (name.startsWith('unlink') && REDO_FILE.test(path)) this.#checkRedoRemoval();
    else if (name.includes('write') && file.endsWith('/log.end')) this.#checkAcknowledgement();
    else if (name === 'pwrite64' && file.endsWith('/data.mdb') && lengthBytes < PAGE_BYTES)
      this.#checkCommit(file, Number.parseInt(args, 10));
    else if (name === 'write' && ROCKSDB_LOG.test(file) && BATCH_NUMBER_BYTES.includes(lengthBytes))
      this.#requireContent('the number of a batch', file);
  }

  #checkRename(from: string, to: string): void {
    if (!TRANSIENT_FILE.test(from)) this.#requireContent('a rename', from);
    if (!to.endsWith('/log.json')) return;
    for (const path of this.#existing) if (SEGMENT.test(path)) this.requireDurable('a new log.json', path);
  }

  #checkAcknowledgement(): void {
    const step = 'an acknowledgement';
    for (const path of this.#existing)
      if (SEGMENT.test(path)) {
        // A log with deferred syncs goes on writing during a sync, and `log.end` then names only the batches before that sync.
        if (!(this.#defersSyncs && this.#newlySynced.delete(path))) this.#requireContent(step, path);
        this.#requireName(step, path);
      } else if (SMALL_FILE.test(path) || (STORE.test(path) && !this.#replaced.has(path)))
        this.#requireName(step, path);
  }

  #checkCommit(file: string, descriptor: number): void {
    const step = 'a commit';
    this.#requireContent(step, file);
    if (!this.#syncingDescriptors.has(descriptor)) this.violations.add(`${step} to ${file} is not synced`);
    this.#steps.push(STORE.test(file) ? 'committed' : 'copy committed');
    if (!STORE.test(file)) return;
    this.#commitLine = this.#line;
    if (this.#replaced.has(file)) this.#requireName(step, file);
    for (const path of this.#existing) if (CHECKPOINT_FILE.test(path)) this.requireDurable(step, path);
  }

  /** What RocksDB has written since the last commit belongs to the next redo. */
  #checkRedoRemoval(): void {
    for (const [path, line] of [...this.#contents, ...this.#names])
      if (ROCKSDB_LOG.test(path) && this.#existing.has(path) && line < this.#commitLine)
        this.requireDurable('the removal of a redo', path);
  }

  #end(call: Call, result: number): void {
    const { name, args } = call;
    const [path = '', target = ''] = listPaths(args);
    if (name.endsWith('sync')) this.#sync(findFile(args), call.line);
    else if (name.includes('write')) this.#write(findFile(args), Number.parseInt(args, 10));
    else if (name.startsWith('mkdir')) this.#create(path);
    else if (name.startsWith('unlink')) this.#remove(path);
    else if (name.startsWith('rename')) this.#rename(path, target);
    else {
      if (/O_D?SYNC/.test(args)) this.#syncingDescriptors.add(result);
      else this.#syncingDescriptors.delete(result);
      if (args.includes('O_CREAT') && !this.#existing.has(path)) this.#create(path);
    }
  }

  #write(file: string, descriptor: number): void {
    if (!this.#isOwn(file) || this.#syncingDescriptors.has(descriptor)) return;
    this.#contents.set(file, this.#line);
    // RocksDB may begin a new log at any write, without telling the node.
    if (ROCKSDB_LOG.test(file)) this.#names.set(file, this.#line);
    if (REDO_FILE.test(file)) this.#steps.push('redo written');
    else if (STORE.test(file)) this.#steps.push('pages written');
    else if (file.endsWith('.part')) this.#steps.push('backup written');
  }

  #sync(synced: string, beganLine: number): void {
    this.#newlySynced.add(synced);
    if ((this.#contents.get(synced) ?? beganLine) < beganLine) this.#contents.delete(synced);
    const isCovered = ([path, line]: [string, number]): boolean =>
      dirname(path) === synced && line < beganLine;
    for (const [path] of [...this.#names].filter(isCovered)) this.#names.delete(path);
    for (const [path] of [...this.#removedSegments].filter(isCovered)) {
      this.#removedSegments.delete(path);
      this.#steps.push('removal synced');
    }
  }

  #create(path: string): void {
    if (!this.#isOwn(path)) return;
    this.#existing.add(path);
    this.#names.set(path, this.#line);
  }

  #remove(path: string): void {
    this.#existing.delete(path);
    this.#contents.delete(path);
    if (!SEGMENT.test(path)) return;
    this.#removedSegments.set(path, this.#line);
    this.#steps.push('segment removed');
  }

  #rename(from: string, to: string): void {
    this.#remove(from);
    this.#contents.delete(to);
    this.#create(to);
    if (!STORE.test(to)) return;
    this.#replaced.add(to);
    this.#steps.push('store replaced');
  }

  #requireContent(step: string, path: string): void {
    if (this.#contents.has(path)) this.violations.add(`${step} precedes the sync of ${path}`);
  }

  #requireName(step: string, file: string): void {
    for (let path = file; this.#isOwn(path); path = dirname(path))
      if (this.#names.has(path)) this.violations.add(`${step} precedes the sync of the name ${path}`);
  }

  #isOwn(path: string): boolean {
    return path === this.#root || path.startsWith(`${this.#root}/`);
  }
}
