/**
 * The cluster-wide view for the dashboard and `quoin top`. They query one node, which queries all others
 * (`src/node/statistics/reports.ts`) and aggregates their reports. Concurrent requests share one round of queries.
 */

import { asList, asObject, type JsonObject } from '../../base/encoding/json-values.js';
import { KEPT_STEPS, STEP_MS } from '../../node/statistics/rate-history.js';
import type { LeaderTransfer } from '../../protocol/leader-transfer.js';
import type { NodeId } from '../../protocol/log-core.js';
import type { Account } from '../auth/access-control.js';
import { quoteBytes } from '../quoted-bytes.js';
import { maySeeArguments, REDACTED_ARGUMENT, type SlowRequestScope } from '../resp/info/slowlog.js';
import type { SlowCommand, SlowCommands } from '../status/key-details.js';
import { buildClusterStatus } from '../status/summary.js';
import type { HotKey, HotKeys } from '../status/top-keys.js';
import { parseLeaderTransfer } from '../status/transfers.js';
import { computeVerdict } from '../status/verdict.js';
import { listNodeWarnings } from '../status/warnings.js';
import { listLocalHotKeys, maySeeHotKey, sumHotKeys } from './hot-keys.js';
import { parseRateStep, RateSum } from './rates.js';
import type { HttpGateway } from './route.js';
import { clusterJson } from './routes/cluster.js';

/** How long a result is reused for further requests. */
const SHARED_MS = 900;
/** The delay after the end of a step by which the other nodes have also completed it. */
const SETTLED_MS = 100;

/** The maximum number of slow commands in a node's report and in the merged list. */
const MAX_SLOW_COMMANDS = 128;

/** A request for a report. A node of an older release responds to an unknown subject with an empty object. */
type ReportRequest =
  | { readonly about: 'status' | 'bucketBytes' | 'slowLog' }
  | { readonly about: 'transfer'; readonly transfer: LeaderTransfer }
  | { readonly about: 'hotKeys'; readonly user: string }
  | { readonly about: 'rates'; readonly from: number };

interface SharedResult {
  readonly requestedAtMs: number;
  readonly result: Promise<JsonObject>;
}

/** Returns this node's status report: its response to `GET /v1/cluster`, without the data that is in the cluster map. */
function buildLocalStatus(gateway: HttpGateway): JsonObject {
  const { nodes, groups, ...own } = clusterJson(gateway, false);
  const peers = asList(nodes)
    .map(asObject)
    .filter(({ problem }) => problem !== undefined);
  const replicas = asList(groups)
    .map(asObject)
    .filter(({ local, logs }) => local !== null || asList(logs).length > 0);
  return {
    ...own,
    // Left out of the JSON: they are in the map.
    ...{ buckets: undefined, moves: undefined, ring: undefined },
    nodes: peers.map(({ id, problem }) => ({ id, problem })),
    groups: replicas.map(({ id, leader, local, lag, logs }) => ({ id, leader, local, lag, logs })),
    backups: gateway.node.admin.backups.running,
  };
}

/** Completes the groups in a node's report with their data from the cluster map. */
function viewFrom(part: JsonObject, map: JsonObject): JsonObject {
  const known = new Map(
    asList(map.groups)
      .map(asObject)
      .map((group) => [group.id, group]),
  );
  const groups = asList(part.groups).map(asObject);
  return { ...part, groups: groups.map((group) => ({ ...known.get(group.id), ...group })) };
}

function buildRatesReport({ node }: HttpGateway, from: number): JsonObject {
  const { startedAtMs, memoryBytes, dataBytes } = node.status.counters();
  const { resp, http, grpc } = node.status.traffic;
  return {
    steps: node.status.rates.from(from),
    buckets: [...node.status.rates.latestBuckets].map(([id, { reads, writes }]) => ({ id, reads, writes })),
    figures: {
      version: node.version,
      startedAtMs,
      memoryBytes,
      rssBytes: process.memoryUsage.rss(),
      dataBytes,
      disk: node.status.disk(),
      connections: resp.openConnections + http.openConnections + grpc.openConnections,
    },
  };
}

function formatArgument(arg: Buffer): string {
  const quoted = quoteBytes(arg);
  return /^"[^\s\\']+"$/.test(quoted) ? quoted.slice(1, -1) : quoted;
}

type ReportedSlowCommand = SlowCommand & { readonly scope?: SlowRequestScope };

