/** Random commands on strings, and on keys of any type. */
import type { Word } from '../../support/nodes/test-machine.js';
import {
  FLOATS,
  INTEGERS,
  KEYS,
  key,
  keyAndValue,
  keys,
  type Makers,
  mixCase,
  one,
  oneKey,
  PATTERNS,
  type Pick,
  several,
  twoKeys,
  VALUES,
} from './words.js';

/** Absolute times in seconds, each a year or more from the others and from now. */
const SECONDS: readonly string[] = [
  '1',
  '1000000000',
  '2000000000',
  '4102444800',
  '5000000000',
  '0',
  '-5',
  'abc',
];
/** Times to live in seconds, a day or more apart. */
const TTLS: readonly string[] = [
  '100000',
  '300000',
  '900000',
  '0',
  '-1',
  '-100',
  'x',
  '9223372036854775807',
  '-9223372036854775808',
];

function milliseconds(seconds: string): string {
  return /^-?\d{1,12}$/.test(seconds)
    ? `${seconds}000`.replace(/^(-?)0+(?=\d)/, '$1').replace(/^-0$/, '0')
    : seconds;
}

function expiryOption(pick: Pick): Word[] {
  switch (pick(7)) {
    case 0:
      return ['EX', one(pick, TTLS)];
    case 1:
      return ['PX', milliseconds(one(pick, TTLS))];
    case 2:
      return ['EXAT', one(pick, SECONDS)];
    case 3:
      return ['PXAT', milliseconds(one(pick, SECONDS))];
    case 4:
      return ['EX'];
    case 5:
      return ['KEEPTTL'];
    default:
      return ['PERSIST'];
  }
}

function setWords(pick: Pick): Word[] {
  const words: Word[] = [one(pick, KEYS), one(pick, VALUES)];
  for (let options = pick(4); options > 0; options--) {
    const choice = pick(6);
    if (choice < 2) words.push(...expiryOption(pick));
    else words.push(mixCase(pick, one(pick, ['NX', 'XX', 'GET', 'GET', 'FOO'])));
  }
  return words;
}

function expireWords(pick: Pick, times: readonly string[], inMilliseconds: boolean): Word[] {
  const time = one(pick, times);
  const words: Word[] = [one(pick, KEYS), inMilliseconds ? milliseconds(time) : time];
  for (let options = pick(3); options > 0; options--)
    words.push(mixCase(pick, one(pick, ['NX', 'XX', 'GT', 'LT', 'BAD'])));
  return words;
}

const counterKey = (pick: Pick): Word => (pick(4) === 0 ? key(pick) : one(pick, ['counter', 'float', 'a']));

export const STRING_MAKERS: Makers = {
  get: oneKey,
  set: setWords,
  del: keys,
  incr: (pick) => [counterKey(pick)],
  setnx: keyAndValue,
  setex: (pick) => [key(pick), one(pick, TTLS), one(pick, VALUES)],
  psetex: (pick) => [key(pick), milliseconds(one(pick, TTLS)), one(pick, VALUES)],
  getset: keyAndValue,
  getdel: oneKey,
  getex: (pick) => [
    key(pick),
    ...(pick(3) === 0 ? [] : expiryOption(pick)),
    ...(pick(6) === 0 ? expiryOption(pick) : []),
  ],
  mget: keys,
  mset: (pick) => [...several(pick, () => keyAndValue(pick)).flat(), ...(pick(8) === 0 ? ['odd'] : [])],
  msetnx: (pick) => [...several(pick, () => keyAndValue(pick)).flat(), ...(pick(8) === 0 ? ['odd'] : [])],
  append: keyAndValue,
  strlen: oneKey,
  getrange: (pick) => [key(pick), rangeOffset(pick), rangeOffset(pick)],
  substr: (pick) => [key(pick), rangeOffset(pick), rangeOffset(pick)],
  setrange: (pick) => [
    key(pick),
    pick(4) === 0 ? one(pick, INTEGERS.slice(0, 7)) : pick(80),
    one(pick, VALUES),
  ],
  decr: (pick) => [counterKey(pick)],
  incrby: (pick) => [counterKey(pick), one(pick, INTEGERS)],
  decrby: (pick) => [counterKey(pick), one(pick, INTEGERS)],
  incrbyfloat: (pick) => [counterKey(pick), one(pick, FLOATS)],
  unlink: keys,
  exists: keys,
  expire: (pick) => expireWords(pick, TTLS, false),
  pexpire: (pick) => expireWords(pick, TTLS, true),
  expireat: (pick) => expireWords(pick, SECONDS, false),
  pexpireat: (pick) => expireWords(pick, SECONDS, true),
  ttl: oneKey,
  pttl: oneKey,
  expiretime: oneKey,
  pexpiretime: oneKey,
  persist: oneKey,
  type: oneKey,
  scan: (pick) => scanWords(pick),
  keys: (pick) => [one(pick, PATTERNS)],
  randomkey: () => [],
  rename: twoKeys,
  renamenx: twoKeys,
  copy: (pick) => [
    ...twoKeys(pick),
    ...one(pick, [
      [],
      [],
      ['REPLACE'],
      ['replace', 'REPLACE'],
      ['FOO'],
      ['DB'],
      ['DB', 'x'],
      ['DB', '-1'],
      ['DB', '0'],
      ['DB', '0', 'REPLACE'],
    ]),
  ],
  touch: keys,
  dump: oneKey,
  restore: (pick) => [
    key(pick),
    one(pick, ['0', '0', '100000000', '-1', 'x']),
    one(pick, DUMPS),
    ...one(pick, [[], ['REPLACE'], ['replace'], ['REPLACE', 'IDLETIME', '5'], ['FREQ', '300'], ['FOO']]),
  ],
  dbsize: () => [],
  flushdb: (pick) => one(pick, [[], ['ASYNC'], ['sync'], ['WHAT'], ['ASYNC', 'SYNC']]),
  flushall: (pick) => one(pick, [[], ['ASYNC'], ['sync'], ['WHAT']]),
  setbit: (pick) => [key(pick), bitOffset(pick), one(pick, ['0', '1', '1', '1', '2', 'x'])],
  getbit: (pick) => [key(pick), bitOffset(pick)],
  bitcount: (pick) => [key(pick), ...bitRange(pick)],
  bitpos: (pick) => {
    const range = bitRange(pick);
    return [key(pick), pick(2), ...(pick(4) === 0 ? range.slice(0, 1) : range)];
  },
  bitop: (pick) => [one(pick, ['AND', 'or', 'XOR', 'NOT', 'not', 'NAND']), key(pick), ...keys(pick)],
  bitfield: (pick) => bitFieldWords(pick, false),
  bitfield_ro: (pick) => bitFieldWords(pick, true),
  lcs: (pick) => [
    ...twoKeys(pick),
    ...several(pick, () =>
      one(pick, [
        [],
        ['LEN'],
        ['IDX'],
        ['idx', 'MINMATCHLEN', pick(4)],
        ['WITHMATCHLEN'],
        ['MINMATCHLEN'],
        ['FOO'],
      ]),
    ).flat(),
  ],
  object: (pick) =>
    one(pick, [
      ['REFCOUNT', 'no such key'],
      ['ENCODING'],
      ['FREQ', 'no such key'],
      ['nonsense', 'a'],
      ['nonsense'],
      ['HELP', 'a'],
    ]),
};

