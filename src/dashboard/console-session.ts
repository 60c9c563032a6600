/** The console's history. It outlives a visit to another view, but not the login: replies belong to the user who asked. */
import { effect, signal } from '@preact/signals';
import type { JsonBytes } from '../api/status/key-details.js';
import type { BucketOverview } from '../api/status/overview.js';
import { overview } from './cluster.js';
import { splitArguments } from './command-line.js';
import { getErrorMessage, hasStatus, isLoginNeeded, postJson, userName } from './http.js';
import { bucketPath } from './keys.js';
import { linkTo } from './route.js';

const KEPT_EXCHANGES = 100;
/** Old replies are dropped beyond this total length, because the page lays out all of them. */
const KEPT_CHARACTERS = 512 * 1024;

interface ConsoleReply {
  readonly text: string;
  readonly error?: string;
}

export interface Exchange extends ConsoleReply {
  readonly id: number;
  readonly bucket: string;
  readonly line: string;
}

interface Transaction {
  /** The bucket that was chosen at MULTI. All commands run there, whichever is chosen later. */
  readonly bucket: BucketOverview;
  /** Each request has a connection of its own, so these commands are sent together with EXEC. */
  readonly commands: readonly (readonly JsonBytes[])[];
}

export const exchanges = signal<readonly Exchange[]>([]);
export const isSending = signal(false);
export const transaction = signal<Transaction | undefined>(undefined);
let lastId = 0;

/** A transaction stays open, because its next commands would otherwise run at once. */
export function clearConsole(): void {
  exchanges.value = [];
}

effect(() => {
  if (!isLoginNeeded.value) return;
  clearConsole();
  transaction.value = undefined;
});

function selectBucket(name: JsonBytes | undefined): ConsoleReply {
  const bucket = overview.value?.buckets.find((one) => one.name === name || String(one.id) === name);
  if (bucket === undefined) throw new Error('The cluster has no such bucket.');
  location.hash = linkTo('console', bucket.name);
  return { text: 'OK' };
}

async function execute(bucket: BucketOverview, args: readonly JsonBytes[]): Promise<ConsoleReply> {
  const name = typeof args[0] === 'string' ? args[0].toLowerCase() : '';
  const queued = transaction.value?.commands;
  if (queued === undefined && name === 'select') return selectBucket(args[1]);
  if (queued === undefined ? name === 'multi' : name !== 'exec' && name !== 'discard') {
    transaction.value = { bucket, commands: [...(queued ?? []), args] };
    return { text: queued === undefined ? 'OK' : 'QUEUED' };
  }
  transaction.value = undefined;
  const { replies } = await postJson<{ readonly replies: readonly ConsoleReply[] }>(
    bucketPath('console', bucket),
    [...(queued ?? []), args],
  );
  // The errors of queued commands say why EXEC has failed.
  const shown = replies.filter(({ error }, index) => error !== undefined || index === replies.length - 1);
  return { ...shown[0], text: shown.map(({ text }) => text).join('\n') };
}

export async function send(chosen: BucketOverview, line: string): Promise<void> {
  const bucket = transaction.value?.bucket ?? chosen;
  const user = userName();
  isSending.value = true;
  let reply: ConsoleReply;
  try {
    reply = await execute(bucket, splitArguments(line));
  } catch (error) {
    const isUnknown = hasStatus(error, 0);
    reply = {
      text: `(error) ${getErrorMessage(error)}${isUnknown ? '; the command may have run' : ''}`,
      error: 'failed',
    };
  }
  isSending.value = false;
  if (user !== userName() || isLoginNeeded.value) return;
  const kept = [...exchanges.value, { ...reply, id: ++lastId, bucket: bucket.name, line }].slice(
    -KEPT_EXCHANGES,
  );
  while (kept.length > 1 && kept.reduce((sum, { text }) => sum + text.length, 0) > KEPT_CHARACTERS)
    kept.shift();
  exchanges.value = kept;
}
