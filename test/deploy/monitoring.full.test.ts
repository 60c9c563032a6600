/** The files for Prometheus and Grafana follow from their lists, and `promtool` accepts each query in them and sees each alert fire. */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { parse, parseAllDocuments, stringify } from 'yaml';
import { ROOT } from '../../bench/support/checkout.js';
import { ALERTS } from '../../scripts/monitoring/alerts.js';
import { annotationsOf, monitoringFiles } from '../../scripts/monitoring/files.js';
import { ROWS } from '../../scripts/monitoring/panels.js';
import { metricsOf } from '../../scripts/monitoring/queries.js';
import { requireTools } from '../support/tools.js';

requireTools('promtool');

const RULES = join(ROOT, 'deploy/prometheus/alerts.yaml');

let directory: string;

beforeAll(() => {
  directory = mkdtempSync(join(tmpdir(), 'quoin-alerts-'));
});
afterAll(() => rmSync(directory, { recursive: true, force: true }));

/** Throws with what `promtool` prints unless it accepts the file. */
function promtool(...args: readonly string[]): void {
  execFileSync('promtool', args, { stdio: 'pipe' });
}

function inFile(name: string, content: object): string {
  const path = join(directory, name);
  writeFileSync(path, stringify(content));
  return path;
}

test.each(Object.entries(monitoringFiles()))('%s is what its generator writes', (path, content) => {
  expect(readFileSync(join(ROOT, path), 'utf8')).toBe(content);
});

