/** What the steps of the lifecycle need of a cluster. The benchmark has real processes behind it, and its test simulated machines. */

export type LifecycleCommand = readonly string[];

export interface DataLocation {
  /** The slot of the bucket `default`. */
  readonly slot: number;
  readonly group: number;
  /** The nodes that hold it, the preferred leader first. */
  readonly members: readonly string[];
}

export interface LifecycleCluster {
  /** The ids of the running nodes. */
  readonly ids: readonly string[];
  nowMs(): number;
  sleep(ms: number): Promise<void>;
  /** Resolves with a reply of the bucket `default`, whose strings may be buffers. */
  read(...argv: LifecycleCommand): Promise<unknown>;
  /** Sends a pipeline of idempotent writes. */
  write(commands: readonly LifecycleCommand[]): Promise<void>;
  /** Replaces all nodes with three empty ones. */
  recreate(): Promise<void>;
  /** Resolves when the node is ready. */
  start(id: string): Promise<void>;
  stop(id: string): Promise<void>;
  /** Kills the node and removes its data. */
  wipe(id: string): Promise<void>;
  /** Returns whether all nodes are ready, and no slot or replica is moving. */
  isSettled(): Promise<boolean>;
  /** Has each node write a checkpoint. With `dropsLog`, it keeps no entries for a node that is away. */
  checkpoint(dropsLog: boolean): Promise<void>;
  locate(): Promise<DataLocation>;
  readDigest(id: string, location: DataLocation): Promise<unknown>;
  migrate(slot: number, group: number): Promise<void>;
  backUp(): Promise<void>;
  restore(): Promise<void>;
  compact(): Promise<void>;
}

export const FIRST_NODE_IDS = ['n1', 'n2', 'n3'];
export const ADDED_NODE_ID = 'n4';
/** This timeout only detects a hang. */
export const STEP_TIMEOUT_MS = 3_600_000;
const MIN_POLL_MS = 100;
/** Polls cost the nodes processor time, so the pause between them is this fraction of the wait so far. */
const POLL_SHARE = 1 / 50;

export async function pollCluster(
  cluster: LifecycleCluster,
  what: string,
  isDone: () => Promise<boolean>,
  timeoutMs = STEP_TIMEOUT_MS,
): Promise<void> {
  const startMs = cluster.nowMs();
  while (!(await isDone())) {
    const waitedMs = cluster.nowMs() - startMs;
    if (waitedMs > timeoutMs) throw new Error(`${what}: not within ${timeoutMs} ms`);
    await cluster.sleep(MIN_POLL_MS + POLL_SHARE * waitedMs);
  }
}
