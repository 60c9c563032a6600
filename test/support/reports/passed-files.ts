/** Records each test file as soon as it has passed, so that an interrupted `npm run test:release` can be resumed. */
import { appendFileSync, existsSync, readFileSync, writeFileSync } from 'node:fs';
import type { Reporter } from 'vitest/node';

/** This variable names the record for the test runner. */
export const PASSED_FILES_VARIABLE = 'QUOIN_PASSED_FILES';

export function readPassedFiles(record: string): string[] {
  return existsSync(record) ? readFileSync(record, 'utf8').split('\n').slice(0, -1) : [];
}

export class PassedFiles implements Reporter {
  readonly #record: string;
  readonly #passedEarlier: readonly string[];

  constructor(record: string) {
    this.#record = record;
    this.#passedEarlier = readPassedFiles(record);
  }

  onTestModuleEnd(module: { readonly relativeModuleId: string; state(): string }): void {
    if (module.state() === 'passed') appendFileSync(this.#record, `${module.relativeModuleId}\n`);
  }

  /** An error outside of the tests can come from any file of the run, so none of them counts. */
  onTestRunEnd(_modules: readonly unknown[], unhandled: readonly unknown[]): void {
    if (unhandled.length > 0)
      writeFileSync(this.#record, this.#passedEarlier.map((path) => `${path}\n`).join(''));
  }
}
