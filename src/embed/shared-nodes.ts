/**
 * The nodes that instances of `Quoin` have started, one for each directory. A hot reload runs an application's modules again, and perhaps this
 * one, so the table is kept on `process`.
 *
 * Invariant: a node starts only after the previous one in its directory has ended.
 */
import { isDeepStrictEqual } from 'node:util';
import { asError } from '../base/errors.js';
import { warn } from '../client/known-options.js';
import { unlessAborted } from '../client/signals.js';
import type { NodeConfiguration } from '../config/types.js';
import type { TakenLock } from '../env/real/directory-lock.js';
import {
  findLockLoss,
  type HeldLockFile,
  type LockIdentity,
  readLockIdentity,
} from '../env/real/locking/held-lock.js';
import { WorkerNode, type WorkerNodeOptions } from './embedded-node.js';
import { stopAtProcessEnd } from './lazy/process-end.js';

const TABLE = Symbol.for('quoin.shared-nodes');

interface SharedNode {
  readonly starting: Promise<WorkerNode>;
  /** The options with which the node was started, as a JSON object. */
  readonly settings: string;
  references: number;
  /** The number of references that keep the process alive. */
  holders: number;
  /** What the path led to when the node had started. */
  lock?: LockIdentity | undefined;
}

export interface NodeReference {
  readonly node: WorkerNode;
  /** Stops the node if this was its last reference. Call it once. */
  release(): Promise<void>;
}

function getTable(): Map<string, SharedNode> {
  const holder: object & { [TABLE]?: Map<string, SharedNode> } = process;
  holder[TABLE] ??= new Map();
  return holder[TABLE];
}

export function hasSharedNodes(): boolean {
  return getTable().size > 0;
}

export function hasSharedNode(directory: string): boolean {
  return getTable().has(directory);
}

/** Returns the names of the options in which this thread's node of the directory differs from `settings`, if it has one. */
export function findOtherSettings(directory: string, settings: string): string[] {
  const parse = (text: string) => JSON.parse(text) as Record<string, unknown>;
  const [running, wanted] = [parse(getTable().get(directory)?.settings ?? settings), parse(settings)];
  return Object.keys({ ...running, ...wanted }).filter(
    (name) => !isDeepStrictEqual(running[name], wanted[name]),
  );
}

/** Returns undefined if the lock cannot be read. The node then notices a loss by itself. */
function tryReadLockIdentity(directory: string): LockIdentity | undefined {
  try {
    return readLockIdentity(directory);
  } catch {
    return undefined;
  }
}

/** Returns the running node of a directory, which must be given by its real path, or starts one. */
export async function referenceNode(
  directory: string,
  settings: string,
  start: () => Promise<WorkerNode>,
  holdsProcess = true,
): Promise<NodeReference> {
  const table = getTable();
  const isNew = !table.has(directory);
  const shared: SharedNode = table.get(directory) ?? {
    starting: start(),
    settings,
    references: 0,
    holders: 0,
  };
  if (isNew) {
    table.set(directory, shared);
    const forget = (): unknown => table.delete(directory);
    shared.starting.then((started) => started.ended.then(forget), forget).catch(forget);
  }
  shared.references++;
  const node = await shared.starting;
  if (isNew) shared.lock = tryReadLockIdentity(directory);
  // The node may not have noticed yet that its directory was reset.
  else if (shared.lock !== undefined && findLockLoss(shared.lock) !== undefined) await node.close();
  if (!node.running && !isNew) {
    await node.ended;
    return await referenceNode(directory, settings, start, holdsProcess);
  }
  if (holdsProcess) shared.holders++;
  node.setHoldsProcess(shared.holders > 0);
  const release = async (): Promise<void> => {
    if (holdsProcess) shared.holders--;
    shared.references--;
    // A node that stops must get to close its files.
    node.setHoldsProcess(shared.holders > 0 || shared.references === 0);
    if (shared.references === 0) await node.close();
  };
  return { node, release };
}

/** An abort stops a node that is not ready yet, which may wait for its cluster without end. */
export async function startReadyNode(
  configuration: NodeConfiguration,
  options: WorkerNodeOptions,
  signal?: AbortSignal,
): Promise<WorkerNode> {
  const node = new WorkerNode(configuration, options);
  try {
    await (signal === undefined ? node.ready() : unlessAborted(node.ready(), signal));
  } catch (error) {
    await node.close();
    throw error;
  }
  stopAtProcessEnd(node);
  void node.ended.then((error) => {
    if (error !== undefined) warn(`the node in ${node.dataDir} has ended: ${error.message}`);
  });
  return node;
}

/** Starts a node, and releases the lock once its thread has ended. */
export async function startHoldingLock(
  lock: TakenLock,
  start: (held: HeldLockFile) => Promise<WorkerNode>,
): Promise<WorkerNode> {
  try {
    const node = await start(lock.held);
    stopAtProcessEnd(node, () => lock.release());
    node.ended.then(() => lock.release()).catch((error: unknown) => warn(asError(error).message));
    return node;
  } catch (error) {
    lock.release();
    throw error;
  }
}
