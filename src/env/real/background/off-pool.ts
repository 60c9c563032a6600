/** The package's declarations include this type, so it must not lead to those of gRPC, which users do not have. */
import type { LookupFunction } from 'node:net';
import type { BackgroundFiles } from './background-files.js';

/** Replacements for the calls that would run in the thread pool of Node.js. */
export interface OffPool {
  readonly files: BackgroundFiles;
  readonly lookup: LookupFunction;
}
