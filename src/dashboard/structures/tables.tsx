/** The tables of a bucket, and the rows of one as a grid. Rows are read-only, because the page lacks the application's schema. */
import { useSignal } from '@preact/signals';
import { useLayoutEffect } from 'preact/hooks';
import { QuoinError } from '../../base/errors.js';
import {
  formatRowCell,
  formatTableIndex,
  type InspectedRows,
  type InspectedTable,
  inspectTable,
  listTables,
  type RowQuery,
  readRowPage,
} from '../../client/inspection/tables.js';
import { shorten, visibleKey, visibleValue } from '../bytes.js';
import { TextField } from '../parts/controls.js';
import { useLoaded } from '../polling.js';
import { linkTo, navigate, route } from '../route.js';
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

const BOUND_HINT = 'A value of the type that the table stores, or a JSON list for several fields';

interface TableProps {
  readonly bucket: string;
  readonly table: InspectedTable;
}

function Grid({ items, columns }: InspectedRows) {
  const [first = '', ...others] = columns;
  if (items.length === 0) return <p class="empty">No rows here.</p>;
  return (
    <div class="cells">
      <table class="rows">
        <thead>
          <tr>
            {columns.map((field) => (
              <th key={field} scope="col">
                {visibleValue(shorten(field, 60))}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {items.map((row, index) => (
            <ExpandableRow
              key={index}
              label={formatRowCell(row, first)}
              columnCount={columns.length}
              renderDetails={() => <DetailText text={JSON.stringify(row)} />}
            >
              {others.map((field) => (
                <td key={field}>
                  <CellText text={formatRowCell(row, field)} />
                </td>
              ))}
            </ExpandableRow>
          ))}
        </tbody>
      </table>
    </div>
  );
}

/** The client's message about a wrong bound names its own options, which the page does not have. */
function explainSearchError(error: unknown, { prefix = '', from = '' }: RowQuery, fields: string): unknown {
  const inputs = [...(prefix === '' ? [] : ['“Equal to”']), ...(from === '' ? [] : ['“At least”'])];
  if (!(error instanceof QuoinError && error.code === 'WRONG_ARGUMENTS') || inputs.length === 0) return error;
  return new Error(
    `Check ${inputs.join(' and ')}. A search takes at most one value for each field of the order (${fields}): text, a number, true or false, or a JSON list of these.`,
  );
}

function formatOrderFields({ key, indexes }: InspectedTable, index: string | undefined): string {
  return visibleValue((indexes.find(({ name }) => name === index)?.fields ?? key).join(', '));
}

/** An instance serves one query, so the parent must create a new one when the query changes. */
function Rows({ bucket, table, query }: TableProps & { readonly query: RowQuery }) {
  const positions = useSignal<readonly string[]>([]);
  const after = positions.value.at(-1);
  const page = useLoaded(
    () =>
      readRowPage(openPageBucket(bucket), table, { ...query, after }).catch((error: unknown) => {
        throw explainSearchError(error, query, formatOrderFields(table, query.index));
      }),
    [after],
  );
  const { omittedColumnCount = 0, invalid = [] } = page.value ?? {};
  return (
    <>
      <LoadState {...page} />
      {page.value !== undefined && <Grid key={after} {...page.value} />}
      {omittedColumnCount > 0 && (
        <p class="muted facts">
          The grid omits {formatAmount(omittedColumnCount, 'field')}. Choose a row to see all of it.
        </p>
      )}
      {invalid.map(({ key, readableKey }) => (
        <p key={key} class="failure facts">
          <a href={linkTo('keys', bucket, { key: visibleKey(key) })}>{visibleValue(shorten(readableKey))}</a>{' '}
          holds no JSON object.
        </p>
      ))}
      <PageButtons positions={positions} page={page} />
    </>
  );
}

function IndexSelect({ bucket, table: { name, key, indexes } }: TableProps) {
  return (
    <label class="field">
      Order by{' '}
      <select
        value={route.value.index ?? ''}
        onChange={({ currentTarget: { value: index } }) => {
          location.hash = linkTo('tables', bucket, { name, ...(index !== '' && { index }) });
        }}
      >
        <option value="">primary key ({visibleValue(key.join(', '))})</option>
        {indexes.map((index) => (
          <option key={index.name} value={index.name}>
            {visibleValue(formatTableIndex(index))}
          </option>
        ))}
      </select>
    </label>
  );
}

/** The search is kept in the page's address, so that it survives a reload and can be shared. */
function RowSearch({ index, ...props }: TableProps & { readonly index: string | undefined }) {
  const shown = route.value;
  const prefix = useSignal(shown.equal);
  const from = useSignal(shown.from);
  // The same search is read again when the user submits it again.
  const repeats = useSignal(0);
  useLayoutEffect(() => {
    prefix.value = shown.equal;
    from.value = shown.from;
  }, [shown.equal, shown.from]);
  const fields = formatOrderFields(props.table, index);
  const query = { prefix: shown.equal, from: shown.from, index, reverse: shown.isReverse, limit: GRID_ROWS };
  const search = (isReverse: boolean): void => {
    repeats.value++;
    navigate(
      linkTo('tables', props.bucket, {
        name: props.table.name,
        ...(index !== undefined && { index }),
        ...(prefix.value !== '' && { equal: prefix.value }),
        ...(from.value !== '' && { from: from.value }),
        ...(isReverse && { reverse: 'true' }),
      }),
    );
  };
  return (
    <>
      <form
        class="actions options filters"
        onSubmit={(event) => {
          event.preventDefault();
          search(shown.isReverse);
        }}
      >
        <IndexSelect {...props} />
        <TextField label="Equal to" text={prefix} placeholder={fields} title={BOUND_HINT} />
        <TextField
          label="At least"
          text={from}
          placeholder={prefix.value === '' ? fields : 'the next field'}
          title={BOUND_HINT}
        />
        <button type="submit">Show</button>
        <label class="check">
          <input
            type="checkbox"
            checked={shown.isReverse}
            onChange={({ currentTarget }) => search(currentTarget.checked)}
          />{' '}
          Last first
        </label>
      </form>
      <Rows key={JSON.stringify([query, repeats.value])} {...props} query={query} />
    </>
  );
}

function TableDetails({ bucket, name }: StructureProps) {
  const { index } = route.value;
  const table = useLoaded(() => inspectTable(openPageBucket(bucket), name), []);
  if (table.value === undefined) return <LoadState {...table} />;
  return <RowSearch key={index} bucket={bucket} table={table.value} index={index} />;
}

function TableCells({ item: { key, indexes, version } }: { readonly item: InspectedTable }) {
  return (
    <>
      <td>{visibleValue(key.join(', '))}</td>
      <td>
        {indexes.length === 0 && '–'}
        {indexes.map((index) => (
          <p key={index.name} class={index.isReady ? '' : 'waiting'}>
            {visibleValue(formatTableIndex(index))}
          </p>
        ))}
      </td>
      <td>{version ?? '–'}</td>
    </>
  );
}

export const TABLE_LISTING: Listing<InspectedTable> = {
  kind: 'table',
  title: 'Tables',
  columns: ['Primary key', 'Indexes', 'Version'],
  list: listTables,
  Cells: TableCells,
};

export function TablesView() {
  return <StructureView {...TABLE_LISTING} Details={TableDetails} />;
}
