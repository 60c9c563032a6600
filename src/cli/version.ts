/** Finds the version in the `package.json` of the package, whether the program runs from the sources or from the build. */
import { existsSync, readFileSync } from 'node:fs';
import { sourceUrl } from '../base/source-folder.js';

export function packageVersion(): string {
  for (const path of ['../package.json', '../../package.json']) {
    const url = sourceUrl(path);
    if (!existsSync(url)) continue;
    const { version }: { readonly version?: unknown } = JSON.parse(readFileSync(url, 'utf8')) as object;
    if (typeof version === 'string') return version;
  }
  return '0.0.0';
}
