/**
 * The state machine of group 0: the cluster map and its changes. Every accepted change makes a new map with the next epoch; a
 * retried change (same request id) gets its original response.
 */

import { QuoinError } from '../base/errors.js';
import { withActiveSlots } from './active-slots.js';
import { applyEntries } from './applied-entries.js';
import { applyCreateBucket, applyDropBucket, applyFlushBucket, applyUpdateBucket } from './bucket-changes.js';
import { applyRaiseLevel } from './level-changes.js';
import type { ClusterMap } from './map.js';
import { type ChangeResult, type MapChange, type MapResponse, refused } from './map-change.js';
import { decodeMap, encodeMap } from './map-codec.js';
import {
  applyAddNode,
  applyConfigureNode,
  applyGiveUpNode,
  applyMoveNode,
  applyRemoveNode,
  applyRenewNode,
  applyReplaceNode,
  applySettleGroup,
} from './node-changes.js';
import { replicasFilled, withReplicaChanges } from './replica-changes.js';
import { ResponseCache } from './response-cache.js';
import { confirmSlots, markEmptySlots, pauseSlots, planSlots, slotsMoved } from './slot-changes.js';
import { changeUsers, removeUsers, setUser } from './user-changes.js';

interface ProposedChange {
  readonly requestId: string;
  readonly change: MapChange;
}

export function encodeChange(requestId: string, change: MapChange): Buffer {
  const proposed: ProposedChange = { requestId, change };
  return Buffer.from(JSON.stringify(proposed), 'utf8');
}

export class MapState {
  #map: ClusterMap;
  #responses = new ResponseCache();

  constructor(map: ClusterMap) {
    this.#map = map;
  }

  get map(): ClusterMap {
    return this.#map;
  }

  /** Returns the remembered response to a change that was already applied, if there is one. */
  findResponse(requestId: string): MapResponse | undefined {
    return this.#responses.get(requestId);
  }

  apply(payload: Buffer): { readonly requestId: string; readonly response: MapResponse } {
    const { requestId, change } = JSON.parse(payload.toString('utf8')) as ProposedChange;
    const remembered = this.#responses.get(requestId);
    if (remembered !== undefined) return { requestId, response: remembered };
    const { answer: response, changed } = tryApplyChange(this.#map, change);
    if (changed !== undefined) {
      const next = withActiveSlots(this.#map, { ...this.#map, ...changed, epoch: this.#map.epoch + 1 });
      this.#map = withReplicaChanges(this.#map, next);
    }
    this.#responses.remember(requestId, response);
    return { requestId, response };
  }

  encode(): Buffer {
    return Buffer.from(
      JSON.stringify({ map: encodeMap(this.#map).toString('utf8'), answers: this.#responses.entries() }),
      'utf8',
    );
  }

  restore(bytes: Buffer): void {
    const { map, answers: responses } = JSON.parse(bytes.toString('utf8')) as {
      map: string;
      answers: [string, MapResponse][];
    };
    this.#map = decodeMap(Buffer.from(map, 'utf8'));
    this.#responses = new ResponseCache(responses);
  }
}

/** Extracts the map's JSON, as `encodeMap` writes it, from an encoded state. */
export function extractMapJson(state: Buffer): string {
  return (JSON.parse(state.toString('utf8')) as { readonly map: string }).map;
}

/** Computes the result of a change. An error thrown by the placement becomes an error response instead of failing the state machine. */
export function tryApplyChange(map: ClusterMap, change: MapChange): ChangeResult {
  try {
    return applyChange(map, change);
  } catch (error) {
    if (error instanceof QuoinError) return refused(error.code, error.message);
    throw error;
  }
}

function applyChange(map: ClusterMap, change: MapChange): ChangeResult {
  switch (change.change) {
    case 'create-bucket':
      return applyCreateBucket(map, change.bucket, change.emptiestGroups);
    case 'update-bucket':
      return applyUpdateBucket(map, change.name, change.changes);
    case 'drop-bucket':
      return applyDropBucket(map, change.name);
    case 'flush-bucket':
      return applyFlushBucket(map, change.name, change.version);
    case 'renew-node':
      return applyRenewNode(map, change.node, change.replaces);
    case 'move-node':
      return applyMoveNode(map, change.node);
    case 'configure-node':
      return applyConfigureNode(map, change.node);
    case 'add-node':
      return applyAddNode(map, change.node);
    case 'remove-node':
      return applyRemoveNode(map, change.id);
    case 'give-up-node':
      return applyGiveUpNode(map, change.id);
    case 'replace-node':
      return applyReplaceNode(map, change.id, change.by);
    case 'settle-group':
      return applySettleGroup(map, change.group, change.epoch);
    case 'plan-slots':
      return planSlots(map, change.owners, change.epoch);
    case 'pause-slots':
      return pauseSlots(map, change.paused);
    case 'slots-moved':
      return slotsMoved(map, change.slots, change.replications);
    case 'slots-confirmed':
      return confirmSlots(map, change.slots);
    case 'mark-empty-slots':
      return markEmptySlots(map, change.empty, change.grown);
    case 'change-users':
      return changeUsers(map, change);
    case 'set-user':
      return setUser(map, change.user);
    case 'remove-user':
      return removeUsers(map, [change.name]);
    case 'apply-entries':
      return applyEntries(map, change.entries, () => change.effect && applyChange(map, change.effect));
    case 'replicas-filled':
      return replicasFilled(map, change.id, change);
    case 'raise-level':
      return applyRaiseLevel(map, change.level);
    default:
      return rejectUnknownChange(change);
  }
}

/** Rejects an unknown change. Newer nodes also reject it until the level has risen, so all replicas keep the same map. */
function rejectUnknownChange(change: never): ChangeResult {
  const { change: name } = change as MapChange;
  return refused('LEVEL_TOO_LOW', `the change '${name}' needs a higher level than the cluster uses`);
}
