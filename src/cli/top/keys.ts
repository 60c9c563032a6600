/** Fetches and draws the busiest and the largest keys. */
import { quoteBytes } from '../../api/quoted-bytes.js';
import { formatBytes, formatCount } from '../../api/status/figures.js';
import type { JsonBytes } from '../../api/status/key-details.js';
import { type BigKeyPage, type HotKeys, selectLargestKeys } from '../../api/status/top-keys.js';
import type { JsonObject } from '../../base/encoding/json-values.js';
import { visibleLine } from '../../base/visible-text.js';
import type { ClusterClient } from '../clients/cluster-client.js';
import type { TerminalSize } from '../io.js';
import { formatTable } from '../table.js';
import type { TopView } from './screen.js';

type Requester = Pick<ClusterClient, 'request'>;
type BigKeys = Omit<BigKeyPage, 'cursor'> & { readonly bucket: string };

function formatKey(key: JsonBytes): string {
  return typeof key === 'string' ? key || '""' : quoteBytes(Buffer.from(key.base64, 'base64'));
}

export class HotKeysView implements TopView {
  readonly #cluster: Requester;
  json: JsonObject & HotKeys = { keys: [], missingNodes: [] };
  failure = '';

  constructor(cluster: Requester) {
    this.#cluster = cluster;
  }

  async update(): Promise<void> {
    this.json = (await this.#cluster.request('GET', '/v1/cluster/hot-keys')) as JsonObject & HotKeys;
  }

  draw({ columns, rows }: TerminalSize): string[] {
    const { keys, missingNodes } = this.json;
    const table = formatTable(
      ['reads/s', 'writes/s', 'bucket', 'key'],
      keys.map(({ reads, writes, bucket, key, isTruncated }) => [
        formatCount(reads),
        formatCount(writes),
        bucket,
        formatKey(key) + (isTruncated ? '…' : ''),
      ]),
    );
    return [
      ...(this.failure === '' ? [] : [`no response, showing earlier statistics: ${this.failure}`]),
      ...(missingNodes.length === 0 ? [] : [`without the requests at ${missingNodes.join(', ')}`]),
      ...(keys.length === 0 ? ['no key that you may list and read stands out'] : table.split('\n')),
    ]
      .slice(0, rows)
      .map((line) => visibleLine(line).slice(0, columns));
  }
}

/** Scans the whole bucket, with one page in flight. */
export async function findBigKeys(cluster: Requester, bucket: string): Promise<BigKeys> {
  const path = `/v1/big-keys/${encodeURIComponent(bucket)}`;
  let keys: BigKeys['keys'] = [];
  let measuredKeys = 0;
  for (let query = ''; ;) {
    const page = (await cluster.request('GET', path + query)) as JsonObject & BigKeyPage;
    keys = selectLargestKeys([...keys, ...page.keys]);
    measuredKeys += page.measuredKeys;
    if (page.cursor === null) return { bucket, measuredKeys, keys };
    query = `?cursor=${encodeURIComponent(page.cursor)}`;
  }
}

export function formatBigKeys({ bucket, measuredKeys, keys }: BigKeys): string {
  if (keys.length === 0) return `bucket ${bucket} has no key that you may read`;
  const rows = keys.map(({ key, sizeBytes }) => [formatBytes(sizeBytes), formatKey(key)]);
  return `${formatTable(['size', 'key'], rows)}\nkeys measured in bucket ${bucket}: ${measuredKeys}`;
}
