/** What the page does with text: formatting JSON, editing a value, folding keys and splitting a command. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { splitArguments } from '../../src/dashboard/command-line.js';
import { Draft } from '../../src/dashboard/draft.js';
import { compactJson, formatJson } from '../../src/dashboard/json-text.js';
import { foldKeys } from '../../src/dashboard/key-folders.js';

const encode = (text: string) => new TextEncoder().encode(text);

test('JSON is indented as JSON.stringify does it', async () => {
  await fc.assert(
    fc.property(fc.array(fc.jsonValue({ maxDepth: 4 })), (value) => {
      expect(formatJson(JSON.stringify(value))).toBe(JSON.stringify(value, undefined, 2));
      expect(compactJson(JSON.stringify(value, undefined, 2))).toBe(JSON.stringify(value));
    }),
  );
});

test('formatting keeps large integers, escapes and repeated names', () => {
  const text = '{"2":9007199254740993,"1":1.0,"1":"\\u00e9"}';
  expect(compactJson(formatJson(text) ?? '')).toBe(text);
});

test('text that is not JSON, or is nested very deeply, is not formatted', () => {
  for (const text of ['12', '{a}', '', '['.repeat(1000) + ']'.repeat(1000)])
    expect(formatJson(text)).toBeUndefined();
});

test('a value that is only shown in other forms keeps its bytes', () => {
  const bytes = encode('{"a": 1}');
  const draft = new Draft(bytes);
  expect([draft.form.value, draft.text.value]).toEqual(['json', '{\n  "a": 1\n}']);
  for (const form of ['hex', 'text', 'json'] as const) draft.show(form);
  expect([draft.bytes.value, draft.isChanged]).toEqual([bytes, false]);
});

test('edited JSON is saved on one line if it was stored so, and invalid JSON only as text', () => {
  const draft = new Draft(encode('{"a":1}'));
  draft.text.value = '{\n  "a": 2\n}';
  expect(draft.bytes.value).toEqual(encode('{"a":2}'));
  draft.text.value = '{"a"';
  expect(draft.bytes.value).toBeUndefined();
  draft.show('text');
  expect(draft.bytes.value).toEqual(encode('{"a"'));
});

test('keys fold at the next colon, and folders that need no click are skipped', () => {
  const keys = [
    'top',
    'bull:mail:1',
    'bull:mail:2',
    'bull:mail:2:lock',
    'only:one',
    ':a',
    ':b',
    'big:x:1',
    'big:x:2',
  ];
  expect(foldKeys(keys, '', (folder) => folder === 'big:')).toEqual([
    { name: ':', count: 2 },
    { name: 'big:', count: 2, isPartial: true },
    { name: 'bull:mail:', count: 3 },
    { name: 'only:one' },
    { name: 'top' },
  ]);
});

test('a line splits at spaces outside quotes', () => {
  expect(splitArguments(String.raw` SET  "a b\n\u001b\"" 'it\'s \n' {"à":1} "" "\xff" `)).toEqual([
    ...['SET', 'a b\n\u001b"', "it's \\n", '{"à":1}', ''],
    { base64: '/w==' },
  ]);
  for (const line of ['GET "a', "GET 'a'b"]) expect(() => splitArguments(line)).toThrow('quote');
});