describe('alerts', () => {
  test('have a section that says what to do', () => {
    const page = readFileSync(join(ROOT, 'docs/operate/monitoring.md'), 'utf8');
    const sections = [...page.matchAll(/^### (Quoin\w+)$/gm)].map(([, name]) => name);
    expect(sections).toEqual(ALERTS.map(({ name }) => name));
  });

  test('are valid rules, also for the example of a configuration that names them', () => {
    promtool('check', 'rules', RULES);
    promtool('check', 'config', join(ROOT, 'deploy/prometheus/prometheus.yaml'));
  });

  test('fire when they should', () => {
    const tests = ALERTS.map(({ name, severity, summary, example: { series, labels } }) => ({
      interval: '1m',
      input_series: Object.entries(series).map(([one, values]) => ({ series: one, values })),
      alert_rule_test: [
        {
          eval_time: '2h',
          alertname: name,
          exp_alerts: [
            {
              exp_labels: { ...labels, severity },
              exp_annotations: annotationsOf(
                name,
                summary.replace(/\{\{ \$labels\.(\w+) \}\}/g, (_, label: string) =>
                  Reflect.get(labels, label),
                ),
              ),
            },
          ],
        },
      ],
    }));
    promtool(
      'test',
      'rules',
      inFile('fire.yaml', { rule_files: [RULES], evaluation_interval: '10m', tests }),
    );
  });

  test.each<[string, Record<string, number>, string[]]>([
    [
      'all nodes are cut off from each other',
      { 'up{n1}': 1, 'up{n2}': 1, 'quoin_ready{n1}': 0, 'quoin_ready{n2}': 0 },
      ['QuoinNoNodeReady'],
    ],
    ['all pods are pending', {}, ['QuoinNoNodeReady']],
    [
      'one node is cut off, with an old state of a queue',
      {
        'quoin_ready{n1}': 1,
        'quoin_ready{n2}': 0,
        'quoin_queue_jobs{n1,queue="q",state="dead"}': 0,
        'quoin_queue_jobs{n2,queue="q",state="dead"}': 1,
        'quoin_queue_oldest_ready_seconds{n2,queue="q"}': 9000,
        'quoin_queue_oldest_refused_seconds{n2,queue="q"}': 9000,
      },
      [],
    ],
  ])('tell the truth within ten minutes if %s', (_, values, firing) => {
    const series = Object.entries(values).map(([one, value]) => ({
      series: one.replace(/\{(n\d)/, '{job="quoin",instance="$1",node="$1"'),
      values: `${value}x10`,
    }));
    const expected = {
      expr: 'count by (alertname) (ALERTS{alertstate="firing"})',
      eval_time: '10m',
      exp_samples: firing.map((name) => ({ labels: `{alertname="${name}"}`, value: 1 })),
    };
    const tests = [{ interval: '1m', input_series: series, promql_expr_test: [expected] }];
    promtool(
      'test',
      'rules',
      inFile('outage.yaml', { rule_files: [RULES], evaluation_interval: '1m', tests }),
    );
  });

  test('match the job that scrapes the pods of the Kubernetes manifest', () => {
    const path = join(ROOT, 'deploy/prometheus/kubernetes.yaml');
    promtool('check', 'config', path);
    const manifest = parseAllDocuments(readFileSync(join(ROOT, 'deploy/kubernetes/quoin.yaml'), 'utf8'));
    const service = manifest.find((document) => document.getIn(['spec', 'clusterIP']) === 'None')!;
    const pods = manifest.find((document) => document.get('kind') === 'StatefulSet')!;
    expect(pods.getIn(['spec', 'template', 'metadata', 'annotations'])).toBeUndefined();
    expect(service.toJS()).toMatchObject({
      metadata: { name: 'quoin' },
      spec: {
        publishNotReadyAddresses: true,
        ports: expect.arrayContaining([{ name: 'http', port: 8001 }]) as unknown,
      },
    });
    expect(parse(readFileSync(path, 'utf8'))).toMatchObject({
      scrape_configs: [
        {
          job_name: 'quoin',
          basic_auth: { username: 'prometheus' },
          dns_sd_configs: [{ names: ['_http._tcp.quoin.default.svc.cluster.local'] }],
        },
      ],
    });
  });

  test('are silent while all is well', () => {
    const well = [
      ['up{job="quoin",instance="a:8001"}', '1x120'],
      ['quoin_ready{job="quoin",node="n1"}', '1x120'],
      ['quoin_lost_records{node="n1"}', '0x120'],
      ['quoin_disk_full{node="n1"}', '0x120'],
      ['quoin_disk_free_bytes{node="n1"}', '400000000000-1000000x120'],
      ['quoin_log_copies{node="n1"}', '2x120'],
      ['quoin_client_errors_total{node="n1",server="resp",code="WRONG_TYPE",cause="request"}', '0+600x120'],
      ['quoin_client_request_duration_seconds_count{node="n1",server="resp",kind="read"}', '0+600x120'],
      ['quoin_log_sync_seconds_total{node="n1"}', '0+1x120'],
      ['quoin_log_syncs_total{node="n1"}', '0+600x120'],
      ['quoin_certificate_expiry_time_seconds{node="n1"}', '20000000x120'],
    ];
    const silent = {
      interval: '1m',
      input_series: well.map(([series, values]) => ({ series, values })),
      alert_rule_test: ALERTS.map(({ name }) => ({ eval_time: '2h', alertname: name, exp_alerts: [] })),
    };
    promtool(
      'test',
      'rules',
      inFile('silent.yaml', { rule_files: [RULES], evaluation_interval: '10m', tests: [silent] }),
    );
  });
});

describe('the dashboard', () => {
  test('has queries that promtool accepts', () => {
    const queries = ROWS.flatMap(({ panels }) => panels).flatMap((panel) => panel.queries);
    const rules = queries.map(({ query }, index) => ({
      record: `panel_${index}`,
      // Grafana substitutes these variables.
      expr: query.replaceAll('$__rate_interval', '5m').replaceAll('$node', '.*'),
    }));
    promtool('check', 'rules', inFile('panels.yaml', { groups: [{ name: 'panels', rules }] }));
  });

  test('refuses a metric that no node has', () => {
    expect(() => metricsOf('rate(quoin_unheard_of_total[5m])')).toThrow('no metric quoin_unheard_of_total');
  });
});
