/** One node of a simulated cluster, across its restarts. */
import type { Release } from '../src/base/levels.js';
import type { NodeConfiguration } from '../src/config/types.js';
import type { Env } from '../src/env/env.js';
import type { NodeDependencies } from '../src/node/lifecycle.js';
import type { NodeServer } from '../src/node/types.js';
import type { SimulatedMachine } from './env/env.js';
import type { NodeStorage } from './env/storage.js';
import type { MisplacedDisk } from './faults/misplaced-disk.js';
import type { InFlightAttempt } from './in-flight-attempt.js';

/** What an operator has changed in the way that a node is started. */
export interface StartOverrides {
  readonly configure: (configuration: NodeConfiguration) => NodeConfiguration;
  readonly adaptEnv?: (env: Env) => Env;
  readonly dependencies?: Partial<NodeDependencies>;
}

export interface ClusterNode {
  readonly index: number;
  /** Another node may take over the machine on a ring, under another id. */
  id: string;
  readonly machine: SimulatedMachine;
  readonly storage: NodeStorage;
  state: 'down' | 'starting' | 'running' | 'stopping';
  server: NodeServer | undefined;
  /** The release that the node runs, or starts with next. */
  release: Release;
  /** The release that is installed once the process has ended. */
  nextRelease?: Release | undefined;
  /** Why the server has failed. */
  failure: Error | undefined;
  lives: number;
  /** When the current process was started. */
  startedAtMs: number;
  /** Reverses the bit that was flipped on the disk. */
  undoFlip: (() => void) | undefined;
  /** Number of failed syncs when the process started. Further ones excuse a failure of the node. */
  excusedFailures: number;
  /** Whether pages of its store have been damaged since the process started. That may have undone a rebuild, and excuses a failed start. */
  hasNewDamage: boolean;
  /** The operator does not restart this node. */
  retired: boolean;
  /** The node joins an existing cluster. */
  joins: boolean;
  /** `node.weight`, unless it is the default. */
  weight?: number;
  overrides?: StartOverrides;
  /** The node was told to leave. */
  isLeaving: boolean;
  /** The node is not restarted before this time. */
  awayUntilMs: number;
  /** The disk was replaced by an empty one. */
  wiped: boolean;
  readonly misplaced: MisplacedDisk;
  readonly underWay: Set<InFlightAttempt>;
}
