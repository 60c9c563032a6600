/** Each bucket with its size and its policy. Buckets that hold keys come first, the largest at the top. */

import { formatBytes, formatCount } from '../../api/status/figures.js';
import type { BucketUsage } from '../../api/status/key-details.js';
import type { BucketOverview } from '../../api/status/overview.js';
import { overview, rates } from '../cluster.js';
import { usePolling } from '../polling.js';
import { linkTo } from '../route.js';

const USAGE_MS = 5000;

const REPLICATIONS: Readonly<Record<string, string>> = {
  raft: 'One leader in each group orders all writes.',
  mencius: 'Every member of a group takes writes; all see one order.',
  primary: 'One primary in each group orders all writes, and its replicas follow.',
  quorum: 'Every replica takes writes, even during a network partition; the latest write wins.',
};

/** Properties that are not listed, because they are shown elsewhere or repeat another one in a different unit. */
const HIDDEN = new Set([
  ...['id', 'name', 'replication', 'linearizable', 'recognizesRepeats', 'engine', 'keys', 'slot'],
  ...['ttlMs', 'maxIdleMs', 'maxMemoryBytes'],
]);

const NAMES: Readonly<Record<string, string>> = {
  ttl: 'time to live',
  n: 'replicas (n)',
  r: 'read quorum (r)',
  w: 'write quorum (w)',
  acks: 'replica acks per write',
  maxIdle: 'maximum idle time',
  maxMemory: 'memory limit',
  readRepair: 'read repair',
  hintedHandoff: 'hinted handoff',
  antiEntropy: 'anti-entropy',
  firstFound: 'first found wins',
};

function valueText(option: string, value: unknown): string {
  if (typeof value === 'boolean') return value ? 'on' : 'off';
  return option === 'ttl' && /^0(ms|s)?$/.test(String(value)) ? 'none' : String(value);
}

/** An empty eventual bucket still has the bytes of its tombstones, so the number of keys decides where it is known. */
const isInUse = ({ keys, dataBytes = 0 }: BucketUsage): boolean => (keys ?? dataBytes) > 0;

function BucketCard({ bucket, usage }: { readonly bucket: BucketOverview; readonly usage: BucketUsage }) {
  const { name, replication, linearizable, engine, keys } = bucket;
  const ability = overview.value?.verdict.buckets.find((one) => one.name === name)?.ability ?? '';
  const rate = rates.value?.buckets.find((one) => one.name === name);
  const options = Object.entries(bucket).filter(([option]) => !HIDDEN.has(option));
  return (
    <section class="card bucket">
      <h2>
        <a href={linkTo('keys', name)}>{name}</a>
        <span class={`state ${ability === 'available' ? 'good' : 'bad'}`}>{ability}</span>
      </h2>
      <p class={`usage ${isInUse(usage) ? '' : 'muted'}`}>
        <span>
          <strong>{formatCount(usage.keys)}</strong> {usage.keys === 1 ? 'key' : 'keys'}
        </span>{' '}
        <span>
          <strong>{formatBytes(usage.dataBytes)}</strong> in all copies
        </span>
      </p>
      <p>
        <strong>{linearizable ? 'Linearizable' : 'Eventual'}</strong>{' '}
        <span class="muted">{REPLICATIONS[replication]}</span>
      </p>
      <dl>
        <div>
          <dt>replication</dt>
          <dd>{replication}</dd>
        </div>
        <div>
          <dt>engine</dt>
          <dd>{engine}</dd>
        </div>
        <div>
          <dt>key placement</dt>
          <dd>{keys}</dd>
        </div>
        {options.map(([option, value]) => (
          <div key={option}>
            <dt>{NAMES[option] ?? option}</dt>
            <dd>{valueText(option, value)}</dd>
          </div>
        ))}
      </dl>
      {rate !== undefined && (
        <p class="muted rate">
          {formatCount(rate.reads)} reads and {formatCount(rate.writes)} writes a second
        </p>
      )}
    </section>
  );
}

export function BucketsView() {
  const { value, failure } = usePolling<{ readonly buckets: readonly BucketUsage[] }>(
    '/v1/cluster/usage',
    USAGE_MS,
  );
  // The cards would jump if they were shown before their order is known.
  if (value === undefined && failure === undefined)
    return (
      <p class="loading" role="status">
        Counting keys …
      </p>
    );
  const usages = new Map(value?.buckets.map((usage) => [usage.name, usage]));
  const cards = (overview.value?.buckets ?? [])
    .map((bucket) => ({ bucket, usage: usages.get(bucket.name) ?? { name: bucket.name } }))
    .toSorted(
      ({ usage: left }, { usage: right }) =>
        Number(isInUse(right)) - Number(isInUse(left)) ||
        (right.dataBytes ?? 0) - (left.dataBytes ?? 0) ||
        (right.keys ?? 0) - (left.keys ?? 0),
    );
  return (
    <div class="grid">
      {cards.map((card) => (
        <BucketCard key={card.bucket.name} {...card} />
      ))}
    </div>
  );
}
