/**
 * Finds the processes that listen on ports of this machine, on Linux through `/proc` and on other systems through `lsof`.
 * Processes that this user may not inspect are missing, so every caller must work without a result.
 */

import { type ExecFileSyncOptionsWithStringEncoding, execFileSync } from 'node:child_process';
import { readdirSync, readFileSync, readlinkSync } from 'node:fs';
import { resolve } from 'node:path';

export interface PortOwner {
  readonly pid: number;
  /** Program and arguments. Relative paths of configuration files are made absolute. */
  readonly command: readonly string[];
}

const LISTENING = '0A';
/** Matches loopback and wildcard addresses in the notation of `/proc/net/tcp` and `tcp6`. */
const LOCAL_ADDRESSES = /^(0100007F|0{8}|0{32}|0{16}FFFF00000100007F|0{24}01000000)$/;
/** Options for the calls of `lsof` and `ps`. */
const TOOL: ExecFileSyncOptionsWithStringEncoding = {
  encoding: 'utf8',
  timeout: 5000,
  stdio: ['ignore', 'pipe', 'ignore'],
};

/** Returns the ports by the inodes of their listening sockets. */
function findListeningSockets(ports: ReadonlySet<number>): Map<string, number> {
  const sockets = new Map<string, number>();
  for (const table of ['/proc/net/tcp', '/proc/net/tcp6'])
    for (const line of readLines(table)) {
      const [, local = '', , state, , , , , , inode = ''] = line.trim().split(/\s+/);
      const [address = '', port = ''] = local.split(':');
      if (state === LISTENING && LOCAL_ADDRESSES.test(address) && ports.has(Number.parseInt(port, 16)))
        sockets.set(`socket:[${inode}]`, Number.parseInt(port, 16));
    }
  return sockets;
}

function readLines(path: string): string[] {
  try {
    return readFileSync(path, 'utf8').split('\n');
  } catch {
    return [];
  }
}

function readCommandLine(pid: number): string[] {
  const args = readLines(`/proc/${pid}/cmdline`).join('\n').split('\0').slice(0, -1);
  try {
    const directory = readlinkSync(`/proc/${pid}/cwd`);
    return args.map((arg) => (/^[\w.][^=]*\.yaml$/.test(arg) ? resolve(directory, arg) : arg));
  } catch {
    return args;
  }
}

/** Returns what a descriptor refers to, or an empty string if the process has closed it since it was listed. */
function readDescriptor(pid: string, descriptor: string): string {
  try {
    return readlinkSync(`/proc/${pid}/fd/${descriptor}`);
  } catch {
    return '';
  }
}

function listenersInProc(ports: ReadonlySet<number>): Map<number, PortOwner> {
  const sockets = findListeningSockets(ports);
  const found = new Map<number, PortOwner>();
  if (sockets.size === 0) return found;
  for (const name of readdirSync('/proc').filter((entry) => /^\d+$/.test(entry)))
    try {
      for (const descriptor of readdirSync(`/proc/${name}/fd`)) {
        const port = sockets.get(readDescriptor(name, descriptor));
        if (port !== undefined)
          found.set(port, { pid: Number(name), command: readCommandLine(Number(name)) });
      }
    } catch {
      // The process has ended, or belongs to another user.
    }
  return found;
}

/** Replaces `readCommandLine` on systems without `/proc`. */
function commandByPs(pid: number): string[] {
  return execFileSync('ps', ['-o', 'command=', '-p', String(pid)], TOOL)
    .trim()
    .split(' ');
}

function listenersByLsof(ports: ReadonlySet<number>): Map<number, PortOwner> {
  const found = new Map<number, PortOwner>();
  for (const port of ports)
    try {
      const pid = Number(
        execFileSync('lsof', ['-nP', '-t', `-iTCP:${port}`, '-sTCP:LISTEN'], TOOL).split('\n')[0],
      );
      found.set(port, { pid, command: commandByPs(pid) });
    } catch {
      // Nothing listens on the port, or `lsof` is not installed.
    }
  return found;
}

/** Finds the processes that listen on these ports of the loopback interface. */
export function findListeners(ports: readonly number[]): ReadonlyMap<number, PortOwner> {
  const wanted = new Set(ports);
  return process.platform === 'linux' ? listenersInProc(wanted) : listenersByLsof(wanted);
}
