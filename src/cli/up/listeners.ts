/** Tells what listens on a port of this machine: a node of a local cluster, or another program. */
import { existsSync } from 'node:fs';
import { basename, dirname } from 'node:path';
import { QuoinError } from '../../base/errors.js';
import { parseAddress, splitAddress } from '../../base/network/address.js';
import { findListeners, type PortOwner } from '../../env/real/platform/port-owners.js';
import { shortPath } from '../io.js';
import type { NodeLayout } from './layout.js';
import { rosterPath } from './roster.js';

/** Returns the configuration file in the command of a process, if the process is a node of a local cluster. */
function findConfigurationPath({ command }: PortOwner): string | undefined {
  return command.find((arg) => /\/[^/]+\.yaml$/.test(arg) && existsSync(rosterPath(dirname(arg))));
}

/** Returns the directory of the local cluster to which a process belongs as a node. */
export function findClusterDirectory(listener: PortOwner): string | undefined {
  const path = findConfigurationPath(listener);
  return path === undefined ? undefined : dirname(path);
}

/** Returns the directory of the local cluster to which the node with this HTTP address belongs. */
export function localClusterAt(http: string): string | undefined {
  const [listener] = findListeners([splitAddress(http).port]).values();
  return listener === undefined ? undefined : findClusterDirectory(listener);
}

/** Returns the process that listens on the address of a local cluster's node, if it runs with that node's configuration. */
export function findListeningNode({ resp, configurationPath }: NodeLayout): number | undefined {
  const [listener] = findListeners([splitAddress(resp).port]).values();
  return listener && findConfigurationPath(listener) === configurationPath ? listener.pid : undefined;
}

/** Describes a process: `redis-server`, or `node server.js` for a program that an interpreter runs, or `node n1 of .quoin` for a node. */
export function describeListener(listener: PortOwner): string {
  const { pid, command } = listener;
  const path = findConfigurationPath(listener);
  if (path !== undefined)
    return `node ${basename(path, '.yaml')} of ${shortPath(dirname(path))} (pid ${pid})`;
  const [program = 'unknown', ...rest] = command;
  // Some programs replace their name by a whole line of text.
  const name = basename(program.split(/[\s:]/, 1)[0] ?? program);
  const script = rest.find((arg) => !arg.startsWith('-'));
  const isInterpreter = /^(node|python[\d.]*|ruby|java|deno|bun)$/.test(name);
  return `${name}${isInterpreter && script !== undefined ? ` ${basename(script)}` : ''} (pid ${pid})`;
}

/** Adds the processes that listen on `addresses` to an error about addresses in use. Returns other errors unchanged. */
export function withListeners(error: unknown, addresses: readonly string[]): unknown {
  if (!(error instanceof QuoinError) || error.code !== 'ADDRESS_IN_USE') return error;
  const ports = addresses.flatMap((address) => parseAddress(address)?.port ?? []);
  const names = [...new Set(findListeners(ports).values().map(describeListener))];
  if (names.length === 0) return error;
  return new QuoinError(error.code, `${error.message} by ${names.join(', ')}`, {
    cause: error,
    remedy: error.remedy,
  });
}
