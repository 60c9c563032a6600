/**
 * The store of a directory that is shared. A process that finds the directory idle calls its node directly, until that
 * fails and another process takes over. Any other is a client of the socket, and stays one when it takes over: its
 * sessions are in the log, so its open writes apply once.
 */
import { QuoinError } from '../../base/errors.js';
import { SOCKET_ADDRESS } from '../../base/network/socket-address.js';
import { connectThroughSocket, resolveTimeout } from '../../client/client.js';
import { warn } from '../../client/known-options.js';
import { ANONYMOUS_LOGIN } from '../../client/transport/login.js';
import type { NodeConfiguration } from '../../config/types.js';
import { openLocalEndpoint } from '../../env/real/platform/local-endpoint.js';
import { writeBackupFile } from '../backup-file.js';
import { createDirectoryStore, type OpenedStore, RunningBackups } from '../directory-store.js';
import { Restarter } from '../restart/restarter.js';
import type { NodeReference } from '../shared-nodes.js';
import { Attachment, type AttachmentOptions } from './attachment.js';
import { requestBackup } from './backup-request.js';

function createAttachedStore(attachment: Attachment, timeoutMs: number): OpenedStore {
  const { locateSocket } = attachment;
  const store = connectThroughSocket(locateSocket, timeoutMs);
  const closing = new AbortController();
  const backups = new RunningBackups(closing.signal, async (path, signal) => {
    signal.throwIfAborted();
    const query = { address: SOCKET_ADDRESS, login: { ...ANONYMOUS_LOGIN, locateSocket }, buckets: [] };
    const warnings = await writeBackupFile(() => requestBackup(query), path, signal).catch(
      (error: unknown) => {
        signal.throwIfAborted();
        throw error;
      },
    );
    for (const warning of warnings) warn(`${path}: ${warning}`);
  });
  const close = async (): Promise<void> => {
    closing.abort(new QuoinError('CLOSED', 'the store was closed'));
    store.close();
    await backups.whenSettled(() => attachment.close());
  };
  return { ...store, url: undefined, backup: backups.start, close, [Symbol.asyncDispose]: close };
}

type SharedStoreOptions = Pick<AttachmentOptions, 'settings' | 'start' | 'holdsProcess'> & {
  readonly timeoutMs: number | undefined;
};

async function joinDirectory(
  { node: { dataDir: directory }, security }: NodeConfiguration,
  options: SharedStoreOptions,
): Promise<OpenedStore> {
  const timeoutMs = resolveTimeout(options.timeoutMs);
  const join = async (start: AttachmentOptions['start']): Promise<NodeReference | OpenedStore> => {
    const attachment = await Attachment.open({ ...options, start, directory, timeoutMs, isTool: false });
    const { node } = attachment;
    if (node === undefined) return createAttachedStore(attachment, timeoutMs);
    // An owner must not keep the process alive after a failure.
    void node.ended.then(() => attachment.close());
    return { node, release: () => attachment.close() };
  };
  const { start } = options;
  const joined = await join(start);
  if (!('node' in joined)) return joined;
  return createDirectoryStore(new Restarter(joined, { isShared: true, start, reopen: join }), security);
}

export async function openSharedStore(
  configuration: NodeConfiguration,
  options: SharedStoreOptions,
): Promise<OpenedStore> {
  // The attachment's own path ends with a failed node. A descriptor that is closed early could come to lead to another store.
  const endpoint = openLocalEndpoint(configuration.node.dataDir);
  const store = await joinDirectory(configuration, options).catch((error: unknown) => {
    endpoint.release();
    throw error;
  });
  let closed: Promise<void> | undefined;
  const close = (): Promise<void> => {
    closed ??= Promise.resolve(store.close()).finally(() => endpoint.release());
    return closed;
  };
  return { ...store, socketPath: endpoint.route.socketPath, close, [Symbol.asyncDispose]: close };
}
