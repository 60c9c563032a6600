/** The file that marks a directory while `quoin recover` changes it. Such a directory belongs to neither cluster, so no node starts in it. */
import { QuoinError } from '../../../base/errors.js';
import type { Disk } from '../../../env/env.js';

export const RECOVERY_FILE = 'recovery.json';

export function checkNoRecovery(disk: Disk, directory: string): void {
  if (disk.exists(`${directory}/${RECOVERY_FILE}`))
    throw new QuoinError('DIRECTORY_DAMAGED', `the recovery of ${directory} was interrupted`, {
      remedy: 'Run `quoin recover` on it again, which continues where it stopped.',
    });
}
