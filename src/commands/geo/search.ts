/** GEOSEARCH, GEOSEARCHSTORE, and their older forms GEORADIUS and GEORADIUSBYMEMBER. */

import type { KeySpace } from '../../keyspace/key-space.js';
import { ErrorReply, type Reply } from '../../keyspace/reply.js';
import type { CollectionSizes } from '../../types/collections/collection-sizes.js';
import { SortedSet } from '../../types/sorted-set.js';
import type { KeyShape } from '../command-keys.js';
import { type CommandDefinition, defineCommand } from '../definition.js';
import { ONE_KEY, TWO_KEYS } from '../shapes.js';
import { type FoundMember, findSpans, membersWithin } from './area.js';
import { distanceReply, locationReply } from './arguments.js';
import { decodeLocation, type GeoLocation } from './geohash.js';
import { parseSearch, type SearchForm, type SearchRequest } from './search-request.js';

const NO_MEMBER = ErrorReply.of('WRONG_ARGUMENTS', 'could not decode requested zset member');

/** Returns undefined if the centre is a member that the set does not have. */
function findCentre(set: SortedSet, centre: GeoLocation | Buffer): GeoLocation | undefined {
  if (!Buffer.isBuffer(centre)) return centre;
  const score = set.getScore(centre);
  return score === undefined ? undefined : decodeLocation(score);
}

function find(
  keyspace: KeySpace,
  { key, centre, extent, flags, count, direction }: SearchRequest,
): FoundMember[] | ErrorReply {
  const set = SortedSet.find(keyspace, key);
  if (set === undefined) return [];
  const location = findCentre(set, centre);
  if (location === undefined) return NO_MEMBER;
  const found = membersWithin(set, location, extent, flags.has('ANY') ? count : Number.POSITIVE_INFINITY);
  if (direction !== 0) found.sort((one, other) => direction * (one.distanceMeters - other.distanceMeters));
  return found.slice(0, count);
}

function memberReply(
  { member, score, location, distanceMeters }: FoundMember,
  { flags, unitMeters }: SearchRequest,
): Reply {
  const details: Reply[] = [];
  if (flags.has('WITHDIST')) details.push(distanceReply(distanceMeters / unitMeters));
  if (flags.has('WITHHASH')) details.push(Number.isSafeInteger(score) ? score : BigInt(Math.floor(score)));
  if (flags.has('WITHCOORD')) details.push(locationReply(location));
  return details.length === 0 ? member : [member, ...details];
}

function search(keyspace: KeySpace, form: SearchForm, args: readonly Buffer[]): Reply {
  const request = parseSearch(form, args);
  if (request instanceof ErrorReply) return request;
  const found = find(keyspace, request);
  if (found instanceof ErrorReply) return found;
  const { storeAt, storesDistances, unitMeters } = request;
  if (storeAt === undefined) return found.map((member) => memberReply(member, request));
  const stored = storesDistances
    ? found.map(({ member, distanceMeters }) => ({ member, score: distanceMeters / unitMeters }))
    : found;
  return SortedSet.store(keyspace, args[storeAt]!, stored);
}

/** A search reads all members of the cells around its area. */
function estimateSearch(sizes: CollectionSizes, form: SearchForm, args: readonly Buffer[]): number {
  const request = parseSearch(form, args);
  if (request instanceof ErrorReply) return 0;
  const { key, centre, extent, count, storeAt } = request;
  const readCount = sizes.countPart(key, Number.POSITIVE_INFINITY, () => {
    const set = SortedSet.find(sizes.keyspace, key);
    const location = set && findCentre(set, centre);
    if (set === undefined || location === undefined) return 0;
    return [...findSpans(set, location, extent)].reduce((sum, { first, end }) => sum + end - first, 0);
  });
  if (storeAt !== undefined) sizes.store(args[storeAt], Math.min(count, readCount));
  return readCount;
}

