/** Locations, units and distances in the arguments and replies of the GEO commands. */
import { isKeyword, NOT_A_FLOAT } from '../../keyspace/arguments.js';
import { DoubleReply, ErrorReply, type Reply } from '../../keyspace/reply.js';
import { parseScore } from '../../types/scores.js';
import { type GeoLocation, MAX_LATITUDE, MAX_LONGITUDE } from './geohash.js';

const UNITS = [
  ['M', 1],
  ['KM', 1000],
  ['FT', 0.3048],
  ['MI', 1609.34],
] as const;
const UNKNOWN_UNIT = ErrorReply.of('WRONG_ARGUMENTS', 'unsupported unit provided. please use M, KM, FT, MI');

export function parseLocation(longitudeArg: Buffer, latitudeArg: Buffer): GeoLocation | ErrorReply {
  const [longitude, latitude] = [parseScore(longitudeArg), parseScore(latitudeArg)];
  if (longitude === undefined || latitude === undefined) return NOT_A_FLOAT;
  if (Math.abs(longitude) <= MAX_LONGITUDE && Math.abs(latitude) <= MAX_LATITUDE)
    return { longitude, latitude };
  const pair = `${longitude.toFixed(6)},${latitude.toFixed(6)}`.replaceAll('Infinity', 'inf');
  return ErrorReply.of('WRONG_ARGUMENTS', `invalid longitude,latitude pair ${pair}`);
}

/** Returns the length of the unit in meters. */
export function parseUnit(arg: Buffer): number | ErrorReply {
  return UNITS.find(([name]) => isKeyword(arg, name))?.[1] ?? UNKNOWN_UNIT;
}

export function locationReply({ longitude, latitude }: GeoLocation): Reply {
  return [new DoubleReply(longitude), new DoubleReply(latitude)];
}

export function distanceReply(distance: number): Reply {
  return Buffer.from(distance.toFixed(4), 'latin1');
}
