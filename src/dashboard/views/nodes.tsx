/** All nodes: what each does, and what it holds. Those that need attention come first. */
import { useSignal } from '@preact/signals';
import { formatAge, formatBytes, formatCount } from '../../api/status/figures.js';
import { getNodeState } from '../../api/status/node-state.js';
import type { NodeStatus } from '../../api/status/summary.js';
import { nodeStats, overview } from '../cluster.js';

/** With more nodes than this, which no longer fit on a screen, a search field is shown. */
const MANY_NODES = 12;

interface Row {
  readonly node: NodeStatus;
  readonly state: string;
}

const isHealthy = (state: string): boolean => state === 'serving' || state === 'spare';

function matches({ node, state }: Row, terms: readonly string[]): boolean {
  const text = [node.id, state, node.zone, node.http, node.resp, ...node.roles].join(' ').toLowerCase();
  return terms.every((term) => text.includes(term));
}

function NodeRow({ node, state }: Row) {
  const { id, leads, roles, zone, http, resp } = node;
  const { requests, rssBytes, dataBytes, connections, disk, startedAtMs } = nodeStats.value.get(id) ?? {};
  const used = disk?.totalBytes === undefined ? undefined : 1 - (disk.freeBytes ?? 0) / disk.totalBytes;
  const isRunning = node.phase === 'serving';
  return (
    <tr>
      <th scope="row">
        {id}
        {zone !== undefined && zone !== '' && zone !== 'default' && <small>{zone}</small>}
      </th>
      <td>
        <span class={`state ${isHealthy(state) ? 'good' : node.up ? 'waiting' : 'bad'}`}>{state}</span>
      </td>
      <td data-name="Roles">{roles.join(', ')}</td>
      <td data-name="Leads" class="number">
        {leads.length}
      </td>
      <td data-name="Requests/s" class="number">
        {isRunning ? formatCount(requests) : '–'}
      </td>
      <td data-name="Clients" class="number">
        {isRunning ? formatCount(connections) : '–'}
      </td>
      <td data-name="Data" class="number">
        {isRunning ? formatBytes(dataBytes) : '–'}
      </td>
      <td data-name="Memory" class="number">
        {isRunning ? formatBytes(rssBytes) : '–'}
      </td>
      <td data-name="Disk used" class="number">
        {isRunning && used !== undefined ? `${Math.round(100 * used)} %` : '–'}
      </td>
      <td data-name="Up for" class="number">
        {isRunning && startedAtMs !== undefined ? formatAge(Date.now() - startedAtMs) : '–'}
      </td>
      <td data-name="Addresses" class="muted">
        {http.endsWith(':0') ? (
          'no ports'
        ) : (
          <>
            {resp}
            <br />
            <a href={`${location.protocol}//${http}/`} rel="noreferrer">
              {http}
            </a>
          </>
        )}
      </td>
    </tr>
  );
}

export function NodesView() {
  const search = useSignal('');
  const { value } = overview;
  if (value === undefined) return null;
  const rows = value.nodes.map((node) => ({ node, state: getNodeState(node, value) }));
  const terms = search.value.toLowerCase().split(/\s+/);
  const found = rows
    .filter((row) => matches(row, terms))
    .toSorted((left, right) => Number(isHealthy(left.state)) - Number(isHealthy(right.state)));
  return (
    <section class="card">
      <div class="head">
        <h2>Nodes</h2>
        {rows.length > MANY_NODES && (
          <input
            type="search"
            aria-label="Search nodes"
            placeholder="Name, state, role or address"
            value={search.value}
            onInput={({ currentTarget }) => {
              search.value = currentTarget.value;
            }}
          />
        )}
        <span class="muted">
          {found.length === rows.length ? rows.length : `${found.length} of ${rows.length}`}
        </span>
      </div>
      <table class="wide">
        <thead>
          <tr>
            {['Node', 'State', 'Roles'].map((name) => (
              <th key={name} scope="col">
                {name}
              </th>
            ))}
            {['Leads', 'Requests/s', 'Clients', 'Data', 'Memory', 'Disk used', 'Up for'].map((name) => (
              <th key={name} scope="col" class="number">
                {name}
              </th>
            ))}
            <th scope="col">Addresses</th>
          </tr>
        </thead>
        <tbody>
          {found.map((row) => (
            <NodeRow key={row.node.id} {...row} />
          ))}
        </tbody>
      </table>
      {found.length === 0 && <p class="empty">No node matches.</p>}
    </section>
  );
}
