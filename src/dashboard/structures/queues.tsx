/** The queues of a bucket with their counts and problems, and the dead jobs of one. */
import { useSignal } from '@preact/signals';
import { useEffect, useMemo } from 'preact/hooks';
import { formatAge } from '../../api/status/figures.js';
import {
  type InspectedJob,
  type InspectedQueue,
  inspectQueue,
  listQueues,
  readDeadJobPage,
} from '../../client/inspection/queues.js';
import { visibleValue } from '../bytes.js';
import { useLoaded } from '../polling.js';
import { type ButtonDenial, denyButton, fetchDeniedCommands } from '../rights.js';
import { JobRetries } from './job-retries.js';
import { openPageBucket } from './page-client.js';
import {
  CellText,
  DetailText,
  ExpandableRow,
  formatAmount,
  GRID_ROWS,
  type Listing,
  LoadState,
  PageButtons,
  type StructureProps,
  StructureView,
} from './parts.js';
import { QueueProblems, useQueueProblem } from './queue-problems.js';

const POLL_MS = 5000;
/** After rows have moved, a click within this time was aimed at another job. */
const SETTLE_MS = 1000;
const STATES = [
  ['ready', 'Ready'],
  ['running', 'Running'],
  ['delayed', 'Delayed'],
  ['blocked', 'Blocked'],
  ['dead', 'Dead'],
] as const;
const FIGURES = [...STATES, ['expiredLeases', 'Expired leases'], ['refused', 'Refused']] as const;
const BAD_FIGURES: ReadonlySet<string> = new Set(['dead', 'expiredLeases', 'refused']);
/** A retry runs these on the keys of its queue. */
const RETRY_COMMANDS = ['set', 'zrem', 'xadd'];
const COLUMNS = ['ID', 'Error', 'Attempts', 'Failed'];

interface DeadProps {
  readonly retries: JobRetries;
  readonly deadCount: number;
}

function RetryAll({ retries, deadCount, denial }: DeadProps & { readonly denial: ButtonDenial }) {
  const { state, action } = retries;
  if (state.value === 'idle')
    return (
      <button
        type="button"
        disabled={action.isBusy.value || deadCount === 0}
        {...denial}
        onClick={() => {
          state.value = 'confirming';
        }}
      >
        Retry all
      </button>
    );
  return (
    <>
      <button
        type="button"
        class="primary"
        disabled={action.isBusy.value}
        onClick={() => void retries.retryAll()}
      >
        Run {formatAmount(deadCount, 'job')} again
      </button>
      <button type="button" class="quiet" onClick={() => retries.stop()}>
        {state.value === 'running' ? 'Stop' : 'Cancel'}
      </button>
    </>
  );
}

interface JobRowProps {
  readonly job: InspectedJob;
  readonly retries: JobRetries;
  readonly isSettled: boolean;
  readonly denial: ButtonDenial;
}

function JobRow({ job, retries, isSettled, denial }: JobRowProps) {
  const { id, error, details = error, attempts, failedAt, raw } = job;
  const fields = {
    ID: id,
    Failed: `${failedAt.toLocaleString()}, after ${formatAmount(attempts, 'attempt')}`,
    Error: details,
    Value: raw,
  };
  const renderDetails = () =>
    Object.entries(fields).map(([title, text]) => (
      <p key={title}>
        <span class="muted">{title}</span>
        <DetailText text={text} />
      </p>
    ));
  return (
    <ExpandableRow label={id} columnCount={COLUMNS.length + 1} renderDetails={renderDetails}>
      <td>
        <CellText text={error} />
      </td>
      <td class="number muted">{attempts}</td>
      <td class="number muted">{failedAt.toLocaleString()}</td>
      <td>
        <button
          type="button"
          class="retry"
          disabled={retries.action.isBusy.value || !isSettled}
          {...denial}
          onClick={() => void retries.retry(id)}
        >
          Retry
        </button>
      </td>
    </ExpandableRow>
  );
}

/** Returns false for a moment after the rows have changed, so that one which moves under the pointer is not retried by mistake. */
function useSettledRows(jobs: readonly InspectedJob[] | undefined): boolean {
  const order = jobs && JSON.stringify(jobs.map(({ id }) => id));
  const settled = useSignal<string | undefined>(undefined);
  useEffect(() => {
    if (settled.value === undefined) settled.value = order;
    const timer = setTimeout(() => {
      settled.value = order;
    }, SETTLE_MS);
    return () => clearTimeout(timer);
  }, [order]);
  return settled.value === order;
}

