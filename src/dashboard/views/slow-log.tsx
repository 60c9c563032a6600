/** The slow logs of all nodes in one table. */
import { useSignal } from '@preact/signals';
import { formatMs } from '../../api/status/figures.js';
import type { SlowCommand, SlowCommands } from '../../api/status/key-details.js';
import { shorten, visibleValue } from '../bytes.js';
import { Alert, Checkbox } from '../parts/controls.js';
import { WithCommands } from '../parts/notice.js';
import { usePolling } from '../polling.js';

const POLL_MS = 3000;

function Row({ node, atMs, durationMs, command, client, clientName }: SlowCommand) {
  const time = new Date(atMs);
  return (
    <tr>
      <td class="muted" title={time.toLocaleString()}>
        {time.toDateString() === new Date().toDateString()
          ? time.toLocaleTimeString()
          : time.toLocaleString()}
      </td>
      <td class="number">{formatMs(durationMs)}</td>
      <td>
        <span class="value" title={shorten(command, 2000)}>
          {shorten(command)}
        </span>
      </td>
      <td>{node}</td>
      <td class="muted">
        {client} {visibleValue(shorten(clientName, 30))}
      </td>
    </tr>
  );
}

export function SlowLogView() {
  const { value, failure } = usePolling<SlowCommands>('/v1/cluster/slowlog', POLL_MS);
  const isByDuration = useSignal(false);
  if (failure?.status === 403)
    return (
      <p class="card empty">
        <WithCommands text="Your user may not see the slow log: that needs `+slowlog|get`." />
      </p>
    );
  if (value === undefined) return <Alert message={failure?.message ?? ''} />;
  const { commands, thresholdMs, missingNodes } = value;
  const rows = isByDuration.value
    ? commands.toSorted((left, right) => right.durationMs - left.durationMs)
    : commands;
  return (
    <section class="card stack">
      <div class="head options">
        <h2>Slow log</h2>
        <p class="muted facts">
          {thresholdMs < 0
            ? 'It is turned off on this node.'
            : `Redis commands for which a client waited ${formatMs(thresholdMs)} or longer, on all nodes.`}
        </p>
        <Checkbox label="Slowest first" isChecked={isByDuration} />
      </div>
      {missingNodes.length > 0 && (
        <p class="waiting facts">
          Not included (down, or running an older release): {missingNodes.join(', ')}.
        </p>
      )}
      {rows.length === 0 ? (
        <p class="empty">No command has been slow.</p>
      ) : (
        <div class="slow">
          <table>
            <thead>
              <tr>
                {['Time', 'Duration', 'Command', 'Node', 'Client'].map((name) => (
                  <th key={name} scope="col" class={name === 'Duration' ? 'number' : ''}>
                    {name}
                  </th>
                ))}
              </tr>
            </thead>
            <tbody>
              {rows.map((row) => (
                <Row key={`${row.node} ${row.id}`} {...row} />
              ))}
            </tbody>
          </table>
        </div>
      )}
    </section>
  );
}
