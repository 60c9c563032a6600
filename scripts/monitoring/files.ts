/** The files that follow from the lists of metrics, alerts and panels, each as it must stand. `scripts/monitoring-files.ts` writes them, and a test compares. */
import { stringify } from 'yaml';
import { METRICS } from '../../src/api/http/metrics/index.js';
import { ALERTS, type Alert } from './alerts.js';
import { type Panel, type Query, ROWS, type Row } from './panels.js';
import { metricsOf } from './queries.js';

const ORIGIN = 'Made by scripts/monitoring-files.ts';

/** Of Grafana's grid, which has 24 columns. */
const PANEL_SIZE = { w: 8, h: 7 };
const PANELS_IN_LINE = 3;
// biome-ignore lint/suspicious/noTemplateCurlyInString: Grafana replaces it by the data source that is chosen
const DATA_SOURCE = { type: 'prometheus', uid: '${source}' };

function ruleOf({ name, severity, query, for: duration, summary }: Alert): object {
  metricsOf(query);
  return {
    alert: name,
    expr: query,
    for: duration,
    labels: { severity },
    annotations: annotationsOf(name, summary),
  };
}

export function annotationsOf(name: string, summary: string): Readonly<Record<string, string>> {
  return { summary, runbook: `docs/operate/monitoring.md#${name.toLowerCase()}` };
}

function alertRules(): string {
  const rules = { groups: [{ name: 'quoin', rules: ALERTS.map(ruleOf) }] };
  return `# Alerts for Prometheus. ${ORIGIN}\n${stringify(rules, { lineWidth: 0 })}`;
}

function descriptionOf({ description, queries }: Panel): string {
  if (description !== undefined) return description;
  const helps = queries.flatMap(({ query }) => metricsOf(query)).map(({ help }) => help);
  return [...new Set(helps)].join('. ');
}

function targetOf({ query, legend }: Query, index: number): object {
  metricsOf(query);
  return {
    datasource: DATA_SOURCE,
    refId: String.fromCharCode('A'.charCodeAt(0) + index),
    expr: query,
    legendFormat: legend,
  };
}

function panelOf(panel: Panel, id: number, x: number, y: number): object {
  const { title, unit, queries } = panel;
  return {
    id,
    type: 'timeseries',
    title,
    description: descriptionOf(panel),
    datasource: DATA_SOURCE,
    gridPos: { ...PANEL_SIZE, x, y },
    fieldConfig: {
      defaults: { unit, min: 0, custom: { fillOpacity: 8, showPoints: 'never' } },
      overrides: [],
    },
    options: {
      legend: { displayMode: 'list', placement: 'bottom', showLegend: true },
      tooltip: { mode: 'multi', sort: 'desc' },
    },
    targets: queries.map(targetOf),
  };
}

/** A heading and the panels below it, from this line of the grid on. */
function rowOf({ title, panels }: Row, firstId: number, y: number): readonly object[] {
  const heading = {
    id: firstId,
    type: 'row',
    title,
    collapsed: false,
    gridPos: { w: 24, h: 1, x: 0, y },
    panels: [],
  };
  const below = panels.map((panel, index) => {
    const line = Math.floor(index / PANELS_IN_LINE);
    const x = (index % PANELS_IN_LINE) * PANEL_SIZE.w;
    return panelOf(panel, firstId + 1 + index, x, y + 1 + line * PANEL_SIZE.h);
  });
  return [heading, ...below];
}

function dashboard(): string {
  const panels: object[] = [];
  let y = 0;
  for (const row of ROWS) {
    panels.push(...rowOf(row, panels.length + 1, y));
    y += 1 + Math.ceil(row.panels.length / PANELS_IN_LINE) * PANEL_SIZE.h;
  }
  const model = {
    title: 'Quoin',
    uid: 'quoin',
    description: ORIGIN,
    tags: ['quoin'],
    schemaVersion: 39,
    editable: true,
    graphTooltip: 1,
    refresh: '30s',
    time: { from: 'now-1h', to: 'now' },
    templating: {
      list: [
        { name: 'source', label: 'Data source', type: 'datasource', query: 'prometheus' },
        {
          name: 'node',
          label: 'Nodes',
          type: 'query',
          datasource: DATA_SOURCE,
          query: { query: 'label_values(quoin_ready, node)', refId: 'nodes' },
          definition: 'label_values(quoin_ready, node)',
          refresh: 2,
          sort: 3,
          multi: true,
          includeAll: true,
          allValue: '.*',
          current: { text: ['All'], value: ['$__all'] },
        },
      ],
    },
    annotations: { list: [] },
    panels,
  };
  return `${JSON.stringify(model, null, 2)}\n`;
}

function metricsPage(): string {
  const rows = METRICS.map(({ name, type, labels = [], help }) => {
    const names = labels.map((label) => `\`${label}\``).join(', ');
    return `| \`${name}\` | ${type} | ${names} | ${help} |`;
  });
  return `# Metrics

Each node serves these metrics for Prometheus at \`GET /metrics\` on its HTTP port.
[Monitoring](../operate/monitoring.md) describes the alerts and the Grafana dashboard that use them.
This page is generated from \`src/api/http/metrics\` by \`npm run docs:monitoring\`.

- Every metric has the label \`node\`.
- A node that waits for admission knows no users yet. It serves only \`quoin_ready\`, and needs no login for that.
- The label \`server\` is \`resp\` (Redis clients), \`http\`, \`grpc\` or \`embedded\` (calls of the program that runs the node). The label \`log\` names a replication other than \`raft\`.
- A node also has the metrics of every Node.js process, such as \`process_cpu_seconds_total\`,
  \`process_resident_memory_bytes\` and \`nodejs_eventloop_lag_seconds\`.
- Resident memory includes recently used pages of LMDB's files, which the kernel reclaims when memory is short.
  \`RssAnon\` in \`/proc/PID/status\` is the node's own memory.

| metric | type | labels | meaning |
|---|---|---|---|
${rows.join('\n')}
`;
}

/** By their paths in the checkout. */
export function monitoringFiles(): Readonly<Record<string, string>> {
  return {
    'deploy/prometheus/alerts.yaml': alertRules(),
    'deploy/grafana/quoin.json': dashboard(),
    'docs/reference/metrics.md': metricsPage(),
  };
}
