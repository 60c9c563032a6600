/** Random commands on hashes, sets, lists and sorted sets. */
import type { Word } from '../../support/nodes/test-machine.js';
import {
  FLOATS,
  INTEGERS,
  key,
  keys,
  type Makers,
  one,
  oneKey,
  PATTERNS,
  type Pick,
  several,
  twoKeys,
  VALUES,
} from './words.js';

/** Few members, so that commands hit the same ones. Some sets have only integers. */
const MEMBERS: readonly Word[] = [
  'a',
  'b',
  'c',
  'counter',
  '1',
  '2',
  '-3',
  '',
  Buffer.from([0, 255]),
  'x'.repeat(70),
];
const member = (pick: Pick): Word => one(pick, MEMBERS);
const keyAndMembers = (pick: Pick): Word[] => [key(pick), ...several(pick, () => member(pick))];
const keyAndMember = (pick: Pick): Word[] => [key(pick), member(pick)];
/** Each store picks random elements in its own way, so only counts that return none or all are comparable. */
const countOfAll = (pick: Pick): Word => one(pick, ['0', '100', '100', 'x']);
const memberScan = (pick: Pick): Word[] => [
  key(pick),
  one(pick, ['0', '0', '0', 'abc']),
  ...one(pick, [[], ['MATCH', one(pick, PATTERNS)], ['COUNT', '0'], ['COUNT', 'x'], ['MATCH'], ['NO', '1']]),
  ...['COUNT', '1000'],
];

export const HASH_MAKERS: Makers = {
  hset: (pick) => [key(pick), ...several(pick, () => [member(pick), one(pick, VALUES)]).flat()],
  hmset: (pick) => [key(pick), ...several(pick, () => [member(pick), one(pick, VALUES)]).flat()],
  hsetnx: (pick) => [...keyAndMember(pick), one(pick, VALUES)],
  hget: keyAndMember,
  hmget: keyAndMembers,
  hdel: keyAndMembers,
  hlen: oneKey,
  hstrlen: keyAndMember,
  hexists: keyAndMember,
  hkeys: oneKey,
  hvals: oneKey,
  hgetall: oneKey,
  hincrby: (pick) => [key(pick), one(pick, ['counter', 'counter', member(pick)]), one(pick, INTEGERS)],
  hincrbyfloat: (pick) => [key(pick), one(pick, ['counter', 'counter', member(pick)]), one(pick, FLOATS)],
  hrandfield: (pick) => [key(pick), countOfAll(pick), ...one(pick, [[], ['WITHVALUES'], ['FOO']])],
  hscan: memberScan,
};

export const SET_MAKERS: Makers = {
  sadd: keyAndMembers,
  srem: keyAndMembers,
  smembers: oneKey,
  sismember: keyAndMember,
  smismember: keyAndMembers,
  scard: oneKey,
  spop: (pick) => [key(pick), pick(5) === 0 ? '-1' : countOfAll(pick)],
  srandmember: (pick) => [key(pick), countOfAll(pick)],
  smove: (pick) => [...twoKeys(pick), member(pick)],
  sinter: keys,
  sinterstore: (pick) => [key(pick), ...keys(pick)],
  sunion: keys,
  sunionstore: (pick) => [key(pick), ...keys(pick)],
  sdiff: keys,
  sdiffstore: (pick) => [key(pick), ...keys(pick)],
  sintercard: (pick) => {
    const sets = keys(pick);
    const limit = one(pick, [[], ['LIMIT', '0'], ['limit', '1'], ['LIMIT', '-1'], ['LIMIT', 'x'], ['LIMIT']]);
    return [pick(6) === 0 ? one(pick, ['0', '9', 'x']) : sets.length, ...sets, ...limit];
  },
  sscan: memberScan,
};

const listIndex = (pick: Pick): Word => (pick(8) === 0 ? one(pick, INTEGERS) : pick(14) - 7);
const listEnd = (pick: Pick): Word => one(pick, ['LEFT', 'LEFT', 'right', 'RIGHT', 'RIGHT', 'UP']);
const popCount = (pick: Pick): Word[] => one(pick, [[], [], ['0'], ['1'], ['2'], ['100'], ['-1'], ['x']]);

export const LIST_MAKERS: Makers = {
  lpush: keyAndMembers,
  rpush: keyAndMembers,
  lpushx: keyAndMembers,
  rpushx: keyAndMembers,
  lpop: (pick) => [key(pick), ...popCount(pick)],
  rpop: (pick) => [key(pick), ...popCount(pick)],
  llen: oneKey,
  lindex: (pick) => [key(pick), listIndex(pick)],
  lset: (pick) => [key(pick), listIndex(pick), member(pick)],
  lrange: (pick) => [key(pick), listIndex(pick), listIndex(pick)],
  ltrim: (pick) => [key(pick), one(pick, ['0', '0', listIndex(pick)]), one(pick, ['-1', listIndex(pick)])],
  lrem: (pick) => [key(pick), listIndex(pick), member(pick)],
  linsert: (pick) => [key(pick), one(pick, ['BEFORE', 'after', 'BESIDE']), member(pick), member(pick)],
  lpos: (pick) => [
    ...keyAndMember(pick),
    ...several(pick, () =>
      one(pick, [
        [],
        ['RANK', listIndex(pick)],
        ['COUNT', listIndex(pick)],
        ['maxlen', listIndex(pick)],
        ['COUNT'],
        ['FOO', '1'],
      ]),
    ).flat(),
  ],
  lmove: (pick) => [...twoKeys(pick), listEnd(pick), listEnd(pick)],
  rpoplpush: twoKeys,
  lmpop: (pick) => {
    const lists = keys(pick);
    const count = one(pick, [[], [], ['COUNT', '2'], ['count', '0'], ['COUNT', 'x'], ['COUNT']]);
    return [pick(6) === 0 ? one(pick, ['0', '9', 'x']) : lists.length, ...lists, listEnd(pick), ...count];
  },
};

