/** Formats connections for CLIENT LIST and CLIENT INFO, and checks client names. */

import type { ClientSession } from '../session/session.js';
import { invalidArgument } from '../wire/messages.js';

export const NAME_REFUSED = invalidArgument(
  'Client names cannot contain spaces, newlines or special characters.',
);

/** Printable ASCII without spaces, so that a name cannot break the lines of CLIENT LIST. */
export function isValidName(name: string): boolean {
  return /^[!-~]*$/.test(name);
}

/** The types of connections in Redis. Quoin's clients are `normal` or `pubsub`. */
const TYPES = ['normal', 'master', 'replica', 'slave', 'pubsub'] as const;

export function getClientType(client: ClientSession): string {
  return client.isSubscriber ? 'pubsub' : 'normal';
}

/** Returns a filter for clients of this type, or undefined if the type is unknown. */
export function createTypeFilter(type: string): ((client: ClientSession) => boolean) | undefined {
  if (!(TYPES as readonly string[]).includes(type)) return undefined;
  return (client) => type === getClientType(client);
}

/** Formats a client as one line of CLIENT LIST, without the newline. */
export function describeClient(client: ClientSession, id = client.id): string {
  const now = performance.now();
  const { bucket, transaction, link, tracking } = client;
  let flags = client.isMonitor ? 'O' : '';
  if (client.isSubscriber) flags += 'P';
  if (tracking !== undefined) flags += tracking.isRedirectBroken ? 'tR' : 't';
  if (tracking?.mode.isBroadcast === true) flags += 'B';
  if (transaction !== undefined) flags += 'x';
  if (client.wait?.isBlocked === true) flags += 'b';
  if (client.readConsistency !== 'linearizable') flags += 'r';
  if (client.noEvict) flags += 'e';
  if (client.noTouch) flags += 'T';
  const fields = [
    `id=${id}`,
    `addr=${link.remoteAddress}`,
    `laddr=${link.localAddress}`,
    'fd=-1',
    `name=${client.name}`,
    `age=${Math.floor((now - client.connectedAtMs) / 1000)}`,
    `idle=${Math.floor((now - client.lastActiveMs) / 1000)}`,
    `flags=${flags === '' ? 'N' : flags}`,
    `db=${bucket.id}`,
    `sub=${client.subscriptions?.count('channel') ?? 0}`,
    `psub=${client.subscriptions?.count('pattern') ?? 0}`,
    `ssub=${client.subscriptions?.count('shard') ?? 0}`,
    `multi=${transaction === undefined ? -1 : transaction.queued.length}`,
    `watch=${client.watched.size}`,
    `qbuf=${link.memory.inputBytes}`,
    'qbuf-free=0',
    'argv-mem=0',
    `multi-mem=${transaction?.sizeBytes ?? 0}`,
    'rbs=0',
    'rbp=0',
    'obl=0',
    `oll=${link.inflight}`,
    `omem=${link.unsentBytes}`,
    `tot-mem=${link.memory.heldBytes}`,
    'events=r',
    `cmd=${client.lastCommand?.name ?? 'NULL'}`,
    `user=${client.account.name}`,
    `redir=${tracking?.redirectId ?? -1}`,
    `resp=${client.protocol}`,
    `lib-name=${client.libraryName}`,
    `lib-ver=${client.libraryVersion}`,
    `tot-cmds=${client.commandsProcessed}`,
  ];
  return fields.join(' ');
}
