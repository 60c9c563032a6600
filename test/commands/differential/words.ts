/** Arguments for random commands: few, so that commands hit the same keys, and many that are invalid. */

import { bytes, type Word } from '../../support/nodes/test-machine.js';
import { seededRandom } from '../../support/seeded-random.js';

export const KEYS: readonly Buffer[] = [
  ...['a', 'b', 'c', 'counter', 'float', '{tag}one', '{tag}two', '', 'a b', '*', '[x]', '\\'].map(bytes),
  Buffer.from([0, 1, 255, 13, 10]),
  Buffer.from([200, 0x2d, 201]),
];

export const INTEGERS: readonly string[] = [
  ...['0', '1', '-1', '5', '10', '100', '-100', '1000000', '9007199254740991', '9007199254740993'],
  ...['9223372036854775807', '-9223372036854775808', '9223372036854775808', '4611686018427387904'],
  ...[
    '-9223372036854775807',
    '-0',
    '+1',
    '01',
    ' 1',
    '1 ',
    '',
    'abc',
    '1.5',
    '1e3',
    '0x10',
    '18446744073709551616',
  ],
];

export const FLOATS: readonly string[] = [
  ...[
    '0',
    '1',
    '-1',
    '0.1',
    '0.2',
    '-0.3',
    '3.14159',
    '1e3',
    '1e-3',
    '1e17',
    '1.5e18',
    '123456789.123456789',
    '-0',
  ],
  ...[
    '1e-20',
    '1e4000',
    '1e4932',
    '1e5000',
    '1e-5000',
    'inf',
    '-inf',
    'infinity',
    'nan',
    '',
    'abc',
    ' 1',
    '1 ',
    '.5',
  ],
  ...['5.', '.', '1e', '0x1.8p1', '0xff', '+7', '--1', '0.30000000000000004', '100000000000000000000', '3.0'],
];

export const VALUES: readonly Buffer[] = [
  ...['', 'x', 'hello world', '12', '-7', '3.25', '9223372036854775806', '\0\0'].map(bytes),
  Buffer.from(Array.from({ length: 256 }, (_, i) => i)),
  Buffer.alloc(50, 0x79),
  Buffer.from('Ünïcode', 'utf8'),
];

export const PATTERNS: readonly Buffer[] = [
  ...[
    '*',
    '**',
    '?',
    'a*',
    '*b',
    '[abc]',
    '[^a]',
    '[a-c]*',
    '\\*',
    '[',
    '[^',
    'a[',
    '[]a]',
    '[a-',
    '\\',
    '',
    '*\\',
    '[\\]x]*',
  ],
  ...['{tag}*', '*o*e', '[c-a]', '?*', '*?*', '\\[x\\]'],
].map(bytes);

export type Pick = (bound: number) => number;

/** Whole numbers below a bound. */
export function generator(seed: number): Pick {
  const random = seededRandom(seed);
  return (bound) => (random() * 2 ** 32) % bound;
}

export function one<T>(pick: Pick, from: readonly T[]): T {
  return from[pick(from.length)]!;
}

/** For each command, a function that generates its arguments. */
export type Makers = Readonly<Record<string, (pick: Pick) => Word[]>>;

export function mixCase(pick: Pick, word: string): string {
  return pick(3) === 0 ? word.toLowerCase() : word;
}

export function several<T>(pick: Pick, make: () => T): T[] {
  return Array.from({ length: 1 + pick(4) }, make);
}

export const key = (pick: Pick): Word => one(pick, KEYS);
export const oneKey = (pick: Pick): Word[] => [key(pick)];
export const keys = (pick: Pick): Word[] => several(pick, () => key(pick));
export const keyAndValue = (pick: Pick): Word[] => [key(pick), one(pick, VALUES)];
export const twoKeys = (pick: Pick): Word[] => [key(pick), key(pick)];
