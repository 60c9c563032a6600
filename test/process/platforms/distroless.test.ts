/** The tour as in a distroless image: a read-only root with only Node.js and its libraries, no `/tmp`, and a user without a name. */
import { chmodSync, chownSync, cpSync, mkdirSync, realpathSync } from 'node:fs';
import { join } from 'node:path';
import { newDirectory } from '../../support/processes/applications.js';
import { runIn } from '../../support/processes/installation.js';
import { requireTools } from '../../support/tools.js';
import { declareTour, type Launcher } from '../../support/tour/tour.js';

requireTools('bubblewrap', 'namespaces', 'npm-registry', 'util-linux');

const USER_ID = 65_532;

async function prepare(project: string): Promise<Launcher> {
  const root = newDirectory();
  const libraries = (await runIn(root, 'ldd', process.execPath)).match(/(?<=\s)\/.*(?= \(0x)/g) ?? [];
  for (const file of [process.execPath, ...libraries]) cpSync(realpathSync(file), join(root, file));
  for (const folder of ['app', 'dev', 'proc']) mkdirSync(join(root, folder), { recursive: true });
  for (const folder of [root, project]) chmodSync(folder, 0o755);
  const isRoot = process.getuid?.() === 0;
  return {
    buildCommand(directory) {
      if (isRoot) chownSync(directory, USER_ID, USER_ID);
      const volume = directory.replace(project, '/app');
      return [
        ...(isRoot ? ['setpriv', `--reuid=${USER_ID}`, `--regid=${USER_ID}`, '--clear-groups'] : []),
        ...['bwrap', '--unshare-pid', '--die-with-parent', '--clearenv', '--chdir', volume],
        ...['--ro-bind', root, '/', '--ro-bind', project, '/app', '--bind', directory, volume],
        ...['--proc', '/proc', '--dev', '/dev', process.execPath],
      ];
    },
  };
}

declareTour({ prepare });
