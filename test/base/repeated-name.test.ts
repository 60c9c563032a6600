import { expect, test } from 'vitest';
import { RepeatedName } from '../../src/base/encoding/repeated-name.js';

const NAMES = ['', 'cart', 'cart', 'carts', 'car', 'cat', 'café', 'café', 'cafè', ''];

test('a name is not taken for the one before, also if one begins with the other', () => {
  const [writer, reader] = [new RepeatedName(), new RepeatedName()];
  expect(NAMES.map((name) => reader.decode(writer.encode(name)))).toEqual(NAMES);
});

test('a decoded name does not change when its packet is reused', () => {
  const [reader, packet] = [new RepeatedName(), Buffer.from('one')];
  reader.decode(packet);
  packet.write('two');
  expect(reader.decode(packet)).toBe('two');
});
