/**
 * Keeps checking the rights of an HTTP or gRPC request that waits or streams.
 *
 * Invariant: a request calls `check` after it has read data and before it sends them, so it sends nothing that was written after this node
 * learned of a revocation. `onRevoked` only ends the waiting sooner.
 */
import { asError } from '../../base/errors.js';
import type { AccessControl } from './access-control.js';

export class RightsGuard {
  readonly #access: AccessControl;
  readonly #checkRights: () => void;
  #failure: Error | undefined;

  /** `checkRights` throws when the caller lacks a right. The constructor calls it, and so throws too. */
  constructor(access: AccessControl, checkRights: () => void) {
    this.#access = access;
    this.#checkRights = checkRights;
    checkRights();
  }

  /** Throws when the caller has lost a right, even if it was granted again since. */
  check(): void {
    this.#access.follow();
    if (this.#failure !== undefined) throw this.#failure;
    this.#checkRights();
  }

  /** Calls the listener when the caller loses a right. Returns a function that removes the listener. */
  onRevoked(listener: () => void): () => void {
    return this.#access.onChange(() => {
      try {
        this.check();
      } catch (error) {
        this.#failure = asError(error);
        listener();
      }
    });
  }
}