function listSlowCommands({ node, resp }: HttpGateway): ReportedSlowCommand[] {
  return (resp?.slowLog.latest(MAX_SLOW_COMMANDS) ?? []).map((entry) => ({
    node: node.id,
    id: entry.id,
    scope: entry.scope,
    atMs: entry.wallMs,
    durationMs: entry.durationMicros / 1000,
    command: entry.argv.map(formatArgument).join(' '),
    client: entry.address,
    clientName: entry.clientName.slice(0, 128),
  }));
}

/** Builds this node's report for a node that is assembling the overview. */
function buildReport(gateway: HttpGateway, request: JsonObject): JsonObject {
  if (request.about === 'status') return buildLocalStatus(gateway);
  if (request.about === 'bucketBytes')
    return { bucketBytes: Object.fromEntries(gateway.node.status.engines.bucketBytes()) };
  if (request.about === 'slowLog') return { slowLog: listSlowCommands(gateway) };
  if (request.about === 'hotKeys') return { hotKeys: listLocalHotKeys(gateway, String(request.user)) };
  return request.about === 'rates' ? buildRatesReport(gateway, Number(request.from)) : {};
}

/** Tells the other members of the group, which can still show the transfer when this node has stopped. */
function announceTransfer({ node }: HttpGateway, transfer: LeaderTransfer): void {
  const members = node.status.map()?.groups.find(({ id }) => id === transfer.group)?.members ?? [];
  const request: ReportRequest = { about: 'transfer', transfer };
  // If too many reports are awaited already, only this node shows the transfer.
  node.status.reports
    .queryAll(JSON.stringify(request), [...new Set([transfer.to, ...members])])
    .catch(() => {});
}

export class ClusterOverview {
  readonly #gateway: HttpGateway;
  readonly #shared = new Map<string, SharedResult>();

  constructor(gateway: HttpGateway) {
    this.#gateway = gateway;
    const { reports, transfers } = gateway.node.status;
    transfers.onTransfer = (transfer) => announceTransfer(gateway, transfer);
    reports.write = (about) => {
      const request = asObject(JSON.parse(about) as unknown);
      const transfer = parseLeaderTransfer(request.transfer);
      if (transfer !== undefined) transfers.add(transfer);
      return JSON.stringify(buildReport(gateway, request));
    };
  }

  /** Returns what `quoin cluster status --json` prints, plus extra fields for display. */
  status(): Promise<JsonObject> {
    return this.#share('status', () => this.#gatherStatus());
  }

  /** Returns the client request rates of all nodes since `afterMs`, for at most the last hour. */
  rates(afterMs: number): Promise<JsonObject> {
    const nowMs = this.#gateway.node.status.clusterTimeMs();
    const end = Math.floor((nowMs - SETTLED_MS) / STEP_MS);
    const from = Math.max(end - KEPT_STEPS + 1, Math.floor(afterMs / STEP_MS));
    return this.#share(`rates ${from}`, () => this.#gatherRates(from, end));
  }

  /** Returns the bytes of keys and values by bucket id, summed over the nodes that report them. */
  bucketBytes(): Promise<JsonObject> {
    return this.#share('bucketBytes', async () => {
      const sums: Record<string, number> = {};
      for (const { bucketBytes } of (await this.#fetchReports({ about: 'bucketBytes' })).values())
        for (const [id, bytes] of Object.entries(asObject(bucketBytes)))
          sums[id] = (sums[id] ?? 0) + Number(bytes);
      return sums;
    });
  }

  /** Returns the slow logs of all nodes, without the arguments that the user may not see. */
  async slowLog(account: Account): Promise<JsonObject> {
    const merged = await this.#mergeSlowLogs();
    const commands = (asList(merged.commands) as ReportedSlowCommand[]).map(({ scope, ...entry }) =>
      maySeeArguments(account, scope)
        ? entry
        : { ...entry, command: `${entry.command.split(' ')[0]} ${REDACTED_ARGUMENT}` },
    );
    return { ...merged, commands };
  }

