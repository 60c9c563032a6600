/** What the views of tables and queues share. User data reaches the page only as text nodes. */
import { type Signal, useSignal } from '@preact/signals';
import type { ComponentChildren, FunctionComponent } from 'preact';
import type { Bucket } from '../../client/bucket/bucket.js';
import type { InspectedPage, StructurePage } from '../../client/inspection/names.js';
import type { StructureKind } from '../../client/inspection/structure-keys.js';
import { shorten, visibleValue } from '../bytes.js';
import { formatJson } from '../json-text.js';
import { isOrdered } from '../keys.js';
import { BucketSelect } from '../parts/bucket-select.js';
import { Alert } from '../parts/controls.js';
import { type Polled, useLoaded } from '../polling.js';
import { linkTo, route } from '../route.js';
import { openPageBucket } from './page-client.js';

export const GRID_ROWS = 50;
/** The overview's reads count in the rates beside them, so they are rare. */
export const OVERVIEW_POLL_MS = 15_000;
/** Longer text is slow to lay out, so the user has to ask for it. */
const MAX_DETAIL_LENGTH = 64 * 1024;

export interface StructureProps {
  readonly bucket: string;
  readonly name: string;
}

export function formatAmount(count: number, noun: string): string {
  return `${count.toLocaleString('en')} ${noun}${count === 1 ? '' : 's'}`;
}

export function LoadState({ value, failure }: Polled<unknown>) {
  if (failure !== undefined) return <Alert message={visibleValue(failure.message)} />;
  return value !== undefined ? null : (
    <p class="empty" role="status">
      Reading …
    </p>
  );
}

export function CellText({ text }: { readonly text: string }) {
  return <span class="value">{visibleValue(shorten(text))}</span>;
}

export function DetailText({ text }: { readonly text: string }) {
  const isWhole = useSignal(false);
  const isCut = text.length > MAX_DETAIL_LENGTH && !isWhole.value;
  const shown = isCut ? shorten(text, MAX_DETAIL_LENGTH) : text;
  return (
    <>
      <span class="value formatted">{visibleValue(formatJson(shown) ?? shown)}</span>
      {isCut && (
        <button
          type="button"
          class="whole"
          onClick={() => {
            isWhole.value = true;
          }}
        >
          Show all {formatAmount(text.length, 'character')}
        </button>
      )}
    </>
  );
}

interface ExpandableProps {
  /** The text of the first cell. The children are the other cells. */
  readonly label: string;
  readonly columnCount: number;
  readonly renderDetails: () => ComponentChildren;
  readonly children: ComponentChildren;
}

export function ExpandableRow({ label, columnCount, renderDetails, children }: ExpandableProps) {
  const isOpen = useSignal(false);
  return (
    <>
      <tr class={isOpen.value ? 'chosen' : ''}>
        <td>
          <button
            type="button"
            aria-expanded={isOpen.value}
            onClick={() => {
              isOpen.value = !isOpen.value;
            }}
          >
            <CellText text={label} />
          </button>
        </td>
        {children}
      </tr>
      {isOpen.value && (
        <tr class="details">
          <td colSpan={columnCount}>
            <div class="preview stack">{renderDetails()}</div>
          </td>
        </tr>
      )}
    </>
  );
}

interface PagerProps {
  /** The position after each page before the one that is shown. */
  readonly positions: Signal<readonly string[]>;
  readonly page: Polled<InspectedPage<unknown>>;
}

export function PageButtons({ positions, page }: PagerProps) {
  const { value: before } = positions;
  const next = page.value?.next;
  const isFirst = before.length === 0;
  const show = (wanted: readonly string[]): void => {
    positions.value = wanted;
  };
  if (isFirst && next === undefined) return null;
  return (
    <div class="actions pager">
      <span class="muted">Page {before.length + 1}</span>
      <button type="button" class="end" disabled={isFirst} onClick={() => show([])}>
        First
      </button>
      <button type="button" disabled={isFirst} onClick={() => show(before.slice(0, -1))}>
        Previous
      </button>
      <button
        type="button"
        disabled={next === undefined || page.isLoading}
        onClick={() => show([...before, next!])}
      >
        Next
      </button>
    </div>
  );
}

export interface Named {
  readonly name: string;
}

/** How tables or queues are listed. */
export interface Listing<Item> {
  readonly kind: StructureKind;
  readonly title: string;
  /** The columns after the name, which `Cells` renders. */
  readonly columns: readonly string[];
  readonly list: (bucket: Bucket, after: string | undefined) => Promise<StructurePage<Item>>;
  readonly Cells: FunctionComponent<{ readonly item: Item }>;
}

interface ViewProps<Item> extends Listing<Item> {
  readonly pollMs?: number;
  readonly Details: FunctionComponent<StructureProps>;
}

export interface NameRow<Item> {
  readonly bucket: string;
  readonly item: Item;
}

interface NameTableProps<Item> extends Listing<Item> {
  readonly rows: readonly NameRow<Item>[];
  readonly showsBuckets?: boolean;
}

export function NameTable<Item extends Named>({
  kind,
  columns,
  Cells,
  rows,
  showsBuckets = false,
}: NameTableProps<Item>) {
  if (rows.length === 0) return null;
  return (
    <div class={`names ${kind}`}>
      <table>
        <thead>
          <tr>
            {['Name', ...columns].map((column) => (
              <th key={column} scope="col">
                {column}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {rows.map(({ bucket, item }) => (
            <tr key={`${bucket}:${item.name}`}>
              <th scope="row">
                <a href={linkTo(`${kind}s`, bucket, { name: item.name })}>{item.name}</a>
                {showsBuckets && <span class="muted"> in {bucket}</span>}
              </th>
              <Cells item={item} />
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  );
}

function NameList<Item extends Named>(props: ViewProps<Item> & { readonly bucket: string }) {
  const { bucket, kind, title, list, pollMs } = props;
  const positions = useSignal<readonly string[]>([]);
  const after = positions.value.at(-1);
  const page = useLoaded(() => list(openPageBucket(bucket), after), [after], pollMs);
  const { items = [], deniedCount = 0, next } = page.value ?? {};
  return (
    <section class="card stack">
      <h2>{title}</h2>
      <LoadState {...page} />
      <NameTable {...props} rows={items.map((item) => ({ bucket, item }))} />
      {page.value !== undefined && items.length + deniedCount === 0 && (
        <p class="empty">
          This {(after ?? next) === undefined ? 'bucket' : 'page'} has no {kind}s.
        </p>
      )}
      {deniedCount > 0 && (
        <p class="muted facts">Not shown: {formatAmount(deniedCount, kind)} that your user may not read.</p>
      )}
      <PageButtons positions={positions} page={page} />
    </section>
  );
}

/** Shows the tables or queues of the chosen bucket, or the one that the address names. */
export function StructureView<Item extends Named>(props: ViewProps<Item>) {
  const { kind, title, Details } = props;
  const { name } = route.value;
  return (
    <BucketSelect>
      {(bucket) => {
        if (!isOrdered(bucket))
          return <p class="card empty">This bucket spreads its keys, so it cannot hold {kind}s.</p>;
        if (name === undefined) return <NameList key={bucket.name} bucket={bucket.name} {...props} />;
        return (
          <section key={`${bucket.name}:${name}`} class="card stack">
            <h2 class="trail">
              <a href={linkTo(`${kind}s`, bucket.name)}>{title}</a> <span>{visibleValue(name)}</span>
            </h2>
            <Details bucket={bucket.name} name={name} />
          </section>
        );
      }}
    </BucketSelect>
  );
}
