/**
 * Random commands on streams. Ids are explicit, because the two stores have different clocks, and times of delivery are days apart.
 *
 * Every store answers an approximate trim in its own way once a stream has lost entries, so those are compared in `streams.full.test.ts`.
 */
import type { Word } from '../../support/nodes/test-machine.js';
import { key, type Makers, mixCase, one, type Pick, several, VALUES } from './words.js';

const MAX = '18446744073709551615';
const ODD_IDS = [
  ...['0', '0-0', '0-1', '-', '+', '$', '>', '', 'x', '1-', '-1', '1-2-3', '1-x', ' 2', '+3', '04-01', '2 '],
  ...[`3-${MAX}`, '18446744073709551616', '1-18446744073709551616', '(1', '*@5'],
];
const DAY_MS = 86_400_000;

const stream = (pick: Pick): Word => (pick(12) === 0 ? key(pick) : one(pick, ['a', 'a', 'b']));
const group = (pick: Pick): Word => one(pick, ['g', 'g', 'g', 'g', 'other', '']);
const consumer = (pick: Pick): Word => one(pick, ['ada', 'bob', 'bo', '']);
const id = (pick: Pick): string =>
  pick(14) === 0 ? one(pick, ODD_IDS) : `${pick(9)}${one(pick, ['', '-0', '-1', '-2'])}`;
const ids = (pick: Pick): Word[] => several(pick, () => id(pick));
const bound = (pick: Pick, sign: string): Word =>
  one(pick, [
    sign,
    sign,
    sign,
    id(pick),
    id(pick),
    `(${id(pick)}`,
    one(pick, [`(${MAX}-${MAX}`, '(0-0', '(', `${MAX}-${MAX}`]),
  ]);
const number = (pick: Pick): Word =>
  pick(12) === 0 ? one(pick, ['-1', '-2', 'x', '9223372036854775807']) : pick(6);
const days = (pick: Pick): Word => one(pick, [0, 0, 0, 0, -5, DAY_MS / 2, 2.5 * DAY_MS, 'x']);
/** Picks a random subset of the options, and occasionally adds an invalid argument. */
const some = (pick: Pick, ...options: Word[][]): Word[] => [
  ...options.filter(() => pick(3) === 0).flat(),
  ...(pick(30) === 0 ? [one(pick, ['FOO', 'COUNT'])] : []),
];

function trimming(pick: Pick): Word[] {
  const sign = one(pick, [[], [], ['=']]);
  const threshold =
    pick(2) === 0
      ? [mixCase(pick, 'MAXLEN'), ...sign, pick(5) === 0 ? number(pick) : 3 + pick(9)]
      : ['MINID', ...sign, id(pick)];
  return [
    ...threshold,
    ...(pick(8) === 0
      ? one(pick, [
          ['LIMIT', number(pick)],
          ['MAXLEN', 1],
        ])
      : []),
  ];
}

function reading(pick: Pick, wanted: () => Word): Word[] {
  const streams = Array.from({ length: 1 + Math.floor(pick(5) / 4) }, () => stream(pick));
  const wrong =
    pick(20) === 0 ? one(pick, [['BLOCK', '-1'], ['BLOCK', 'x'], ['NOACK'], ['GROUP', 'g', 'ada']]) : [];
  return [
    ...some(pick, ['COUNT', number(pick)], ['count', 1]),
    ...wrong,
    'STREAMS',
    ...streams,
    ...streams.map(wanted),
  ];
}

