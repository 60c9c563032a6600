/** The messages between a test and the thread that runs all its nodes. */

import type { LogLevel } from '../config/types.js';
import type { Packet, WorkerFailure } from '../embed/packet.js';
import type { FromWorker } from '../embed/protocol.js';

export interface TestStart {
  /** The function that the test has called, for error messages. */
  readonly origin: string;
  readonly ids: readonly string[];
  /** The unvalidated bucket options. The worker thread validates them, since it has the schema. */
  readonly buckets: unknown;
  readonly preset: 'redis' | undefined;
  readonly logLevel: LogLevel;
}

/** Ports on 127.0.0.1, for the Redis protocol unless noted. They stay the same through restarts and resets. */
export interface TestPorts {
  /** Leads to the first node that runs and is not isolated. */
  readonly any: number;
  /** Leads to the same node, for HTTP. */
  readonly http: number;
  readonly byNode: Readonly<Record<string, number>>;
}

export type TestCommand =
  | { readonly kind: 'start' | 'reset' | 'heal' | 'leader' | 'end-waits' | 'ping' }
  | { readonly kind: 'kill' | 'restart' | 'isolate'; readonly node: string }
  | { readonly kind: 'create-bucket'; readonly node: string; readonly policy: unknown }
  | { readonly kind: 'advance'; readonly durationMs: number };

/** `start` is answered with the ports, `leader` with a node's id. */
export type TestCommandResult = TestPorts | string | undefined;

export type ToTestWorker =
  | { readonly kind: 'calls'; readonly node: string; readonly packet: Packet }
  | { readonly kind: 'order'; readonly id: number; readonly order: TestCommand };

export type FromTestWorker =
  | { readonly kind: 'node'; readonly node: string; readonly message: FromWorker }
  | { readonly kind: 'done'; readonly id: number; readonly result: TestCommandResult }
  | { readonly kind: 'failed'; readonly id: number; readonly error: WorkerFailure };
