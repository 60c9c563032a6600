/** The consumer groups of a stream, and the consumers of the group that the user has chosen. */
import { useSignal } from '@preact/signals';
import { useEffect } from 'preact/hooks';
import { formatAge } from '../../api/status/figures.js';
import type { JsonBytes } from '../../api/status/key-details.js';
import { shorten, visibleKey } from '../bytes.js';
import { toBytes } from '../collection.js';
import { getErrorMessage } from '../http.js';
import { type OpenedCollection, parseStreamInfo, type StreamInfo } from '../opened-collection.js';
import { Alert } from '../parts/controls.js';

const MAX_ROWS = 100;

/** Each column has its heading and the property of XINFO that it shows. */
const GROUP_COLUMNS = {
  Consumers: 'consumers',
  Pending: 'pending',
  Lag: 'lag',
  'Last delivered': 'last-delivered-id',
};
const CONSUMER_COLUMNS = { Pending: 'pending', Idle: 'idle' };

function formatProperty(info: StreamInfo, name: string): string {
  const value = info.get(name);
  if (typeof value !== 'number') return shorten(visibleKey(toBytes(value ?? '–')));
  return name === 'idle' ? formatAge(value) : value.toLocaleString('en');
}

interface TableProps {
  readonly heading: string;
  readonly columns: Readonly<Record<string, string>>;
  /** A string is the reason why the rows cannot be read. */
  readonly rows: readonly StreamInfo[] | string;
  readonly onChoose?: (name: JsonBytes) => void;
}

function InfoTable({ heading, columns, rows, onChoose }: TableProps) {
  if (typeof rows === 'string') return <Alert message={rows} />;
  if (rows.length === 0) return <p class="muted">None.</p>;
  return (
    <div class="elements info">
      <table class="rows">
        <thead>
          <tr>
            <th scope="col">{heading}</th>
            {Object.keys(columns).map((name) => (
              <th key={name} scope="col" class="number">
                {name}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {rows.slice(0, MAX_ROWS).map((info, index) => (
            <tr key={index}>
              <td>
                {onChoose === undefined ? (
                  <span class="value">{formatProperty(info, 'name')}</span>
                ) : (
                  <button type="button" onClick={() => onChoose(toBytes(info.get('name')))}>
                    {formatProperty(info, 'name')}
                  </button>
                )}
              </td>
              {Object.values(columns).map((name) => (
                <td key={name} class="number">
                  {formatProperty(info, name)}
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
      {rows.length > MAX_ROWS && <p class="muted">{rows.length - MAX_ROWS} more are not shown.</p>}
    </div>
  );
}

function Consumers({ opened, group }: { readonly opened: OpenedCollection; readonly group: JsonBytes }) {
  const consumers = useSignal<TableProps['rows'] | undefined>(undefined);
  // The consumers are read again whenever the groups have been.
  useEffect(() => {
    void opened.collection
      .run('XINFO CONSUMERS', group)
      .then(parseStreamInfo, getErrorMessage)
      .then((rows) => {
        consumers.value = rows;
      });
  }, [opened.groups.value]);
  return (
    <>
      <h3>Consumers of {shorten(visibleKey(group), 80)}</h3>
      {consumers.value !== undefined && (
        <InfoTable heading="Consumer" columns={CONSUMER_COLUMNS} rows={consumers.value} />
      )}
    </>
  );
}

export function StreamGroups({ opened }: { readonly opened: OpenedCollection }) {
  const chosen = useSignal<JsonBytes | undefined>(undefined);
  const { value: groups } = opened.groups;
  if (groups === undefined) return null;
  return (
    <section class="stack" aria-label="Consumer groups">
      <h3>Consumer groups</h3>
      <InfoTable
        heading="Group"
        columns={GROUP_COLUMNS}
        rows={groups}
        onChoose={(name) => {
          chosen.value = name;
        }}
      />
      {chosen.value !== undefined && (
        <Consumers key={visibleKey(chosen.value)} opened={opened} group={chosen.value} />
      )}
    </section>
  );
}
