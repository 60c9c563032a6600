/** Under Jest, the errors and promises of Node.js come from another realm than the one in which the package runs. */
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { runInNewContext } from 'node:vm';
import { expect, test } from 'vitest';
import { ROOT } from '../../bench/support/checkout.js';
import { asError, isError } from '../../src/base/errors.js';
import { findSystemError } from '../../src/env/system-errors.js';

test('an error of another realm is an error, and keeps its code', () => {
  const error: unknown = runInNewContext("Object.assign(new Error('no space'), { code: 'ENOSPC' })");
  expect(asError(error)).toBe(error);
  expect(findSystemError(error)?.name).toBe('ENOSPC');
  expect([error, { message: 'no error' }, undefined].map(isError)).toEqual([true, false, false]);
});

test("the code of an application's thread recognizes errors with isError", () => {
  const files = globSync('src/{base,client,config,embed,env,security,testing}/**/*.ts', { cwd: ROOT });
  const found = files.filter((file) => /instanceof Error\b/.test(readFileSync(join(ROOT, file), 'utf8')));
  expect(found).toEqual([join('src/base/errors.ts')]);
});

test('a browser without Error.isError tells errors from other values', () => {
  const descriptor = Object.getOwnPropertyDescriptor(Error, 'isError')!;
  Reflect.deleteProperty(Error, 'isError');
  try {
    expect([new Error('failed'), 'no error'].map(isError)).toEqual([true, false]);
  } finally {
    Object.defineProperty(Error, 'isError', descriptor);
  }
});

test('the client recognizes promises with isThenable', () => {
  const files = globSync('src/client/**/*.ts', { cwd: ROOT });
  expect(files.filter((file) => /instanceof Promise\b/.test(readFileSync(join(ROOT, file), 'utf8')))).toEqual(
    [],
  );
});
