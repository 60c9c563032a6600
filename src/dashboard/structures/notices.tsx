/** What other views say of tables and queues: the overview of dead jobs, and the key editor of the keys that they own. */
import { useMemo } from 'preact/hooks';
import { DeadJobCounter } from '../../client/inspection/queues.js';
import { shorten } from '../bytes.js';
import type { OpenedKey } from '../opened-key.js';
import { Checkbox } from '../parts/controls.js';
import { Notice } from '../parts/notice.js';
import { useLoaded } from '../polling.js';
import { linkTo } from '../route.js';
import { openPageBucket } from './page-client.js';
import { formatAmount, OVERVIEW_POLL_MS } from './parts.js';

const RISKS = {
  table:
    'A change here bypasses its schema and its indexes: rows can drop out of an index, and unique values can repeat.',
  queue: 'A change here bypasses its other keys: jobs can be lost, get stuck or run again.',
};

/** A bucket that does not respond gets no notice, since the cluster's verdict reports it. */
export function DeadJobsNotice({ bucket }: { readonly bucket: string }) {
  const counter = useMemo(() => new DeadJobCounter(), []);
  const { items = [], next } =
    useLoaded(() => counter.count(openPageBucket(bucket)), [], OVERVIEW_POLL_MS).value ?? {};
  const total = items.reduce((sum, { dead }) => sum + dead, 0);
  if (total === 0)
    return next === undefined ? null : (
      <p class="muted facts">
        Bucket {bucket} has too many <a href={linkTo('queues', bucket)}>queues</a> to check them all for dead
        jobs here.
      </p>
    );
  return (
    <Notice
      kind="warning"
      title={`${next === undefined ? '' : 'At least '}${formatAmount(total, 'dead job')} in bucket ${bucket}`}
    >
      <p class="links">
        See the errors, and retry:{' '}
        {items.map(({ name, dead }) => (
          <a key={name} href={linkTo('queues', bucket, { name })}>
            {name} ({dead.toLocaleString('en')})
          </a>
        ))}
      </p>
    </Notice>
  );
}

export function OwnedKeyNotice({ opened }: { readonly opened: OpenedKey }) {
  if (opened.structure === undefined) return null;
  const { kind, name, tuple } = opened.structure;
  return (
    <Notice kind="warning" title={`This key belongs to ${kind} ${name}`}>
      <p>
        {RISKS[kind]} <a href={linkTo(`${kind}s`, opened.bucket.name, { name })}>Open the {kind}</a>
      </p>
      {tuple !== undefined && <p class="muted">Stored as {shorten(opened.title, 2000)}</p>}
      <p>
        <Checkbox label="Change it anyway" isChecked={opened.isChangeConfirmed} />
      </p>
    </Notice>
  );
}
