/**
 * Serves other nodes' coordinators: applies their mutations, answers their reads.
 *
 * Invariants:
 * - versions further ahead of this node's time than the drift are refused;
 * - the journal gets exactly the accepted mutations: the batch as it arrived, or, when some were refused for a reason that a
 *   replay could not reproduce, the rest of it; and nothing when nothing was new;
 * - a durable batch is acknowledged only after the journal is synced, even when nothing in it was new: the newer records may not
 *   be synced themselves;
 * - when another record of the key already has the same version, the version is reported as taken, whichever of the two is kept;
 * - while this node is being filled after the loss of its disk it accepts mutations and answers no reads;
 * - a record that cannot be read is not an absent one: this node does not answer for its key.
 */
import { LIMITS } from '../../base/limits.js';
import { highestVersionAt } from '../time/hybrid-clock.js';
import { decodeMutations, livedNote, MutationEncoder } from './codec.js';
import type { QuorumContext } from './context.js';
import { fetchAhead } from './fetch-ahead.js';
import {
  type Mutation,
  type MutationBatch,
  type MutationNote,
  type NodeId,
  type QuorumMessage,
  type ReadAnswer,
  type ReadQuery,
  UNREADABLE,
} from './types.js';

const NONE: ReadAnswer = { what: 'none' };
const SAME: ReadAnswer = { what: 'same' };
const FILLING: ReadAnswer = { what: 'filling' };
const DAMAGED: ReadAnswer = { what: 'damaged' };
const NO_NOTES: readonly MutationNote[] = [];

export class Participant {
  readonly #context: QuorumContext;
  readonly #encoder = new MutationEncoder();

  // The state of the current batch
  #notes: MutationNote[] = [];
  #isWrite = false;
  #isHint = false;
  #applied = 0;
  #rejected: number[] = [];
  #highestAllowed = 0;
  #highestSeen = 0;

  constructor(context: QuorumContext) {
    this.#context = context;
  }

  mutate(from: NodeId, message: QuorumMessage & { readonly kind: 'mutate' }): void {
    const { outbox, clock, timeMs, timing } = this.#context;
    this.#notes = [];
    this.#isWrite = message.purpose === 'write';
    this.#isHint = message.purpose === 'hint';
    this.#applied = 0;
    this.#rejected = [];
    this.#highestAllowed = highestVersionAt(timeMs, timing.maxClockDriftMs);
    this.#highestSeen = 0;
    const mutations = decodeMutations(message.batch);
    let merged = 0;
    while (merged < mutations.length) {
      const tokens = fetchAhead(this.#context.store, mutations, merged);
      for (let i = 0; i < tokens.length; i++) this.#merge(mutations[merged + i]!, merged + i, tokens[i]!);
      merged += tokens.length;
    }
    if (this.#highestSeen > 0) clock.observe(this.#highestSeen, timeMs);
    if (this.#applied > 0) {
      if (this.#rejected.length === 0) outbox.journal(message.batch);
      else {
        outbox.journal(this.#takenOf(mutations));
      }
    }
    const notes = this.#notes.length > 0 ? this.#notes : NO_NOTES;
    const answer = { kind: 'mutated' as const, id: message.id, notes };
    if (message.durable) outbox.sendAfterPersist(from, answer);
    else outbox.send(from, answer);
  }

  #merge(mutation: Mutation, position: number, token: number): void {
    const { bucketId, key, value, version, expiresAtMs } = mutation;
    if (version > this.#highestAllowed) {
      this.#notes.push({ position, what: 'ahead', version: 0 });
      this.#rejected.push(position);
      return;
    }
    const { store, timeMs } = this.#context;
    if (version > this.#highestSeen) this.#highestSeen = version;
    if (this.#isHint && store.isOvertaken(bucketId, key, version, token)) {
      this.#rejected.push(position);
      return;
    }
    switch (store.merge(bucketId, key, value, version, expiresAtMs, timeMs, token)) {
      case 'applied':
        this.#applied++;
        if (!this.#isWrite) return;
        // The coordinator assigned this version before, and forgot it in a crash. Its current write must not look like the
        // earlier one.
        if (store.previousVersion === version) this.#notes.push({ position, what: 'newer', version });
        else if (store.previousLive) this.#notes.push(livedNote(position));
        return;
      case 'equal':
        return;
      case 'older':
        this.#notes.push({ position, what: 'newer', version: store.previousVersion });
        return;
      case 'refused':
        this.#rejected.push(position);
        // Everything up to a newer version was flushed or purged: a newer version would be accepted.
        if (store.previousVersion >= version)
          this.#notes.push({ position, what: 'newer', version: store.previousVersion });
        else this.#notes.push({ position, what: 'refused', version: 0 });
        return;
    }
  }

  /** Returns the current batch without the rejected mutations. */
  #takenOf(mutations: readonly Mutation[]): MutationBatch {
    const rejected = new Set(this.#rejected);
    mutations.forEach(({ bucketId, key, value, version, expiresAtMs }, position) => {
      if (!rejected.has(position)) this.#encoder.add(bucketId, key, value, version, expiresAtMs);
    });
    return this.#encoder.take();
  }

  read(from: NodeId, message: QuorumMessage & { readonly kind: 'read' }): void {
    const { queries } = message;
    const answers: ReadAnswer[] = [];
    let recordBytes = 0;
    const isFilling = this.#context.isFilling();
    while (answers.length < queries.length) {
      const first = answers.length;
      const tokens = fetchAhead(this.#context.store, queries, first);
      for (let i = 0; i < tokens.length; i++) {
        if (isFilling) {
          answers.push(FILLING);
          continue;
        }
        // The first record is always sent, so that a repeated request makes progress.
        const versionAlone = recordBytes > LIMITS.maxQuorumAnswerBytes;
        const answer = this.#answer(queries[first + i]!, tokens[i]!, versionAlone);
        if (answer.what === 'record') recordBytes += answer.record.value.length;
        answers.push(answer);
      }
    }
    this.#context.outbox.send(from, { kind: 'records', id: message.id, answers });
  }

  #answer(query: ReadQuery, token: number, versionAlone: boolean): ReadAnswer {
    const { store } = this.#context;
    const { bucketId, key, knownVersion } = query;
    if (knownVersion > 0 && store.versionOf(bucketId, key, token) === knownVersion) return SAME;
    const record = store.read(bucketId, key, token);
    if (record === UNREADABLE) return DAMAGED;
    if (record === undefined) {
      const version = store.hiddenBelow(bucketId, key, token);
      return version === 0 ? NONE : { what: 'removed', version };
    }
    if (knownVersion < 0 || record.version < knownVersion || versionAlone)
      return { what: 'version', version: record.version, expiresAtMs: record.expiresAtMs };
    return { what: 'record', record };
  }
}
