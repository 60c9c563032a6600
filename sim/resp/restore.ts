/** Restores a backup over a simulated connection, with the code of `quoin restore`. */
import { invariant, QuoinError } from '../../src/base/errors.js';
import { isElementsBucket } from '../../src/base/key-mapping.js';
import { RestoreRun } from '../../src/cli/backup/restore-run.js';
import { Staging } from '../../src/cli/backup/staging.js';
import type { CommandArgv } from '../../src/client/transport/resp-client.js';
import { getReplication } from '../../src/keyspace/replication-kinds/index.js';
import type { BackupChunk } from '../../src/services/backup/format.js';
import { SimulationViolation } from '../checkers/violation.js';
import type { SimulatedClient } from '../client.js';
import { isSuccess, type RespClients } from './clients.js';

const MAX_ATTEMPTS = 3;
const RETRY_MS = 200;

export interface RestoreRequest {
  /** The backup of one bucket. */
  readonly chunks: readonly BackupChunk[];
  /** Selects the keys to restore. They must have no TTL, because a restore compares that with the real clock. */
  readonly isWanted: (key: string) => boolean;
  readonly client: SimulatedClient;
  /** The connections to the target bucket. */
  readonly target: RespClients;
}

async function writeWithRetries(
  { client, target }: RestoreRequest,
  commands: readonly CommandArgv[],
): Promise<void> {
  for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt++) {
    const isWritten = await new Promise((resolve) =>
      client.later(attempt * RETRY_MS, () =>
        target.send(client, commands, (replies) =>
          resolve(replies.filter(isSuccess).length === commands.length),
        ),
      ),
    );
    if (isWritten === true) return;
  }
  throw new QuoinError('UNREACHABLE', 'the cluster does not accept the restore');
}

/** Rejects with UNREACHABLE if faults keep the restore from ending. */
export async function restoreBackup(request: RestoreRequest): Promise<void> {
  const { chunks, isWanted, client } = request;
  const [first] = chunks;
  invariant(first?.kind === 'head', 'a backup begins without its metadata');
  const from = first.metadata.buckets[0]!;
  // The client has one connection, so its pipelines follow one another.
  let written = Promise.resolve();
  const writeIdempotent = (commands: readonly CommandArgv[]): Promise<void> => {
    written = written.then(() => writeWithRetries(request, commands));
    return written;
  };
  const isLinearizable = getReplication(from).linearizable;
  const run = new RestoreRun({
    commands: {
      in: () => ({ writeIdempotent, write: (...argv) => writeIdempotent([argv]).then(() => null) }),
    },
    targets: new Map([
      [from.id, { from, name: from.name, ttlMs: 0, isLinearizable, mark: first.metadata.id, hasKeys: false }],
    ]),
    warn: (text) => {
      throw new SimulationViolation('backups', `a restore warns: ${text}`);
    },
    onProgress: () => {},
    drawBytes: (sizeBytes) => Buffer.from(client.random.hex(sizeBytes), 'hex'),
  });
  const staging = new Staging([from], false, Number.POSITIVE_INFINITY);
  for (const record of chunks.flatMap((chunk) => (chunk.kind === 'records' ? chunk.records : []))) {
    if (!isElementsBucket(record.bucketId) && !isWanted(record.key.toString('latin1'))) continue;
    if (staging.isDirect(record)) await run.writeWhole(record);
    else staging.add(record);
  }
  await run.finish(staging);
}
