/**
 * Configurations: the members of a group (Raft section 6; thesis 4.3).
 *
 * Invariants of `ConfigurationHistory`:
 * - a configuration applies from its append on, committed or not, and is undone when the log is truncated before it;
 * - the first one kept is the one that applies at the applied index, so `at` works for every index that a checkpoint can have.
 */
import { invariant } from '../../base/errors.js';
import { decodeConfiguration, isConfigurationPayload } from '../configuration-codec.js';
import type { Configuration, ConfigurationAt, LogEntry, NodeId } from '../log-core.js';
import type { RaftLogView } from './log-view.js';

/** Returns whether a change is in progress, so that majorities of both the old and the new voters are needed. */
export function isJoint(configuration: Configuration): boolean {
  return configuration.outgoing.length > 0;
}

/** All members that are replicated to, each once. */
export function listAllMembers({ voters, outgoing, learners }: Configuration): NodeId[] {
  return [...new Set([...voters, ...outgoing, ...learners])];
}

/** Bytes of log that are read in one step when a node starts. */
const SCAN_BYTES = 1024 * 1024;

export class ConfigurationHistory {
  /** The known configurations in index order. Never empty. */
  #known: ConfigurationAt[];

  constructor(start: ConfigurationAt) {
    this.#known = [start];
  }

  /** The active configuration, which is the latest in the log. */
  get latest(): Configuration {
    return this.#known[this.#known.length - 1]!.configuration;
  }

  /** The log index of the active configuration. */
  get latestIndex(): number {
    return this.#known[this.#known.length - 1]!.index;
  }

  /** The configuration as of `index`, which is not before the applied index. */
  at(index: number): Configuration {
    const known = this.#known;
    let at = known.length - 1;
    while (at > 0 && known[at]!.index > index) at--;
    return known[at]!.configuration;
  }

  /** Called when `entry` was appended. Returns whether it has a configuration, which applies from now on. */
  append(entry: LogEntry, appliedIndex: number): boolean {
    if (!isConfigurationPayload(entry.payload)) return false;
    invariant(entry.index > this.latestIndex, 'configurations are not appended in order');
    const configuration = decodeConfiguration(entry.payload);
    while (this.#known.length > 1 && this.#known[1]!.index <= appliedIndex) this.#known.shift();
    this.#known.push({ index: entry.index, configuration });
    return true;
  }

  /** Called when the log was truncated from `first` on. Returns whether another configuration applies now. */
  cutFrom(first: number): boolean {
    const known = this.#known;
    const before = known.length;
    while (known.length > 1 && known[known.length - 1]!.index >= first) known.pop();
    return known.length < before;
  }

  /** The state as of `start.index` was installed; later configurations that are still in the log remain. */
  restart(start: ConfigurationAt): void {
    this.#known = [start, ...this.#known.filter(({ index }) => index > start.index)];
  }

  /** Searches the log for configurations after the known one. */
  readFrom(log: RaftLogView): void {
    let next = this.latestIndex + 1;
    invariant(next >= log.firstIndex(), 'the log begins after the known configuration');
    while (next <= log.lastIndex) {
      const entries = log.entries(next, log.lastIndex + 1, SCAN_BYTES);
      for (const entry of entries) this.append(entry, 0);
      next += entries.length;
    }
  }
}
