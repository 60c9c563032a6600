/**
 * Runs scripted interactions between cores: `scripts/*.txt`.
 *
 * A script opens with prose, up to the first line that starts with `group`: the voters, then `learners` and their names, then
 * `outside` and nodes that are not members yet, then options as key=value (`reserve=3`: n3 leads only when no other can;
 * `primary=1`: the log is a primary's, whose followers pull). After it come blocks: a line `> command`, and the effects that it
 * must have, one for each line, up to an empty line. Effects come out in the order in which they are to be carried out. Lines
 * that start with `#` are remarks.
 *
 * Commands:
 *   elapse MS [NODE...]     time passes in steps of 10 ms; the nodes named (all, when none is) tick
 *   deliver [FROM TO]       delivers all messages in flight, and those they cause; or only those now in flight on one link
 *   drop [FROM TO]          loses messages in flight
 *   propose NODE TEXT, read NODE, transfer NODE TO, break NODE PEER
 *   change NODE VOTER... [learners LEARNER...]
 *   hold NODE, sync NODE    what NODE writes is not durable; now it is, and NODE goes on syncing at once
 *   hang NODE               the same as hold, and NODE knows that its disk hangs until `sync`
 *   crash NODE, restart NODE, compact NODE INDEX
 *   forget NODE INDEX       NODE, which is down, has lost its entries from INDEX on, and restarts as after a power loss
 *   tell NODE OTHER         OTHER says to NODE where its log ends
 *   drop-state NODE         NODE has dropped the state that its leader contradicts
 *   lack-state NODE         NODE keeps its log, but has no state
 *   snapshot FROM TO, snapshot-failed FROM TO    the snapshot that was wanted arrives, or fails
 *   status [NODE...], log NODE
 *
 * Nothing is left to chance: node k waits (1 + k/10) election time-outs, of 100 ms; heartbeats come every 20 ms.
 */

import {
  decodeConfiguration,
  EMPTY_CONFIGURATION,
  isConfigurationPayload,
} from '../../../src/protocol/configuration-codec.js';
import type { Configuration, ConfigurationAt, LogEntry, NodeId } from '../../../src/protocol/log-core.js';
import type { LogCoreOptions } from '../../../src/protocol/log-core-options.js';
import { PrimaryCore } from '../../../src/protocol/primary/core.js';
import { RaftCore } from '../../../src/protocol/raft/core.js';
import type { OutgoingRaftMessage, RaftMessage } from '../../../src/protocol/raft/types.js';
import { MemoryLog } from './memory-log.js';

const TICK_MS = 10;
const RECOVERY_TIMEOUT_MS = 1000;

interface ScriptNode {
  readonly id: NodeId;
  readonly log: MemoryLog;
  readonly random: () => number;
  core: RaftCore;
  up: boolean;
  holding: boolean;
  held: { finish: () => void; last: LogEntry | undefined; promises: readonly OutgoingRaftMessage[] }[];
  /** What a checkpoint would record now. */
  applied: ConfigurationAt;
  hasForgotten: boolean;
  nextReadId: number;
}

interface UnderWay {
  readonly from: NodeId;
  readonly to: NodeId;
  readonly message: RaftMessage;
}

/** Runs a script and returns it with its actual effects, for comparison with the expected ones. */
export function runScript(text: string): string {
  const lines = text.split('\n');
  const start = lines.findIndex((line) => line.startsWith('group '));
  if (start < 1) throw new Error('a script opens with prose and then says its group');
  const group = new ScriptedGroup(lines[start]!.split(/\s+/).slice(1));
  const out = lines.slice(0, start + 1);
  for (let at = start + 1; at < lines.length; at++) {
    const line = lines[at]!;
    if (line.startsWith('#') || line === '') {
      out.push(line);
      continue;
    }
    if (!line.startsWith('> ')) throw new Error(`line ${at + 1}: expected a command, found: ${line}`);
    out.push(line, ...group.run(line.slice(2)));
    while (at + 1 < lines.length && lines[at + 1] !== '') at++;
  }
  return `${out.join('\n').trimEnd()}\n`;
}

class ScriptedGroup {
  readonly #nodes = new Map<NodeId, ScriptNode>();
  readonly #voters: NodeId[] = [];
  readonly #learners: NodeId[] = [];
  readonly #outside: NodeId[] = [];
  readonly #options = new Map<string, number>();
  #wire: UnderWay[] = [];
  #output: string[] = [];
  #nowMs = 0;

