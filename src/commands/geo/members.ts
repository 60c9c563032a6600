/** GEOADD, GEOPOS, GEOHASH and GEODIST. */
import { encodeInteger, isKeyword, SYNTAX_ERROR } from '../../keyspace/arguments.js';
import type { KeySpace } from '../../keyspace/key-space.js';
import { ErrorReply, NULL_ARRAY } from '../../keyspace/reply.js';
import { SortedSet } from '../../types/sorted-set.js';
import { defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';
import { zadd } from '../sorted-set/zadd.js';
import { distanceReply, locationReply, parseLocation, parseUnit } from './arguments.js';
import {
  decodeLocation,
  FINEST_BITS,
  findCell,
  type GeoLocation,
  geohashText,
  metersBetween,
  scoreOfCell,
} from './geohash.js';

/** Translates the arguments of GEOADD to those of the equivalent ZADD. */
function asScores(args: readonly Buffer[]): Buffer[] | ErrorReply {
  let at = 1;
  while (at < args.length && ['NX', 'XX', 'CH'].some((option) => isKeyword(args[at]!, option))) at++;
  const zaddArgs = args.slice(0, at);
  const has = (option: string): boolean => zaddArgs.slice(1).some((arg) => isKeyword(arg, option));
  if ((args.length - at) % 3 !== 0 || (has('NX') && has('XX'))) return SYNTAX_ERROR;
  for (; at < args.length; at += 3) {
    const location = parseLocation(args[at]!, args[at + 1]!);
    if (location instanceof ErrorReply) return location;
    zaddArgs.push(encodeInteger(scoreOfCell(findCell(location, FINEST_BITS))), args[at + 2]!);
  }
  return zaddArgs;
}

export const geoadd = defineCommand({
  ...ONE_KEY,
  name: 'geoadd',
  id: 450,
  arity: -5,
  flags: ['write', 'denyoom'],
  category: 'geo',
  since: '3.2.0',
  summary: 'Adds members with geographic locations to a sorted set, or moves them.',
  syntax: 'key [NX|XX] [CH] (longitude latitude member)...',
  complexity: 'O(log N) for each member, in a set of N members',
  validate(args) {
    const zaddArgs = asScores(args);
    return zaddArgs instanceof ErrorReply ? zaddArgs : zadd.validate?.(zaddArgs);
  },
  execute(context, args) {
    const zaddArgs = asScores(args);
    return zaddArgs instanceof ErrorReply ? zaddArgs : zadd.execute(context, zaddArgs);
  },
});

/** Returns the location of each member, or undefined for one that does not exist. */
function findLocations(
  keyspace: KeySpace,
  [key, ...members]: readonly Buffer[],
): (GeoLocation | undefined)[] {
  const set = SortedSet.find(keyspace, key!);
  return members.map((member) => {
    const score = set?.getScore(member);
    return score === undefined ? undefined : decodeLocation(score);
  });
}

const READS_LOCATIONS = {
  ...ONE_KEY,
  flags: ['readonly'],
  category: 'geo',
  since: '3.2.0',
  complexity: 'O(1) for each member',
} as const;

export const geopos = defineCommand({
  ...READS_LOCATIONS,
  name: 'geopos',
  id: 451,
  arity: -2,
  summary: 'Returns the longitude and latitude of members.',
  syntax: 'key [member...]',
  execute: ({ keyspace }, args) =>
    findLocations(keyspace, args).map((location) =>
      location === undefined ? NULL_ARRAY : locationReply(location),
    ),
});

export const geohash = defineCommand({
  ...READS_LOCATIONS,
  name: 'geohash',
  id: 452,
  arity: -2,
  summary: 'Returns the locations of members as geohash strings.',
  syntax: 'key [member...]',
  execute: ({ keyspace }, args) =>
    findLocations(keyspace, args).map((location) =>
      location === undefined ? null : Buffer.from(geohashText(location), 'latin1'),
    ),
});

export const geodist = defineCommand({
  ...READS_LOCATIONS,
  name: 'geodist',
  id: 453,
  arity: -4,
  summary: 'Returns the distance between two members.',
  syntax: 'key member1 member2 [M|KM|FT|MI]',
  execute({ keyspace }, args) {
    if (args.length > 4) return SYNTAX_ERROR;
    const unitMeters = args[3] === undefined ? 1 : parseUnit(args[3]);
    if (unitMeters instanceof ErrorReply) return unitMeters;
    const [one, other] = findLocations(keyspace, args.slice(0, 3));
    return one === undefined || other === undefined
      ? null
      : distanceReply(metersBetween(one, other) / unitMeters);
  },
});