const SCORES = ['0', '1', '1', '2', '-1', '1.5', '3e2', '0x10', 'inf', '-inf', '-0', 'nan', 'x', ' 1', ''];
const score = (pick: Pick): Word => one(pick, SCORES);
const bound = (pick: Pick): Word => `${one(pick, ['', '', '('])}${one(pick, SCORES)}`;
const memberBound = (pick: Pick): Word => one(pick, ['-', '+', '[a', '(a', '[b', '(c', '[', 'x', '']);
const limit = (pick: Pick): Word[] =>
  one(pick, [[], [], ['LIMIT', '0', '2'], ['limit', '1', '-1'], ['LIMIT', '-1', '2'], ['LIMIT', '1']]);
const withScores = (pick: Pick): Word[] => one(pick, [[], ['WITHSCORES'], ['withscores'], ['REV']]);
const setsFor = (pick: Pick, ...options: Word[][]): Word[] => {
  const sets = keys(pick);
  const count = pick(8) === 0 ? one(pick, ['0', '9', 'x']) : sets.length;
  return [count, ...sets, ...one(pick, [[], [], ...options, ['FOO']])];
};
const weights = (pick: Pick): Word[][] => [
  ['WEIGHTS', score(pick)],
  ['WEIGHTS', '2', '0.5'],
  ['AGGREGATE', one(pick, ['SUM', 'min', 'MAX', 'AVG'])],
];

export const SORTED_SET_MAKERS: Makers = {
  zadd: (pick) => [
    key(pick),
    ...several(pick, () => one(pick, [[], [], ['NX'], ['xx'], ['GT'], ['LT'], ['CH'], ['INCR']])).flat(),
    ...several(pick, () => [score(pick), member(pick)]).flat(),
  ],
  zincrby: (pick) => [key(pick), score(pick), member(pick)],
  zrem: keyAndMembers,
  zcard: oneKey,
  zscore: keyAndMember,
  zmscore: keyAndMembers,
  zrank: keyAndMember,
  zrevrank: keyAndMember,
  zcount: (pick) => [key(pick), bound(pick), bound(pick)],
  zrange: (pick) => [
    key(pick),
    ...(pick(2) === 0 ? [listIndex(pick), listIndex(pick)] : [bound(pick), bound(pick), 'BYSCORE']),
    ...limit(pick),
    ...withScores(pick),
  ],
  zrangestore: (pick) => [
    ...twoKeys(pick),
    ...(pick(2) === 0 ? [listIndex(pick), listIndex(pick)] : [bound(pick), bound(pick), 'byscore']),
    ...limit(pick),
  ],
  zrevrange: (pick) => [key(pick), listIndex(pick), listIndex(pick), ...withScores(pick)],
  zrangebyscore: (pick) => [key(pick), bound(pick), bound(pick), ...limit(pick), ...withScores(pick)],
  zrevrangebyscore: (pick) => [key(pick), bound(pick), bound(pick), ...withScores(pick), ...limit(pick)],
  zremrangebyrank: (pick) => [key(pick), listIndex(pick), listIndex(pick)],
  zremrangebyscore: (pick) => [key(pick), bound(pick), bound(pick)],
  // Ranges of members are defined where all have the same score, as under this key.
  zlexcount: (pick) => ['equal scores', memberBound(pick), memberBound(pick)],
  zrangebylex: (pick) => ['equal scores', memberBound(pick), memberBound(pick), ...limit(pick)],
  zrevrangebylex: (pick) => ['equal scores', memberBound(pick), memberBound(pick), ...limit(pick)],
  zremrangebylex: (pick) => ['equal scores', memberBound(pick), memberBound(pick)],
  zpopmin: (pick) => [key(pick), ...popCount(pick)],
  zpopmax: (pick) => [key(pick), ...popCount(pick)],
  zmpop: (pick) => {
    const [count, ...sets] = setsFor(pick);
    return [
      count!,
      ...sets,
      one(pick, ['MIN', 'max', 'MID']),
      ...one(pick, [[], ['COUNT', '2'], ['COUNT', '0']]),
    ];
  },
  zrandmember: (pick) => [key(pick), countOfAll(pick), ...one(pick, [[], ['WITHSCORES'], ['FOO']])],
  zscan: memberScan,
  zunion: (pick) => setsFor(pick, ['WITHSCORES'], ...weights(pick)),
  zinter: (pick) => setsFor(pick, ['WITHSCORES'], ...weights(pick)),
  zdiff: (pick) => setsFor(pick, ['WITHSCORES'], ...weights(pick)),
  zunionstore: (pick) => [key(pick), ...setsFor(pick, ...weights(pick))],
  zinterstore: (pick) => [key(pick), ...setsFor(pick, ...weights(pick))],
  zdiffstore: (pick) => [key(pick), ...setsFor(pick, ...weights(pick))],
  zintercard: (pick) => setsFor(pick, ['LIMIT', '0'], ['limit', '1'], ['LIMIT', '-1'], ['LIMIT']),
};