  constructor(words: readonly string[]) {
    let list = this.#voters;
    for (const word of words) {
      const [key, value] = word.split('=');
      if (value !== undefined) this.#options.set(key!, Number(value));
      else if (word === 'learners') list = this.#learners;
      else if (word === 'outside') list = this.#outside;
      else list.push(word);
    }
    [...this.#voters, ...this.#learners, ...this.#outside].forEach((id, position) => {
      const log = new MemoryLog();
      const random = (): number => (position + 1) / 10;
      this.#nodes.set(id, {
        id,
        log,
        random,
        core: this.#makeCore(
          id,
          log,
          random,
          { index: 0, configuration: this.#firstConfiguration(id) },
          false,
        ),
        up: true,
        holding: false,
        held: [],
        applied: { index: 0, configuration: this.#firstConfiguration(id) },
        hasForgotten: false,
        nextReadId: 1,
      });
    });
  }

  #firstConfiguration(id: NodeId): Configuration {
    if (this.#outside.includes(id)) return EMPTY_CONFIGURATION;
    return { voters: this.#voters, outgoing: [], learners: this.#learners };
  }

  #makeCore(
    id: NodeId,
    log: MemoryLog,
    random: () => number,
    applied: ConfigurationAt,
    mayLackEntries: boolean,
  ): RaftCore {
    const options: LogCoreOptions = {
      id,
      configuration: applied,
      log,
      hardState: log.hardState,
      appliedIndex: applied.index,
      electionTimeoutMs: 100,
      heartbeatIntervalMs: 20,
      maxAppendBytes: this.#options.get('maxAppendBytes') ?? 1000,
      maxInflightAppends: this.#options.get('maxInflightAppends') ?? 4,
      maxInflightAppendBytes: this.#options.get('maxInflightAppendBytes') ?? 4000,
      maxUncommittedBytes: this.#options.get('maxUncommittedBytes') ?? 1000,
      leaseReads: this.#options.get('leaseReads') === 1,
      maxClockDrift: 0.1,
      mayForget: this.#options.get('mayForget') === 1,
      isReserve: (member) => member === `n${this.#options.get('reserve')}`,
      recoveryTimeoutMs: mayLackEntries ? RECOVERY_TIMEOUT_MS : undefined,
      random,
      nowMs: this.#nowMs,
    };
    return this.#options.get('primary') === 1 ? new PrimaryCore(options) : new RaftCore(options);
  }

  run(command: string): string[] {
    this.#output = [];
    const [name, ...rest] = command.split(' ');
    this.#carryOut(name!, rest);
    return this.#output;
  }

  #node(id: string | undefined): ScriptNode {
    const node = this.#nodes.get(id ?? '');
    if (node === undefined) throw new Error(`there is no node ${id}`);
    return node;
  }

  #carryOut(name: string, words: readonly string[]): void {
    const [first, second] = words;
    switch (name) {
      case 'elapse':
        this.#elapse(Number(first), words.slice(1));
        return;
      case 'deliver':
        if (first === undefined) this.#deliverAll();
        else this.#deliverLink(first, second!);
        return;
      case 'drop':
        this.#wire = first === undefined ? [] : this.#wire.filter((m) => m.from !== first || m.to !== second);
        return;
      case 'status':
        for (const id of words.length > 0 ? words : this.#nodes.keys()) this.#printStatus(this.#node(id));
        return;
      case 'snapshot':
        this.#snapshot(this.#node(first), this.#node(second));
        return;
      case 'snapshot-failed':
        this.#node(first).core.snapshotFinished(second!, undefined);
        this.#driver(this.#node(first));
        return;
      default:
        this.#carryOutAt(name, this.#node(first), words.slice(1).join(' '));
        return;
    }
  }

  #carryOutAt(name: string, node: ScriptNode, argument: string): void {
    switch (name) {
      case 'propose': {
        const outcome = node.core.propose(Buffer.from(argument), this.#nowMs);
        if (!outcome.accepted) this.#output.push(`${node.id} refuses: ${outcome.reason}`);
        break;
      }
      case 'read':
        node.core.requestRead(node.nextReadId++, this.#nowMs);
        break;
      case 'transfer':
        if (!node.core.transferLeadership(argument, this.#nowMs)) this.#output.push(`${node.id} refuses`);
        break;
      case 'change': {
        const [voters = '', learners = ''] = argument.split('learners');
        const change = { voters: wordsOf(voters), learners: wordsOf(learners) };
        const outcome = node.core.changeMembers(change, this.#nowMs);
        if (!outcome.accepted) this.#output.push(`${node.id} refuses: ${outcome.reason}`);
        break;
      }
      case 'break':
        node.core.peerConnectionLost(argument, this.#nowMs);
        break;
      case 'hold':
        node.holding = true;
        return;
      case 'hang':
        node.holding = true;
        node.core.setDiskHangs(true);
        return;
      case 'sync':
        node.core.setDiskHangs(false);
        this.#sync(node);
        return;
      case 'crash':
        node.up = false;
        node.log.crash();
        node.held = [];
        node.holding = false;
        return;
      case 'restart':
        node.up = true;
        node.core = this.#makeCore(node.id, node.log, node.random, node.applied, node.hasForgotten);
        break;
      case 'forget':
        node.log.lose(Number(argument));
        node.applied = { ...node.applied, index: Math.min(node.applied.index, node.log.lastIndex()) };
        node.hasForgotten = true;
        return;
      case 'tell': {
        const other = this.#node(argument);
        const index = other.log.lastIndex();
        const log = { index, term: other.log.term(index), mayLackEntries: other.core.mayLackEntries };
        node.core.heardOfLog(other.id, log, this.#nowMs);
        break;
      }
      case 'lack-state':
        node.core.setYieldsToOthers(true);
        return;
      case 'drop-state':
        if (node.core.isLogVoid) node.log.resetTo(0, 0);
        node.core.forgetState();
        node.applied = { ...node.applied, index: node.log.firstIndex() - 1 };
        break;
      case 'compact':
        node.log.compact(Number(argument));
        return;
      case 'log':
        this.#output.push(`${node.id} holds ${describeEntries(this.#allEntries(node))}`);
        return;
      default:
        throw new Error(`there is no command ${name}`);
    }
    this.#driver(node);
  }

  #allEntries(node: ScriptNode): LogEntry[] {
    const first = node.log.firstIndex();
    return first > node.log.lastIndex() ? [] : node.log.entries(first, node.log.lastIndex() + 1, 1e9);
  }

  #elapse(durationMs: number, ids: readonly string[]): void {
    for (let passedMs = 0; passedMs < durationMs; passedMs += TICK_MS) {
      this.#nowMs += TICK_MS;
      for (const node of this.#nodes.values()) {
        if (!node.up || (ids.length > 0 && !ids.includes(node.id))) continue;
        node.core.tick(this.#nowMs);
        this.#driver(node);
      }
    }
  }

  #deliverAll(): void {
    for (let count = 0; this.#wire.length > 0; count++) {
      if (count > 1000) throw new Error('the messages never end');
      this.#deliver(this.#wire.shift()!);
    }
  }

  #deliverLink(from: string, to: string): void {
    const due = this.#wire.filter((m) => m.from === from && m.to === to);
    this.#wire = this.#wire.filter((m) => m.from !== from || m.to !== to);
    for (const message of due) this.#deliver(message);
  }

  #deliver({ from, to, message }: UnderWay): void {
    const node = this.#node(to);
    if (!node.up) return;
    node.core.step(from, message, this.#nowMs);
    this.#driver(node);
  }

  #driver(node: ScriptNode): void {
    while (node.core.hasEffects()) {
      const effects = node.core.takeEffects();
      const { id } = node;
      if (effects.leadershipChanged) {
        const { role, term, leader } = node.core.status();
        this.#output.push(`${id} is ${role} in term ${term}, leader ${leader ?? 'unknown'}`);
      }
      if (effects.configurationChanged) {
        const outside = node.core.isMember ? '' : ', as no member';
        const configuration = describeConfiguration(node.core.status().configuration);
        this.#output.push(`${id} goes by ${configuration}${outside}`);
      }
      this.#send(node, effects.messages);
      if (effects.hardState !== undefined) {
        node.log.saveHardState(effects.hardState);
        const vote = effects.hardState.votedFor === '' ? 'no vote' : `vote ${effects.hardState.votedFor}`;
        this.#output.push(`${id} saves term ${effects.hardState.term}, ${vote}`);
      }
      if (effects.entries.length > 0) {
        node.log.append(effects.entries);
        this.#output.push(`${id} appends ${describeEntries(effects.entries)}`);
      }
      node.held.push({
        finish: node.log.beginSync(),
        last: effects.entries.at(-1),
        promises: effects.messagesAfterPersist,
      });
      for (const read of effects.readsReady)
        this.#output.push(
          `${id} read ${read.id} ${read.index === -1 ? 'refused' : `ready at ${read.index}`}`,
        );
      if (effects.committed.length > 0) {
        this.#output.push(`${id} commits ${describeEntries(effects.committed)}`);
        const { index } = effects.committed.at(-1)!;
        node.applied = { index, configuration: node.core.configurationAt(index) };
        node.core.applied(index);
      }
      for (const peer of effects.snapshotsNeeded) this.#output.push(`${id} wants a snapshot for ${peer}`);
      if (!node.holding) this.#finishSyncs(node);
    }
  }

  #sync(node: ScriptNode): void {
    node.holding = false;
    this.#finishSyncs(node);
    this.#driver(node);
  }

  #finishSyncs(node: ScriptNode): void {
    const held = node.held;
    node.held = [];
    for (const { finish, last, promises } of held) {
      finish();
      if (last !== undefined) node.core.persisted(last.index, last.term);
      this.#send(node, promises);
    }
  }

  #send(node: ScriptNode, messages: readonly OutgoingRaftMessage[]): void {
    for (const { to, message } of messages) {
      this.#wire.push({ from: node.id, to, message });
      this.#output.push(`${node.id} -> ${to} ${describe(message)}`);
    }
  }

  #snapshot(from: ScriptNode, to: ScriptNode): void {
    const { index, configuration } = from.applied;
    const term = from.log.term(index);
    const plan = to.core.planRestore(index, term);
    this.#output.push(`${to.id} plans ${plan}`);
    if (plan !== 'ignore') to.applied = from.applied;
    if (plan === 'reset-log') to.log.resetTo(index, term);
    to.core.restore(index, term, configuration);
    this.#driver(to);
    from.core.snapshotFinished(to.id, index);
    this.#driver(from);
  }

  #printStatus(node: ScriptNode): void {
    if (!node.up) {
      this.#output.push(`${node.id} is down`);
      return;
    }
    const { role, term, leader, commitIndex, lastIndex } = node.core.status();
    const recovering = node.core.mayLackEntries ? ', recovering' : '';
    const isVoid = node.core.isLogVoid ? ' from the first entry on' : '';
    const contradicted = node.core.isContradicted ? `, contradicted${isVoid}` : '';
    this.#output.push(
      `${node.id} is ${role} in term ${term}, leader ${leader ?? 'unknown'}, commit ${commitIndex} of ${lastIndex}${recovering}${contradicted}`,
    );
  }
}