/** Dumps from both Redis and Quoin: what one has dumped is restored by both. */
export const DUMPS: Buffer[] = [Buffer.alloc(0), Buffer.alloc(12, 1)];

const bitOffset = (pick: Pick): Word =>
  pick(6) === 0 ? one(pick, INTEGERS.filter(isNoHugeOffset)) : pick(200);

/** Redis allows values of 512 MB, and Quoin of 128 MB: offsets between those differ, and long values take long. */
function isNoHugeOffset(text: string): boolean {
  return !/^\d+$/.test(text) || Number(text) < 1000 || Number(text) > 2 ** 33;
}

/** Some versions of Redis stop parsing at an absent key, so invalid arguments are compared on existing keys, below. */
function bitRange(pick: Pick): Word[] {
  const offset = (): Word => pick(40) - 20;
  if (pick(3) === 0) return [];
  return [offset(), offset(), ...one(pick, [[], ['BYTE'], ['bit'], ['BIT']])];
}

function bitFieldWords(pick: Pick, readOnly: boolean): Word[] {
  const words: Word[] = [key(pick)];
  for (let operations = pick(4); operations > 0; operations--) {
    const type = one(pick, ['u1', 'u8', 'i8', 'i5', 'u63', 'i64', 'i1', 'u13', 'u64', 'i0', 'x8', 'i']);
    const offset = pick(4) === 0 ? `#${pick(12)}` : bitOffset(pick);
    const value = one(pick, [...INTEGERS.slice(0, 12), '127', '128', '255', '-128', '-129', 'x']);
    const choice = readOnly && pick(8) > 0 ? 0 : pick(5);
    if (choice === 0) words.push(mixCase(pick, 'GET'), type, offset);
    else if (choice === 1) words.push(mixCase(pick, 'SET'), type, offset, value);
    else if (choice === 2) words.push('OVERFLOW', one(pick, ['WRAP', 'sat', 'FAIL', 'FAIL', 'NO']));
    else words.push('INCRBY', type, offset, value);
  }
  return words;
}

function rangeOffset(pick: Pick): Word {
  return pick(5) === 0 ? one(pick, INTEGERS) : pick(30) - 15;
}

/** Everything in one call, so that the order of keys, which is each store's own, does not matter. */
function scanWords(pick: Pick): Word[] {
  const words: Word[] = [one(pick, ['0', '0', '0', '', 'abc', ' 0', '1x'])];
  for (let options = pick(3); options > 0; options--)
    words.push(
      ...one<Word[]>(pick, [
        ['MATCH', one(pick, PATTERNS)],
        ['TYPE', 'string'],
        ['TYPE', 'hash'],
        ['COUNT', '0'],
        ['COUNT', 'x'],
        ['MATCH'],
        ['NO', '1'],
      ]),
    );
  return [...words, 'COUNT', '1000'];
}
