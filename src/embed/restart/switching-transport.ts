/** The bucket handles of a shared directory's owner stay valid when that process becomes an attached one. */
import type { BucketTransport } from '../../client/bucket/bucket-transport.js';

/** Uses `direct` until `findAttached` returns a transport, and that one from then on. */
export function createSwitchingTransport(
  direct: BucketTransport,
  findAttached: () => BucketTransport | undefined,
): BucketTransport {
  let attached: BucketTransport | undefined;
  const select = (): BucketTransport => {
    attached ??= findAttached();
    return attached ?? direct;
  };
  return {
    name: direct.name,
    clock: direct.clock,
    closing: direct.closing,
    call: (name, key, args, signal) => select().call(name, key, args, signal),
    runCommand: (...args) => select().runCommand(...args),
    waitUntilReady: (...args) => select().waitUntilReady(...args),
    commit: (...args) => select().commit(...args),
    readTraits: (...args) => select().readTraits(...args),
    readIdentity: (...args) => select().readIdentity(...args),
    listKeys: (...args) => select().listKeys(...args),
    listEntries: (...args) => select().listEntries(...args),
    readChanges: (...args) => select().readChanges(...args),
    changedKeys: (...args) => select().changedKeys(...args),
    joinLockQueue: (...args) => select().joinLockQueue(...args),
    leaveLockQueue: (...args) => select().leaveLockQueue(...args),
  };
}
