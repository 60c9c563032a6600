/** Warnings with text from an application's users. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { emitErrorWarning, warn } from '../../src/client/known-options.js';

function recordWarnings(): (string | Error)[] {
  const warnings: (string | Error)[] = [];
  const spy = vi.spyOn(process, 'emitWarning').mockImplementation((warning) => void warnings.push(warning));
  onTestFinished(() => spy.mockRestore());
  return warnings;
}

test('a warning escapes line breaks, terminal codes and changes of direction', () => {
  const warnings = recordWarnings();
  warn('key a\nb\r\x1b[31m\u202e\u2028');
  expect(warnings).toEqual([String.raw`key a\u000ab\u000d\u001b[31m\u202e\u2028`]);
});

test('an error is emitted as it is, unless Node.js would print it on several lines', () => {
  const warnings = recordWarnings();
  const errors = [
    new Error('plain'),
    new Error('a\nb'),
    Object.assign(new Error('a'), { code: 'b\nc' }),
    Object.assign(new Error('a'), { detail: 'b' }),
  ];
  for (const error of errors) emitErrorWarning(error);
  expect(warnings[0]).toBe(errors[0]);
  expect(warnings.slice(1)).toMatchObject([
    { message: String.raw`Error: a\u000ab`, cause: errors[1] },
    { message: String.raw`Error: a; b\u000ac` },
    { message: 'Error: a; b' },
  ]);
});