  #mergeSlowLogs(): Promise<JsonObject> {
    return this.#share('slowLog', async () => {
      const { resp } = this.#gateway;
      const reports = await this.#fetchReports({ about: 'slowLog' });
      const commands = [...reports.values()].flatMap(({ slowLog }) => asList(slowLog) as SlowCommand[]);
      return {
        commands: commands.sort((left, right) => right.atMs - left.atMs).slice(0, MAX_SLOW_COMMANDS),
        thresholdMs: (resp?.slowLog.thresholdMicros ?? -1000) / 1000,
        missingNodes: this.#listMissingNodes(reports, 'slowLog'),
      } satisfies SlowCommands;
    });
  }

  /** Returns the busiest keys that the user may see. Its rights are checked again, because a report can predate their change. */
  async hotKeys(account: Account): Promise<HotKeys> {
    const { keys, missingNodes } = (await this.#share(`hotKeys ${account.name}`, async () => {
      const reports = await this.#fetchReports({ about: 'hotKeys', user: account.name });
      return {
        keys: sumHotKeys([...reports.values()].flatMap(({ hotKeys }) => asList(hotKeys) as HotKey[])),
        missingNodes: this.#listMissingNodes(reports, 'hotKeys'),
      };
    })) as JsonObject & HotKeys;
    this.#gateway.access.follow();
    return { keys: keys.filter((key) => maySeeHotKey(account, key)), missingNodes };
  }

  #listMissingNodes(reports: ReadonlyMap<NodeId, JsonObject>, field: string): NodeId[] {
    const nodes = this.#gateway.node.status.map()?.nodes ?? [];
    return nodes.map(({ id }) => id).filter((id) => reports.get(id)?.[field] === undefined);
  }

  #share(name: string, gather: () => Promise<JsonObject>): Promise<JsonObject> {
    const nowMs = performance.now();
    for (const [other, { requestedAtMs }] of this.#shared)
      if (nowMs - requestedAtMs > SHARED_MS) this.#shared.delete(other);
    const known = this.#shared.get(name);
    if (known !== undefined) return known.result;
    const result = gather();
    this.#shared.set(name, { requestedAtMs: nowMs, result });
    return result;
  }

  /** Returns the reports of all nodes that respond, this node's first. */
  async #fetchReports(request: ReportRequest): Promise<ReadonlyMap<NodeId, JsonObject>> {
    const { node } = this.#gateway;
    const responses = await node.status.reports.queryAll(JSON.stringify(request));
    return new Map([
      [node.id, buildReport(this.#gateway, request)],
      ...[...responses].map(([id, text]) => [id, asObject(JSON.parse(text) as unknown)] as const),
    ]);
  }

  async #gatherStatus(): Promise<JsonObject> {
    const reports = await this.#fetchReports({ about: 'status' });
    const map = clusterJson(this.#gateway, false);
    const views = asList(map.nodes)
      .map(asObject)
      .map((node) => (node.self === true ? map : viewFrom(reports.get(String(node.id)) ?? {}, map)));
    const status = buildClusterStatus(map, views);
    return {
      ...status,
      self: map.self,
      topology: map.topology,
      version: map.version,
      verdict: computeVerdict(status),
      remarks: listNodeWarnings(status),
      backups: [...reports].flatMap(([node, { backups }]) =>
        asList(backups).map((backup) => ({ node, ...asObject(backup) })),
      ),
    };
  }

  async #gatherRates(from: number, end: number): Promise<JsonObject> {
    const reports = await this.#fetchReports({ about: 'rates', from });
    const { node } = this.#gateway;
    const sum = new RateSum(from, end);
    const buckets = new Map<number, { reads: number; writes: number }>();
    const nodes = [...reports].map(([id, report]) => {
      let requests = 0;
      for (const step of asList(report.steps).map(parseRateStep)) sum.add(step);
      for (const bucket of asList(report.buckets).map(asObject)) {
        const [reads, writes] = [Number(bucket.reads), Number(bucket.writes)];
        const known = buckets.get(Number(bucket.id)) ?? { reads: 0, writes: 0 };
        buckets.set(Number(bucket.id), { reads: known.reads + reads, writes: known.writes + writes });
        requests += reads + writes;
      }
      return { id, requests, ...asObject(report.figures) };
    });
    return {
      ...sum.series,
      nodes,
      buckets: [...buckets].flatMap(([id, rates]) => {
        const name = node.data.bucketById(id)?.name;
        return name === undefined ? [] : [{ name, ...rates }];
      }),
    };
  }
}

const overviews = new WeakMap<HttpGateway, ClusterOverview>();

/** Returns the overview of this server, creating it on first use. */
export function getOverview(gateway: HttpGateway): ClusterOverview {
  let overview = overviews.get(gateway);
  if (overview === undefined) {
    overview = new ClusterOverview(gateway);
    overviews.set(gateway, overview);
  }
  return overview;
}