function DeadJobs({ bucket, name, retries, deadCount }: StructureProps & DeadProps) {
  const positions = useSignal<readonly string[]>([]);
  const after = positions.value.at(-1);
  const page = useLoaded(
    () => readDeadJobPage(openPageBucket(bucket), name, { after, limit: GRID_ROWS, reverse: true }),
    [after, retries.revision.value, deadCount],
    POLL_MS,
  );
  const jobs = page.value?.items;
  const isSettled = useSettledRows(jobs) && !page.isLoading;
  const denied = useLoaded(() => fetchDeniedCommands(bucket, `queue:${name}:dead`, RETRY_COMMANDS), []);
  const denial = denyButton(denied.value ?? [], RETRY_COMMANDS);
  const { isFailure, text } = retries.action.outcome.value;
  return (
    <>
      <div class="actions options dead-head">
        <h3>Dead jobs, latest first</h3>
        <p role="status" class={isFailure ? 'failure' : 'good'}>
          {visibleValue(text)}
        </p>
        <button type="button" class="end" onClick={() => retries.revision.value++}>
          Refresh
        </button>
        <RetryAll {...{ retries, deadCount, denial }} />
      </div>
      <LoadState {...page} />
      {jobs?.length === 0 && <p class="empty">No dead jobs here.</p>}
      {jobs !== undefined && jobs.length > 0 && (
        <div key={after} class="cells jobs">
          <table class="rows">
            <thead>
              <tr>
                {COLUMNS.map((column, at) => (
                  <th key={column} scope="col" class={at < 2 ? '' : 'number'}>
                    {column}
                  </th>
                ))}
                <th scope="col" aria-label="Action" />
              </tr>
            </thead>
            <tbody>
              {jobs.map((job) => (
                <JobRow key={job.id} {...{ job, retries, isSettled, denial }} />
              ))}
            </tbody>
          </table>
        </div>
      )}
      <PageButtons positions={positions} page={page} />
    </>
  );
}

const formatDueAge = ({ oldestDueMs }: InspectedQueue): string =>
  oldestDueMs === 0 ? '–' : formatAge(oldestDueMs);

function QueueDetails({ bucket, name }: StructureProps) {
  const retries = useMemo(() => new JobRetries({ bucket, name }), []);
  useEffect(() => () => retries.stop(), []);
  const queue = useLoaded(
    () => inspectQueue(openPageBucket(bucket), name),
    [retries.revision.value],
    POLL_MS,
  );
  const { value: counts } = queue;
  if (counts === undefined) return <LoadState {...queue} />;
  return (
    <>
      <LoadState {...queue} />
      <QueueProblems queue={counts} />
      <dl class="figures">
        {FIGURES.map(([state, title]) => (
          <div key={state}>
            <dt>{title}</dt>
            <dd class={BAD_FIGURES.has(state) && counts[state] > 0 ? 'failure' : ''}>
              {counts[state].toLocaleString('en')}
            </dd>
          </div>
        ))}
        <div>
          <dt>Oldest due job</dt>
          <dd>{formatDueAge(counts)}</dd>
        </div>
      </dl>
      <DeadJobs {...{ bucket, name, retries }} deadCount={counts.dead} />
    </>
  );
}

function QueueCells({ item }: { readonly item: InspectedQueue }) {
  const hasProblem = item.problems.length > 0;
  useQueueProblem(hasProblem);
  return (
    <>
      {STATES.map(([state]) => (
        <td key={state} class={state === 'dead' && item.dead > 0 ? 'failure' : ''}>
          {item[state].toLocaleString('en')}
        </td>
      ))}
      <td>{formatDueAge(item)}</td>
      <td class={hasProblem ? 'failure' : 'good'}>{item.problems.join(', ') || 'ok'}</td>
    </>
  );
}

export const QUEUE_LISTING: Listing<InspectedQueue> = {
  kind: 'queue',
  title: 'Queues',
  columns: [...STATES.map(([, title]) => title), 'Oldest due', 'Status'],
  list: listQueues,
  Cells: QueueCells,
};

export function QueuesView() {
  return <StructureView {...QUEUE_LISTING} pollMs={POLL_MS} Details={QueueDetails} />;
}
