/** A node: everything in one process of a cluster except the servers for clients, which use its `data`, `admin` and `status`. */

import type { NodeConfiguration } from '../config/types.js';
import type { NodeId } from '../protocol/log-core.js';
import type { TopologyName } from '../topology/names.js';
import { requestRemoval } from './leave.js';
import { type NodeDependencies, NodeLifecycle } from './lifecycle.js';
import { createAdminApi } from './node-admin.js';
import { DataService } from './node-data.js';
import { StatusService } from './node-status.js';
import type { NodeResources } from './parts.js';
import { ClientTraffic } from './statistics/client-traffic.js';
import type { AdminApi, DataApi, NodeServer, StatusApi, StopOptions } from './types.js';

export class Node implements NodeServer {
  readonly id: NodeId;
  readonly version: string;
  readonly topology: TopologyName;
  readonly data: DataApi;
  readonly admin: AdminApi;
  readonly status: StatusApi;
  readonly #lifecycle: NodeLifecycle;

  constructor(configuration: NodeConfiguration, dependencies: NodeDependencies, resources: NodeResources) {
    const traffic = dependencies.traffic ?? new ClientTraffic();
    this.id = configuration.node.id;
    this.version = resources.level.release.version;
    this.topology = configuration.cluster.topology;
    this.#lifecycle = new NodeLifecycle(configuration, dependencies, resources);
    this.data = new DataService(this.#lifecycle, resources.self, traffic);
    this.admin = createAdminApi(this.#lifecycle, dependencies, this.topology);
    this.status = new StatusService(this.#lifecycle, configuration, resources, traffic);
  }

  /** See `NodeLifecycle.open`. */
  open(): Promise<void> {
    return this.#lifecycle.open();
  }

  /** See `ConfiguredEntries.whenAttempted`. */
  whenConfigured(): Promise<void> {
    return this.#lifecycle.entries.whenAttempted();
  }

  /** See `requestRemoval`. */
  leave(signal: AbortSignal): Promise<void> {
    return requestRemoval(this.#lifecycle, signal);
  }

  /** See `NodeLifecycle.fail`. */
  fail(cause: Error): void {
    this.#lifecycle.fail(cause);
  }

  stop(options?: StopOptions): Promise<void> {
    return this.#lifecycle.stop(options);
  }
}