function wordsOf(text: string): string[] {
  return text.split(' ').filter((word) => word !== '');
}

function describeConfiguration({ voters, outgoing, learners }: Configuration): string {
  const parts = [`[${voters.join(' ')}]`];
  if (outgoing.length > 0) parts.push(`and [${outgoing.join(' ')}]`);
  if (learners.length > 0) parts.push(`with learners [${learners.join(' ')}]`);
  return parts.join(' ');
}

function describePayload(payload: Buffer): string {
  if (payload.length === 0) return '';
  return `=${isConfigurationPayload(payload) ? describeConfiguration(decodeConfiguration(payload)) : payload.toString()}`;
}

function describeEntries(entries: readonly LogEntry[]): string {
  if (entries.length === 0) return 'nothing';
  return entries.map((entry) => `${entry.index}:t${entry.term}${describePayload(entry.payload)}`).join(' ');
}

function describe(message: RaftMessage): string {
  const head = `${message.kind} t${message.term}`;
  switch (message.kind) {
    case 'append-request': {
      const after = `after ${message.previousIndex}:t${message.previousTerm}`;
      return `${head} ${after} commit ${message.commitIndex}: ${describeEntries(message.entries)}`;
    }
    case 'append-response':
      if (message.success) return `${head} has ${message.index}`;
      return `${head} refuses ${message.index}, try ${message.hintIndex}:t${message.hintTerm}`;
    case 'heartbeat':
      return `${head} commit ${message.commitIndex} round ${message.readRound}`;
    case 'heartbeat-response':
      return `${head} round ${message.readRound}`;
    case 'pre-vote-request':
    case 'vote-request':
      return `${head} last ${message.lastIndex}:t${message.lastTerm}${message.force ? ' forced' : ''}`;
    case 'pre-vote-response':
    case 'vote-response':
      return `${head} ${message.granted ? 'granted' : 'refused'}`;
    case 'read-index-request':
      return head;
    case 'read-index-response':
      return `${head} ${message.index === -1 ? 'refused' : `index ${message.index}`}`;
    case 'fetch':
      return `${head} from ${message.nextIndex} after t${message.previousTerm}`;
    case 'timeout-now':
    case 'removed':
      return head;
  }
}
