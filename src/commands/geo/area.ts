/**
 * The members of a sorted set within a circle or a box. The search reads the cell of the centre and those around it, on a grid
 * whose cells are about as large as the area. Grid and order are those of Redis, so that unsorted results and `COUNT ... ANY` are
 * the same.
 */

import type { SortedSet, SortedSetMember, Span } from '../../types/sorted-set.js';
import { taylorCos } from './angles.js';
import {
  type Cell,
  decodeLocation,
  EARTH_RADIUS_METERS,
  FINEST_BITS,
  findCell,
  type GeoLocation,
  getNorthEastCorner,
  getSouthWestCorner,
  metersBetween,
  metersBetweenLatitudes,
  RADIANS_PER_DEGREE,
  scoreOfCell,
  scoresInCell,
} from './geohash.js';

/** Half of the equator in the Mercator projection. */
const HALF_MAP_METERS = 20037726.37;
/** The offsets, to the east and to the north, of a cell and its eight neighbours. */
const AROUND = [
  [0, 0],
  [0, 1],
  [0, -1],
  [1, 0],
  [-1, 0],
  [1, 1],
  [-1, 1],
  [1, -1],
  [-1, -1],
] as const;
/** Members that are read at a time, so that a search with a limit ends early. */
const PAGE = 256;

export interface SearchExtent {
  readonly isCircle: boolean;
  /** From the centre to the edge; in a circle both are the radius. */
  readonly halfWidthMeters: number;
  readonly halfHeightMeters: number;
}

export interface FoundMember extends SortedSetMember {
  readonly location: GeoLocation;
  readonly distanceMeters: number;
}

/** Bits of the finest grid whose cells are about as large as the area. Cells get narrower towards the poles. */
function gridFor(
  { latitude }: GeoLocation,
  { isCircle, halfWidthMeters: width, halfHeightMeters: height }: SearchExtent,
): number {
  const radiusMeters = isCircle ? width : Math.sqrt(width * width + height * height);
  if (radiusMeters === 0) return FINEST_BITS;
  let bits = -1;
  for (let meters = radiusMeters; meters < HALF_MAP_METERS; meters *= 2) bits++;
  if (Math.abs(latitude) > 66) bits--;
  if (Math.abs(latitude) > 80) bits--;
  return Math.min(Math.max(1, bits), FINEST_BITS);
}

function cellsFor(centre: GeoLocation, extent: SearchExtent): Cell[] {
  const { longitude, latitude } = centre;
  const tall = extent.halfHeightMeters / EARTH_RADIUS_METERS / RADIANS_PER_DEGREE;
  // The area spans most degrees at its edge that is nearer to the pole.
  const narrowing = taylorCos((latitude < 0 ? latitude - tall : latitude + tall) * RADIANS_PER_DEGREE);
  const wide = extent.halfWidthMeters / EARTH_RADIUS_METERS / narrowing / RADIANS_PER_DEGREE;
  const [west, east, south, north] = [longitude - wide, longitude + wide, latitude - tall, latitude + tall];
  let middle = findCell(centre, gridFor(centre, extent));
  const beside = (eastward: number, northward: number): Cell => {
    const { column, row, bits } = middle;
    return { column: (column + eastward) & (2 ** bits - 1), row: (row + northward) & (2 ** bits - 1), bits };
  };
  const [low, high] = [getSouthWestCorner(beside(-1, -1)), getNorthEastCorner(beside(1, 1))];
  const isTooFine =
    low.longitude > west || low.latitude > south || high.longitude < east || high.latitude < north;
  if (isTooFine && middle.bits > 1) middle = findCell(centre, middle.bits - 1);
  const [near, far] = [getSouthWestCorner(middle), getNorthEastCorner(middle)];
  const isNeedless = (eastward: number, northward: number): boolean =>
    (eastward < 0 && near.longitude < west) ||
    (eastward > 0 && far.longitude > east) ||
    (northward < 0 && near.latitude < south) ||
    (northward > 0 && far.latitude > north);
  const steps = AROUND.slice(1).filter(
    ([eastward, northward]) => middle.bits < 2 || !isNeedless(eastward, northward),
  );
  return [middle, ...steps.map(([eastward, northward]) => beside(eastward, northward))];
}

/** Returns the distance of a location from the centre, or undefined if it is outside the area. */
function distanceWithin(
  centre: GeoLocation,
  extent: SearchExtent,
  location: GeoLocation,
): number | undefined {
  if (extent.isCircle) {
    const meters = metersBetween(centre, location);
    return meters > extent.halfWidthMeters ? undefined : meters;
  }
  const isOutside =
    metersBetweenLatitudes(location.latitude, centre.latitude) > extent.halfHeightMeters ||
    metersBetween(location, { longitude: centre.longitude, latitude: location.latitude }) >
      extent.halfWidthMeters;
  return isOutside ? undefined : metersBetween(centre, location);
}

/** Yields the ranks of the members in each cell that a search reads. */
export function* findSpans(set: SortedSet, centre: GeoLocation, extent: SearchExtent): Generator<Span> {
  const cells = cellsFor(centre, extent);
  // On the coarsest grid a cell is a neighbour on both sides.
  for (const score of new Set(cells.map(scoreOfCell)))
    yield set.spanOfScores({
      min: { score, isExclusive: false },
      max: { score: score + scoresInCell(cells[0]!.bits), isExclusive: true },
    });
}

/** Returns the first `limit` members that the search finds in the area. */
export function membersWithin(
  set: SortedSet,
  centre: GeoLocation,
  extent: SearchExtent,
  limit: number,
): FoundMember[] {
  const found: FoundMember[] = [];
  for (const { first, end } of findSpans(set, centre, extent)) {
    for (let rank = first; rank < end && found.length < limit; rank += PAGE) {
      for (const member of set.members({ first: rank, end }, false, PAGE)) {
        const location = decodeLocation(member.score);
        const distanceMeters = distanceWithin(centre, extent, location);
        if (distanceMeters !== undefined && found.length < limit)
          found.push({ ...member, location, distanceMeters });
      }
    }
  }
  return found;
}
