/** `quoin verify DIR`: finds damage in the files of a node that is not running. */

import { copyFileSync, existsSync, mkdirSync, readdirSync, symlinkSync } from 'node:fs';
import { join, resolve } from 'node:path';
import type { Command } from 'commander';
import { QuoinError } from '../../base/errors.js';
import { TemporaryDirectory } from '../../embed/temporary-directory.js';
import { dataFilePath } from '../../engine/lmdb/data-file.js';
import { openUnlessDamaged } from '../../engine/repair/rebuild-stores.js';
import { RealClock } from '../../env/real/clock.js';
import { RealDisk } from '../../env/real/disk.js';
import { checkPathAccess } from '../../env/real/permissions.js';
import { requireReadable } from '../../node/directory/identity.js';
import { type DamageFinding, verify } from '../../recovery/verification.js';
import { type CliContext, printJson, printLine } from '../io.js';

/** RocksDB never changes files of this type after they are written. */
const SORTED_FILE = '.sst';

/** Makes a copy that may be opened. Large files in it are links to the originals. */
function copyDirectory(from: string, to: string): void {
  mkdirSync(to, { recursive: true });
  for (const name of readdirSync(from))
    if (name.endsWith(SORTED_FILE)) symlinkSync(resolve(from, name), join(to, name));
    else copyFileSync(join(from, name), join(to, name));
}

async function verifyDirectory(disk: RealDisk, directory: string): Promise<readonly DamageFinding[]> {
  const scratch = new TemporaryDirectory('quoin-verify-');
  try {
    return await verify({
      disk,
      directory,
      openSideCopy: async (store, kind) => {
        copyDirectory(join(store, kind), join(scratch.path, kind));
        return await openUnlessDamaged({ directory: scratch.path, clock: new RealClock(), disk }, kind);
      },
    });
  } finally {
    await scratch.remove();
  }
}

interface VerifyOptions {
  readonly json?: boolean;
}

export function addVerifyCommand(program: Command, context: CliContext): void {
  const { io } = context;
  program
    .command('verify')
    .description("check a stopped node's files; print each damaged location and exit 1 if there is any")
    .argument('<dir>', 'data directory of the node (node.dataDir)')
    .option('--json', 'print a JSON object')
    .addHelpText(
      'after',
      '\nA collection whose count disagrees with its elements is corrected in the running cluster: by scrubbing, or at once by\nQUOIN.RECOUNT KEY.\n\nExamples:\n  $ quoin verify .quoin/n1\n  $ quoin verify /var/lib/quoin --json',
    )
    .action(async (directory: string, { json }: VerifyOptions) => {
      checkPathAccess(dataFilePath(`${directory}/store`));
      if (!existsSync(`${directory}/node.json`) && !existsSync(`${directory}/log`))
        throw new QuoinError('FOREIGN_DIRECTORY', `${directory} is not the data directory of a node`);
      const disk = new RealDisk();
      requireReadable(disk, directory);
      const lock = disk.lock(directory, 'tool');
      try {
        const damage = await verifyDirectory(disk, directory);
        if (damage.length > 0) context.exitCode = 1;
        if (json === true) printJson(io, { directory, damage });
        else {
          for (const { file, offset, concerns } of damage)
            printLine(io.stdout, `${file}${offset === undefined ? '' : ` at offset ${offset}`}: ${concerns}`);
          if (damage.length === 0) printLine(io.stdout, `${directory}: no damage found`);
        }
      } finally {
        lock.release();
      }
    });
}
