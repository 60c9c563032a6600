import { describe, expect, test } from 'vitest';
import { sealJson, unsealJson } from '../../src/base/encoding/sealed-json.js';

const VALUE = { format: 1, id: 'n1', weights: [1, 2.5], nested: { b: true, a: null } };
const read = (text: string | Buffer) => unsealJson('/data/x.json', Buffer.from(text), 'Put it back.');

describe('a JSON file with a checksum', () => {
  test('is read as it was written, also after it was reformatted', () => {
    const text = sealJson(VALUE).toString('utf8');
    expect(JSON.parse(text)).toMatchObject(VALUE);
    expect(read(text)).toEqual({ value: VALUE, isSealed: true });
    expect(read(JSON.stringify(JSON.parse(text), undefined, 2))).toEqual({ value: VALUE, isSealed: true });
    expect(read(`\uFEFF${text.replace('\n', '\r\n')}`)).toEqual({ value: VALUE, isSealed: true });
  });

  test('is refused by name, with its own remedy, when any digit or letter of a value has changed', () => {
    const text = sealJson(VALUE).toString('utf8');
    for (const [from, to] of [
      ['"format":1', '"format":2'],
      ['n1', 'n2'],
      ['2.5', '2.4'],
      ['true', 'tru'],
      [/.{3}"}\s*$/, '---"}'],
    ] as const)
      expect(() => read(text.replace(from, to))).toThrow(
        expect.objectContaining({
          code: 'DIRECTORY_DAMAGED',
          message: expect.stringContaining('/data/x.json'),
          remedy: 'Put it back.',
        }),
      );
  });

  test('may have none, as those of earlier versions; a value that is not an object is ignored', () => {
    expect(read('{"format":1}')).toEqual({ value: { format: 1 }, isSealed: false });
    for (const text of ['', 'null', '7', '{"for']) expect(read(text)).toBeUndefined();
  });
});
