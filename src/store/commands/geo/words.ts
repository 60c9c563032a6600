/** Locations, units and distances in the arguments and replies of the GEO commands. */
import { isWord, NOT_A_FLOAT } from '../../arguments.js';
import { parseScore } from '../../collections/scores.js';
import { DoubleReply, ErrorReply, type Reply } from '../../reply.js';
import { MAX_LATITUDE, MAX_LONGITUDE, type Place } from './geohash.js';

const UNITS = [
  ['M', 1],
  ['KM', 1000],
  ['FT', 0.3048],
  ['MI', 1609.34],
] as const;
const UNKNOWN_UNIT = ErrorReply.of('WRONG_ARGUMENTS', 'unsupported unit provided. please use M, KM, FT, MI');

export function parsePlace(longitudeWord: Buffer, latitudeWord: Buffer): Place | ErrorReply {
  const [longitude, latitude] = [parseScore(longitudeWord), parseScore(latitudeWord)];
  if (longitude === undefined || latitude === undefined) return NOT_A_FLOAT;
  if (Math.abs(longitude) <= MAX_LONGITUDE && Math.abs(latitude) <= MAX_LATITUDE)
    return { longitude, latitude };
  const pair = `${longitude.toFixed(6)},${latitude.toFixed(6)}`.replaceAll('Infinity', 'inf');
  return ErrorReply.of('WRONG_ARGUMENTS', `invalid longitude,latitude pair ${pair}`);
}

/** Returns the length of the unit in meters. */
export function parseUnit(word: Buffer): number | ErrorReply {
  return UNITS.find(([name]) => isWord(word, name))?.[1] ?? UNKNOWN_UNIT;
}

export function placeReply({ longitude, latitude }: Place): Reply {
  return [new DoubleReply(longitude), new DoubleReply(latitude)];
}

export function distanceReply(distance: number): Reply {
  return Buffer.from(distance.toFixed(4), 'latin1');
}
