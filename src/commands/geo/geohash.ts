/**
 * Geographic locations as scores of a sorted set, as Redis stores them: longitude and latitude are each cut into 2^26 steps, and
 * the bits of the two numbers alternate (a geohash). Locations in one cell of a coarser grid have adjacent scores.
 */
import { taylorAsin, taylorCos, taylorSin } from './angles.js';

/** A geographic location, in degrees. */
export interface GeoLocation {
  readonly longitude: number;
  readonly latitude: number;
}

/** A cell of a grid with 2^bits columns and rows. */
export interface Cell {
  readonly column: number;
  readonly row: number;
  readonly bits: number;
}

export const FINEST_BITS = 26;
export const MAX_LONGITUDE = 180;
/** Where the Mercator projection of web maps ends. */
export const MAX_LATITUDE = 85.05112878;
export const EARTH_RADIUS_METERS = 6372797.560856;
export const RADIANS_PER_DEGREE = Math.PI / 180;

const ALPHABET = '0123456789bcdefghjkmnpqrstuvwxyz';

export function findCell(
  { longitude, latitude }: GeoLocation,
  bits: number,
  maxLatitude = MAX_LATITUDE,
): Cell {
  const step = (degrees: number, max: number): number =>
    Math.floor(((degrees + max) / (2 * max)) * 2 ** bits);
  return { column: step(longitude, MAX_LONGITUDE), row: step(latitude, maxLatitude), bits };
}

/** The corner in the south-west. */
export function getSouthWestCorner({ column, row, bits }: Cell): GeoLocation {
  return {
    longitude: -MAX_LONGITUDE + (column / 2 ** bits) * (2 * MAX_LONGITUDE),
    latitude: -MAX_LATITUDE + (row / 2 ** bits) * (2 * MAX_LATITUDE),
  };
}

/** The corner in the north-east. */
export function getNorthEastCorner({ column, row, bits }: Cell): GeoLocation {
  return getSouthWestCorner({ column: column + 1, row: row + 1, bits });
}

/** Returns the lowest score of the locations in a cell. */
export function scoreOfCell({ column, row, bits }: Cell): number {
  let hash = 0;
  // The eastern and northern edges of the map are one step beyond the grid.
  for (let bit = bits; bit >= 0; bit--) hash = hash * 4 + ((column >> bit) & 1) * 2 + ((row >> bit) & 1);
  return hash * scoresInCell(bits);
}

export function scoresInCell(bits: number): number {
  return 2 ** (2 * (FINEST_BITS - bits));
}

/**
 * Returns the centre of the finest cell with this score. ZADD can store any score: one outside of the map gives a location at its
 * edge.
 */
export function decodeLocation(score: number): GeoLocation {
  let rest = Math.floor(Math.min(Math.max(0, score), 2 ** 64 - 2 ** 11));
  const cell = { column: 0, row: 0, bits: FINEST_BITS };
  for (let weight = 1; rest > 0; weight *= 2, rest = Math.floor(rest / 4)) {
    cell.row += (rest % 2) * weight;
    if (rest % 4 >= 2) cell.column += weight;
  }
  const [near, far] = [getSouthWestCorner(cell), getNorthEastCorner(cell)];
  return {
    longitude: Math.min(MAX_LONGITUDE, (near.longitude + far.longitude) / 2),
    latitude: Math.min(MAX_LATITUDE, (near.latitude + far.latitude) / 2),
  };
}

/**
 * Returns the standard geohash, whose latitudes reach the poles. A score has too few bits for the last of its 11 characters,
 * which is always 0.
 */
export function geohashText(location: GeoLocation): string {
  const hash = scoreOfCell(findCell(location, FINEST_BITS, 90));
  const characters = Array.from(
    { length: 10 },
    (_, n) => ALPHABET[Math.floor(hash / 2 ** (47 - 5 * n)) % 32],
  );
  return `${characters.join('')}0`;
}

/** Returns the distance along a meridian. */
export function metersBetweenLatitudes(one: number, other: number): number {
  return EARTH_RADIUS_METERS * Math.abs(other * RADIANS_PER_DEGREE - one * RADIANS_PER_DEGREE);
}

/** Returns the great-circle distance, by the haversine formula. */
export function metersBetween(one: GeoLocation, other: GeoLocation): number {
  const across = taylorSin((other.longitude * RADIANS_PER_DEGREE - one.longitude * RADIANS_PER_DEGREE) / 2);
  if (across === 0) return metersBetweenLatitudes(one.latitude, other.latitude);
  const [from, to] = [one.latitude * RADIANS_PER_DEGREE, other.latitude * RADIANS_PER_DEGREE];
  const along = taylorSin((to - from) / 2);
  const haversine = along * along + taylorCos(from) * taylorCos(to) * across * across;
  return 2 * EARTH_RADIUS_METERS * taylorAsin(Math.sqrt(Math.min(1, haversine)));
}