export const STREAM_MAKERS: Makers = {
  xadd: (pick) => [
    stream(pick),
    ...(pick(8) === 0 ? ['NOMKSTREAM'] : []),
    ...(pick(8) === 0 ? trimming(pick) : []),
    pick(2) === 0 ? id(pick) : `${pick(9)}-*`,
    ...several(pick, () => [one(pick, ['f', 'f', '7']), one(pick, VALUES)]).flat(),
  ],
  xtrim: (pick) => [stream(pick), ...(pick(10) === 0 ? ['LIMIT', number(pick)] : trimming(pick))],
  xlen: (pick) => [stream(pick)],
  xrange: (pick) => [
    stream(pick),
    bound(pick, '-'),
    bound(pick, '+'),
    ...some(pick, ['COUNT', number(pick)]),
  ],
  xrevrange: (pick) => [
    stream(pick),
    bound(pick, '+'),
    bound(pick, '-'),
    ...some(pick, ['COUNT', number(pick)]),
  ],
  xdel: (pick) => [stream(pick), ...ids(pick)],
  xread: (pick) => reading(pick, () => id(pick)),
  xreadgroup: (pick) => [
    ...(pick(30) === 0 ? ['COUNT', 1, 'NOACK'] : ['GROUP', group(pick), consumer(pick)]),
    ...(pick(8) === 0 ? ['NOACK'] : []),
    ...reading(pick, () => one(pick, ['>', '>', '>', '0', id(pick)])),
  ],
  xgroup: (pick) => {
    const position = [
      one(pick, ['0', '0', '$', id(pick)]),
      ...some(pick, ['ENTRIESREAD', one(pick, [-2, -1, 0, 3, 'x'])]),
    ];
    const [name, ...rest] = one<Word[]>(pick, [
      ['CREATE', ...position],
      ['create', ...position, 'MKSTREAM'],
      ['CREATE', '0', 'MKSTREAM'],
      ['SETID', ...position],
      ['CREATECONSUMER', consumer(pick)],
      one(pick, [
        ['DELCONSUMER', consumer(pick)],
        ['DESTROY'],
        ['DELCONSUMER', consumer(pick)],
        ['HELP'],
        ['FOO'],
      ]),
    ]);
    return [name!, stream(pick), group(pick), ...rest];
  },
  xack: (pick) => [stream(pick), group(pick), ...ids(pick)],
  xpending: (pick) => [
    stream(pick),
    group(pick),
    ...(pick(3) === 0
      ? []
      : [
          ...some(pick, ['IDLE', days(pick)]),
          bound(pick, '-'),
          bound(pick, '+'),
          number(pick),
          ...some(pick, [consumer(pick)]),
        ]),
  ],
  xclaim: (pick) => [
    ...[stream(pick), group(pick), consumer(pick), days(pick), ...ids(pick), ...ids(pick)],
    ...some(
      pick,
      one(pick, [
        ['IDLE', one(pick, [DAY_MS, 3 * DAY_MS, -DAY_MS, 'x'])],
        ['TIME', one(pick, [1000 * DAY_MS, -3, 40_000 * DAY_MS])],
      ]),
      ['RETRYCOUNT', one(pick, [-1, 0, 7, 'x'])],
      ['FORCE'],
      ['justid'],
      ['LASTID', id(pick)],
    ),
  ],
  xautoclaim: (pick) => [
    ...[stream(pick), group(pick), consumer(pick), days(pick), bound(pick, '-')],
    ...some(pick, ['COUNT', number(pick)], ['JUSTID']),
  ],
  xinfo: (pick) =>
    one(pick, [
      ['STREAM', stream(pick)],
      ['stream', stream(pick), 'FULL', ...some(pick, ['COUNT', number(pick)])],
      ['STREAM', stream(pick), 'FULL'],
      ['GROUPS', stream(pick)],
      ['CONSUMERS', stream(pick), group(pick)],
      [one(pick, ['FOO', 'GROUPS', 'STREAM']), stream(pick), 'x'],
    ]),
  xsetid: (pick) => [
    stream(pick),
    id(pick),
    ...some(pick, ['ENTRIESADDED', one(pick, [-1, 0, 3, 40])], ['MAXDELETEDID', id(pick)]),
  ],
};

/** The reply of XINFO or XPENDING without what depends on the clock or on the layout in memory: times are in whole hours, counted from now. */
export function comparableInfo(reply: unknown, nowMs: number): unknown {
  if (!Array.isArray(reply)) return reply;
  const hours = (ms: number): number => Math.round(ms / 3_600_000) + 0;
  const isPendingEntry = typeof reply[0] === 'string' && /^\$\d+-\d+$/.test(reply[0]) && reply.length > 2;
  // Redis 7.0 lacks the active time of a consumer.
  const activeAt = reply.findIndex((item) => item === '$inactive' || item === '$active-time');
  if (activeAt >= 0) return comparableInfo(reply.toSpliced(activeAt, 2), nowMs);
  return reply.map((item: unknown, index) => {
    const name: unknown = reply[index - 1];
    if (typeof item !== 'number') return comparableInfo(item, nowMs);
    if (name === '$radix-tree-keys' || name === '$radix-tree-nodes') return 'some';
    const isTime =
      name === '$idle' || name === '$seen-time' || (isPendingEntry && index === reply.length - 2);
    if (!isTime) return item;
    return item > nowMs - 10 * DAY_MS ? `${hours(nowMs - item)} hours ago` : hours(item);
  });
}
