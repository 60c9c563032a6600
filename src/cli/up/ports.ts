/** Checks that the ports are free before anything is started, so that the error names the port and nothing has to be undone. */

import { existsSync } from 'node:fs';
import { createServer } from 'node:net';
import { join, resolve } from 'node:path';
import { QuoinError } from '../../base/errors.js';
import { parseAddress, splitAddress } from '../../base/network/address.js';
import { findListeners } from '../../env/real/platform/port-owners.js';
import { shortPath } from '../io.js';
import { BASE_PORTS, type LayoutOptions, listRequiredAddresses } from './layout.js';
import { describeListener, findClusterDirectory } from './listeners.js';

/** Distance between suggested base ports, which leaves room for the ports of any cluster. */
const SUGGESTION_STEP = 10_000;

function tryToListen(address: string): Promise<string | undefined> {
  const { host, port } = parseAddress(address) ?? { host: '127.0.0.1', port: 0 };
  return new Promise((resolve) => {
    const server = createServer();
    server.once('error', (error: NodeJS.ErrnoException) => resolve(error.code ?? error.message));
    server.listen({ host, port, exclusive: true }, () => server.close(() => resolve(undefined)));
  });
}

/** Returns the addresses that are taken. Throws CONFIG_INVALID when the process cannot listen on an address for another reason. */
async function takenAmong(addresses: readonly string[]): Promise<string[]> {
  const outcomes = await Promise.all(addresses.map(tryToListen));
  const failed = outcomes.findIndex((outcome) => outcome !== undefined && outcome !== 'EADDRINUSE');
  if (failed >= 0)
    throw new QuoinError('CONFIG_INVALID', `cannot listen on ${addresses[failed]}: ${outcomes[failed]}`);
  return addresses.filter((_, index) => outcomes[index] !== undefined);
}

/**
 * Returns a command that works beside the running processes. It has other ports and another directory, because a directory keeps
 * its ports.
 */
async function otherCommand(options: LayoutOptions): Promise<string | undefined> {
  for (let basePort = options.basePort; ;) {
    basePort += SUGGESTION_STEP;
    if (basePort > BASE_PORTS.max) return undefined;
    const taken = await takenAmong(listRequiredAddresses({ ...options, basePort })).catch(() => ['']);
    if (taken.length > 0) continue;
    const command = `quoin up --base-port ${basePort}`;
    if (options.ephemeral === true) return `${command} --ephemeral`;
    const isTaken = existsSync(join(options.dir, 'cluster.json'));
    return `${command} --dir ${options.dir}${isTaken ? `-${basePort}` : ''}`;
  }
}

/** Throws ADDRESS_IN_USE if a new node's addresses are taken. The cluster decides its ports, so the message suggests no others. */
export async function checkFree(addresses: readonly string[]): Promise<void> {
  const taken = await takenAmong(addresses);
  if (taken.length === 0) return;
  const listeners = [...findListeners(taken.map((address) => splitAddress(address).port)).values()];
  const by = listeners.length === 0 ? '' : ` by ${[...new Set(listeners.map(describeListener))].join(', ')}`;
  throw new QuoinError(
    'ADDRESS_IN_USE',
    `${taken.join(', ')} ${taken.length === 1 ? 'is' : 'are'} in use${by}; the next node needs these ports`,
    { remedy: 'Stop what listens there.' },
  );
}

/** Throws ADDRESS_IN_USE with every address that is taken and the processes that listen there. */
export async function checkPorts(options: LayoutOptions): Promise<void> {
  const taken = await takenAmong(listRequiredAddresses(options));
  if (taken.length === 0) return;
  const listeners = [...findListeners(taken.map((address) => splitAddress(address).port)).values()];
  const dir = resolve(options.dir);
  const own = listeners.filter((listener) => findClusterDirectory(listener) === dir);
  const are = `${taken.join(', ')} ${taken.length === 1 ? 'is' : 'are'} in use`;
  const names = [...new Set(listeners.map(describeListener))].join(', ');
  const by = names === '' ? '' : ` by ${names}`;
  if (own.length > 0 && options.ephemeral !== true)
    throw new QuoinError(
      'ADDRESS_IN_USE',
      `${are}${by}: the cluster in ${shortPath(dir)} is running already`,
      {
        remedy: `Use it as it is (\`quoin ps\`), or end it with \`quoin stop\`.`,
      },
    );
  const other = await otherCommand(options);
  throw new QuoinError('ADDRESS_IN_USE', `${are}${by}`, {
    remedy: `Stop what listens there${other === undefined ? '' : `, or run this cluster beside it: \`${other}\``}.`,
  });
}
