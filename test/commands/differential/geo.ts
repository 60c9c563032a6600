/** Random GEO commands, on keys of their own: other sorted sets have scores that are not places. */
import type { Word } from '../../support/nodes/test-machine.js';
import { type Makers, one, type Pick, several } from './words.js';

/** Around Palermo, across the date line, and near the northern edge of the map. */
const CENTRES = [
  [13, 38],
  [13, 38],
  [179.5, -20],
  [-179.5, -20],
  [-40, 83],
] as const;

/** Without the key, Redis does not parse the other arguments of GEORADIUSBYMEMBER. So that command always gets an existing key. */
export const PLACES = ['geoadd', 'places', 13, 38, 'town 0'] as const;

const places = (pick: Pick): Word =>
  one(pick, ['places', 'places', 'places', 'places', 'places', 'no places']);
const member = (pick: Pick): Word => `town ${pick(40)}`;
const members = (pick: Pick): Word[] => several(pick, () => member(pick));
const unit = (pick: Pick): Word =>
  pick(30) === 0 ? 'yards' : one(pick, ['km', 'KM', 'km', 'mi', 'm', 'ft']);
const length = (pick: Pick): Word => (pick(30) === 0 ? one(pick, ['-1', 'x', '0']) : 1.7 ** pick(22));

function place(pick: Pick): Word[] {
  if (pick(40) === 0)
    return one(pick, [
      ['181', '0'],
      ['0', '-85.1'],
      ['x', '0'],
      ['inf', '1'],
    ]);
  return one<readonly number[]>(pick, CENTRES).map((degrees) => degrees + (pick(100_000) - 50_000) / 100_001);
}

function options(pick: Pick, hasDetails: boolean): Word[] {
  const details = hasDetails || pick(20) === 0 ? [['WITHDIST'], ['withcoord'], ['WITHHASH']] : [];
  const count = ['COUNT', pick(8), ...(pick(2) === 0 ? ['ANY'] : [])];
  const wrong = pick(10) === 0 ? [one(pick, ['ANY', 'FOO', 'STOREDIST', 'COUNT'])] : [];
  return [...details, [one(pick, ['ASC', 'desc'])], count, wrong].filter(() => pick(3) === 0).flat();
}

function area(pick: Pick): Word[] {
  const centre = (): Word[] =>
    pick(2) === 0 ? ['FROMMEMBER', member(pick)] : ['fromlonlat', ...place(pick)];
  const extent = (): Word[] => [
    ...(pick(2) === 0 ? ['BYRADIUS'] : ['BYBOX', length(pick)]),
    length(pick),
    unit(pick),
  ];
  return pick(20) === 0 ? [...extent(), ...extent()] : [...centre(), ...extent()];
}

function radius(pick: Pick, centre: Word[]): Word[] {
  const isStored = pick(5) === 0;
  const store = isStored ? [one(pick, ['STORE', 'STOREDIST']), 'found'] : [];
  return [
    centre.length === 1 ? 'places' : places(pick),
    ...centre,
    length(pick),
    unit(pick),
    ...store,
    ...options(pick, !isStored),
  ];
}

export const GEO_MAKERS: Makers = {
  geoadd: (pick) => [
    'places',
    ...one(pick, [[], [], [], ['NX'], ['xx', 'CH'], ['CH'], ['NX', 'XX']]),
    ...several(pick, () => [...place(pick), member(pick)]).flat(),
  ],
  geopos: (pick) => [places(pick), ...members(pick)],
  geohash: (pick) => [places(pick), ...members(pick)],
  geodist: (pick) => [places(pick), member(pick), member(pick), ...(pick(2) === 0 ? [unit(pick)] : [])],
  geosearch: (pick) => [places(pick), ...area(pick), ...options(pick, true)],
  geosearchstore: (pick) => ['found', places(pick), ...area(pick), ...options(pick, false)],
  georadius: (pick) => radius(pick, place(pick)),
  georadius_ro: (pick) => radius(pick, place(pick)),
  georadiusbymember: (pick) => radius(pick, [member(pick)]),
  georadiusbymember_ro: (pick) => radius(pick, [member(pick)]),
};
