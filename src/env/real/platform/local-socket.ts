/**
 * The Unix socket `local/socket` of a shared data directory. The mode of its folder is the only login.
 *
 * Invariant: only the holder of the directory's lock creates or removes the folder and the socket.
 */
import { once } from 'node:events';
import {
  closeSync,
  existsSync,
  lstatSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  renameSync,
  rmdirSync,
  rmSync,
  symlinkSync,
} from 'node:fs';
import { createServer, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { asError, QuoinError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import { inheritOwner } from '../permissions.js';

const FOLDER = 'local';
const SOCKET = `${FOLDER}/socket`;
/** Node.js removes the path that a server was bound to when it closes, even if that is another node's socket by then. */
const DRAFT_NAME = 'draft';
const FOLDER_MODE = 0o700;
const GROUP_AND_OTHERS = 0o077;
/** This is the limit of macOS, and Linux allows 107. */
const MAX_PATH_BYTES = 103;

interface SocketPath {
  readonly path: string;
  /** Makes the path invalid. Call it once. */
  release(): void;
}

const fits = (path: string): boolean => Buffer.byteLength(path) <= MAX_PATH_BYTES;

/** Returns a path of the socket that is short enough to bind and dial. */
export function openSocketPath(directory: string): SocketPath {
  const path = join(directory, SOCKET);
  if (fits(path)) return { path, release: () => {} };
  if (existsSync('/proc/self/fd')) {
    // Unlike a link, a descriptor leaves nothing behind when the process is killed.
    const descriptor = openSync(directory, 'r');
    return { path: `/proc/self/fd/${descriptor}/${SOCKET}`, release: () => closeSync(descriptor) };
  }
  const parent = fits(join(tmpdir(), 'quoin-XXXXXX', 'data', SOCKET)) ? tmpdir() : '/tmp';
  const temporary = mkdtempSync(join(parent, 'quoin-'));
  symlinkSync(directory, join(temporary, 'data'));
  return {
    path: join(temporary, 'data', SOCKET),
    release: () => rmSync(temporary, { recursive: true, force: true }),
  };
}

/** Removes the socket, which `fs.cp` refuses to copy. A link, or a folder that holds other files, stays. */
export function removeLocalSocket(directory: string): void {
  const folder = join(directory, FOLDER);
  if (lstatSync(folder, { throwIfNoEntry: false })?.isDirectory() !== true) return;
  try {
    rmSync(join(directory, SOCKET), { force: true });
    rmSync(join(folder, DRAFT_NAME), { force: true });
    rmdirSync(folder);
  } catch {
    // A leftover matters only to the next process that shares the directory, which reports it.
  }
}

/** The folder is always new, because a copy or `chmod -R` may have changed the mode or owner of an old one. */
function createPrivateFolder(directory: string): void {
  const folder = join(directory, FOLDER);
  removeLocalSocket(directory);
  mkdirSync(folder, FOLDER_MODE);
  inheritOwner(folder);
  if ((lstatSync(folder).mode & GROUP_AND_OTHERS) !== 0)
    throw new Error('its file system cannot keep other users out of a folder');
}

/** `accept` gets paused sockets. Closing the listener leaves the connections open, and also the socket if the directory `isLost`. */
export async function listenOnLocalSocket(
  directory: string,
  accept: (socket: Socket) => void,
  isLost: () => boolean = () => false,
): Promise<{ close(): Promise<void> }> {
  const socketPath = openSocketPath(directory);
  const server = createServer({ allowHalfOpen: true, pauseOnConnect: true }, accept);
  const close = (): void => {
    server.close();
    if (!isLost()) removeLocalSocket(directory);
    socketPath.release();
  };
  try {
    if (isLost()) throw new Error('it was removed or taken over');
    createPrivateFolder(directory);
    const draft = join(dirname(socketPath.path), DRAFT_NAME);
    // Without `exclusive`, the primary of `node:cluster` would own the socket.
    server.listen({ path: draft, exclusive: true, backlog: LIMITS.maxAcceptBacklog });
    await once(server, 'listening');
    renameSync(draft, socketPath.path);
    inheritOwner(join(directory, SOCKET));
  } catch (cause) {
    close();
    throw new QuoinError('NOT_SUPPORTED', `${directory} cannot be shared: ${asError(cause).message}`, {
      cause,
      remedy: `Use a local file system with Unix sockets and permissions, and keep no files in ${FOLDER}/.`,
    });
  }
  // A process whose connection cannot be accepted dials again.
  server.on('error', () => undefined);
  return { close: async () => close() };
}
