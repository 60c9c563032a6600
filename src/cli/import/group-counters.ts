/**
 * Copies `entries-read`, from which the lag of a consumer group follows. Redis 7.0 replicates XREADGROUP as XCLAIM, which advances
 * the group but not this counter.
 */
import type { RespValue } from '../../client/transport/resp-reader.js';
import { asArray, type Connection } from '../redis/connection.js';
import type { ReplicatedCommand } from './replication-stream.js';
import type { BatchWrite, TargetBucket } from './target-bucket.js';

const PAGE_KEYS = 1000;

interface GroupCounter {
  readonly lastId: string;
  /** -1 if the server cannot tell. Undefined before Redis 7.0. */
  readonly entriesRead: string | undefined;
}

/** Parses the reply to XINFO GROUPS. Names are in latin1. */
function parseGroups(reply: RespValue | undefined): Map<string, GroupCounter> {
  const groups = new Map<string, GroupCounter>();
  for (const group of asArray(reply)) {
    const fields = asArray(group).map((field) =>
      Buffer.isBuffer(field) ? field.toString('latin1') : String(field ?? -1),
    );
    const find = (name: string): string | undefined =>
      fields.find((_, at) => at % 2 === 1 && fields[at - 1] === name);
    groups.set(find('name') ?? '', {
      lastId: find('last-delivered-id') ?? '',
      entriesRead: find('entries-read'),
    });
  }
  return groups;
}

export class GroupCounters {
  /** The streams whose counters may be behind, in latin1. */
  readonly #streams = new Map<TargetBucket, Set<string>>();

  observe(bucket: TargetBucket, { name }: ReplicatedCommand, keys: readonly Buffer[]): void {
    if (!/^(xclaim|rename(nx)?|copy)$/.test(name)) return;
    const streams = this.#streams.get(bucket) ?? new Set();
    const names = keys.map((key) => key.toString('latin1'));
    if (name === 'xclaim' || streams.has(names[0]!)) this.#streams.set(bucket, streams.add(names.at(-1)!));
  }

  /** A group that has advanced at the source is skipped: the commands that advanced it are still to come. */
  async copy(source: Connection, quoin: Connection): Promise<void> {
    for (const [bucket, streams] of this.#streams) {
      const keys = [...streams].map((name) => Buffer.from(name, 'latin1'));
      for (let at = 0; at < keys.length; at += PAGE_KEYS) {
        const page = keys.slice(at, at + PAGE_KEYS);
        const request = page.map((key) => ['XINFO', 'GROUPS', key]);
        const originals = await source.send(String(bucket.database), request);
        const copies = await quoin.retry(bucket.destination.name, request);
        const writes = page.flatMap((key, index) => listCorrections(key, originals[index], copies[index]));
        if (writes.length > 0)
          await bucket.write(
            quoin,
            'retry',
            writes.map(({ argv }) => argv),
            writes,
          );
        // A stream that only Quoin has may be about to be renamed.
        for (const [index, key] of page.entries())
          if (Array.isArray(originals[index]) || !Array.isArray(copies[index]))
            streams.delete(key.toString('latin1'));
      }
    }
  }
}

function listCorrections(
  key: Buffer,
  original: RespValue | undefined,
  copy: RespValue | undefined,
): BatchWrite[] {
  const copied = parseGroups(copy);
  return [...parseGroups(original)].flatMap(([name, { lastId, entriesRead }]) => {
    const group = copied.get(name);
    if (entriesRead === undefined || group?.lastId !== lastId || group.entriesRead === entriesRead) return [];
    return [
      {
        argv: ['XGROUP', 'SETID', key, Buffer.from(name, 'latin1'), lastId, 'ENTRIESREAD', entriesRead],
        keys: [key],
      },
    ];
  });
}
