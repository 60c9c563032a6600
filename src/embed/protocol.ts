/**
 * The messages between the application's thread and the node's: packets of calls in one direction, packets of responses in the
 * other (see `packet.ts`), one of each per loop iteration, and a few messages about the node's state.
 */

import type { MessagePort } from 'node:worker_threads';
import type { NodeAddresses } from '../api/serve.js';
import type { LogFields } from '../base/logger.js';
import type { BucketSpecification } from '../cluster/map.js';
import type { LogLevel, NodeConfiguration } from '../config/types.js';
import type { HeldLockFile } from '../env/real/locking/held-lock.js';
import type { Packet, WorkerFailure } from './packet.js';

/** The first message to the node's thread. A thread that gets null instead ends without a node. */
export interface WorkerStart {
  readonly configuration: NodeConfiguration;
  /** Log lines of at least this level are sent to the application; 'silent': none. */
  readonly logLevel: LogLevel;
  /** If false, the node listens nowhere. Default: true. */
  readonly opensPorts?: boolean;
  /** The directory's lock, if the application's thread holds it. The node then serves other processes. */
  readonly sharedLock?: HeldLockFile | undefined;
  /** The lock of a directory that is not shared, if the application's thread holds it: for a node without ports, and at a restart. */
  readonly unsharedLock?: HeldLockFile | undefined;
  /** The memory of `mailbox/mailbox.ts`, if sequences of reads may bypass these messages. */
  readonly mailbox?: SharedArrayBuffer | undefined;
  /** The memory of `base/key-revisions.ts`, if the application's thread may answer reads. */
  readonly revisions?: SharedArrayBuffer | undefined;
  /** Gets a 1 once the node has closed its files, whatever has ended it. A thread that exits can receive no message about that. */
  readonly stopped?: Int32Array;
}

/** A request about the cluster. The reply to `leave` comes when the removal is decided. */
export type EmbeddedNodeRequest =
  | { readonly kind: 'create-bucket'; readonly bucket: BucketSpecification }
  /** An entry of the option `buckets`. */
  | { readonly kind: 'apply-bucket'; readonly bucket: BucketSpecification }
  | { readonly kind: 'backup'; readonly file: string }
  | { readonly kind: 'leave' };

export type ToWorker =
  | { readonly kind: 'calls'; readonly packet: Packet }
  | { readonly kind: 'request'; readonly id: number; readonly request: EmbeddedNodeRequest }
  | { readonly kind: 'cancel'; readonly id: number }
  /** A Redis-protocol connection to a node without ports. */
  | { readonly kind: 'connect'; readonly port: MessagePort }
  /** With `isExiting`, the application's thread blocks until `stopped` is set. */
  | { readonly kind: 'stop'; readonly isExiting?: true };

export type FromWorker =
  /** Sent again when the node joins its cluster as a new node. */
  | { readonly kind: 'started'; readonly addresses: NodeAddresses }
  | { readonly kind: 'ready' }
  /** Why the node is not ready, or has not left. `isLasting`: the reason has not changed for an unusually long time. */
  | { readonly kind: 'waiting'; readonly reason: string | undefined; readonly isLasting: boolean }
  | { readonly kind: 'reply'; readonly id: number; readonly error?: WorkerFailure }
  /** A mistake in the options or a gap in a backup, which must be seen even without a logger. */
  | { readonly kind: 'warning'; readonly message: string }
  /** The node has left the cluster as requested, and stops. */
  | { readonly kind: 'left' }
  /** The application can free what it holds for local reads. */
  | { readonly kind: 'leases-ended' }
  | { readonly kind: 'answers'; readonly packet: Packet }
  | { readonly kind: 'log'; readonly level: LogMethod; readonly fields: LogFields; readonly message: string }
  /** The last message of a node that could not start or had to stop. */
  | { readonly kind: 'failed'; readonly error: WorkerFailure }
  /** The last message of a node that has stopped. */
  | { readonly kind: 'stopped' };

export type LogMethod = Exclude<LogLevel, 'silent'>;