function getKeyShape(form: SearchForm, args: readonly Buffer[]): KeyShape {
  const request = parseSearch(form, args);
  const storeAt = request instanceof ErrorReply ? undefined : request.storeAt;
  return storeAt === undefined ? ONE_KEY : { firstKey: 1, lastKey: storeAt + 1, keyStep: storeAt };
}

const UNIT = '(M|KM|FT|MI)';
const ORDER = '[ASC|DESC] [COUNT count [ANY]]';
const DETAILS = '[WITHCOORD] [WITHDIST] [WITHHASH]';
const AREAS = {
  place: `longitude latitude radius ${UNIT}`,
  member: `member radius ${UNIT}`,
  options: `(FROMMEMBER member|FROMLONLAT longitude latitude) (BYRADIUS radius ${UNIT}|BYBOX width height ${UNIT})`,
};

function getTraits(form: SearchForm) {
  const area = `${AREAS[form.centre]} ${ORDER}`;
  if (form.destination === undefined)
    return {
      ...ONE_KEY,
      flags: ['readonly'],
      syntax: `key ${area} ${DETAILS}`,
    } as const;
  if (form.destination === 'first')
    return {
      ...TWO_KEYS,
      flags: ['write', 'denyoom'],
      keyAccess: ['write', 'read'],
      syntax: `destination source ${area} [STOREDIST]`,
    } as const;
  return {
    ...ONE_KEY,
    getKeyShape: (args: readonly Buffer[]) => getKeyShape(form, args),
    flags: ['write', 'denyoom'],
    keyAccess: ['read', 'write'],
    syntax: `key ${area} ${DETAILS} [STORE key|STOREDIST key]`,
  } as const;
}

function defineSearch(
  form: SearchForm & Required<Pick<CommandDefinition, 'id' | 'arity' | 'since'>>,
): CommandDefinition {
  const { name, id, arity, since, centre, destination } = form;
  const verb =
    destination === undefined ? 'Returns' : destination === 'first' ? 'Stores' : 'Returns or stores';
  return defineCommand({
    ...getTraits(form),
    name,
    id,
    arity,
    since,
    category: 'geo',
    summary: `${verb} the members within ${centre === 'options' ? 'a circle or a box' : `a distance of a ${centre}`}.`,
    complexity: 'O(log N+M log M) for N members, M of which are in or near the area',
    validate(args) {
      const request = parseSearch(form, args);
      return request instanceof ErrorReply ? request : undefined;
    },
    estimateElements: (sizes, args) => estimateSearch(sizes, form, args),
    estimateBytes(sizes, args) {
      const request = parseSearch(form, args);
      if (request instanceof ErrorReply) return 0;
      const { key, centre, extent, storeAt } = request;
      const sizeBytes = sizes.measureMembers(key, (set) => {
        const location = findCentre(set, centre);
        return location === undefined ? [] : [...findSpans(set, location, extent)];
      });
      return sizes.store(storeAt === undefined ? undefined : args[storeAt], sizeBytes);
    },
    execute: ({ keyspace }, args) => search(keyspace, form, args),
  });
}

/** In the order of their ids. */
export const GEO_SEARCHES: readonly CommandDefinition[] = [
  defineSearch({ name: 'geosearch', id: 454, arity: -7, since: '6.2.0', centre: 'options' }),
  defineSearch({
    name: 'geosearchstore',
    id: 455,
    arity: -8,
    since: '6.2.0',
    centre: 'options',
    destination: 'first',
  }),
  defineSearch({
    name: 'georadius',
    id: 456,
    arity: -6,
    since: '3.2.0',
    centre: 'place',
    destination: 'option',
  }),
  defineSearch({ name: 'georadius_ro', id: 457, arity: -6, since: '3.2.10', centre: 'place' }),
  defineSearch({
    name: 'georadiusbymember',
    id: 458,
    arity: -5,
    since: '3.2.0',
    centre: 'member',
    destination: 'option',
  }),
  defineSearch({ name: 'georadiusbymember_ro', id: 459, arity: -5, since: '3.2.10', centre: 'member' }),
];
