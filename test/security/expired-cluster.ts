/** The files of a cluster whose certificates have expired. */
import { join } from 'node:path';
import { expect, vi } from 'vitest';
import { quoin } from '../cli/memory-io.js';
import { createTestDirectory } from '../support/test-directory.js';

export const DAY_MS = 86_400_000;

interface InitializedCluster {
  readonly dir: string;
  readonly ca: string;
  readonly nodes: readonly { readonly id: string; readonly configuration: string }[];
  readonly url: string;
  readonly password: string;
}

/** Runs `quoin init` with these flags, as if that had happened `ageDays` ago. */
export async function initInThePast(flags: readonly string[], ageDays = 366): Promise<InitializedCluster> {
  const dir = join(createTestDirectory(), 'cluster');
  const clock = vi.spyOn(Date, 'now').mockReturnValue(Date.now() - ageDays * DAY_MS);
  const { code, out, err } = await quoin(['init', '--dir', dir, '--json', ...flags]).finally(() =>
    clock.mockRestore(),
  );
  expect(code, err).toBe(0);
  return { ...(JSON.parse(out) as InitializedCluster), dir };
}
