/** The class `Quoin` of the entry `quoin`, for a directory or a URL. */
import { resolve } from 'node:path';
import { QuoinError } from '../../base/errors.js';
import type { CallOptions } from '../../client/bucket/bucket.js';
import { KnownOptions } from '../../client/known-options.js';
import { BaseQuoin } from '../../client/lazy/base-quoin.js';
import { URL_OPTION_NAMES } from '../../client/lazy/url-quoin.js';
import { isClusterAddress, parseStoreLocation } from '../../client/open-url.js';
import type { Store } from '../../client/store.js';
import { holdsStore, parseDirectoryPath, toPath } from '../directory-path.js';
import type { OpenedStore } from '../directory-store.js';
import { NODE_OPTION_NAMES, type OpenOptions, openLocation } from './open-location.js';
import { holdProcess } from './process-end.js';

const OPTIONS = new KnownOptions<OpenOptions>('Quoin', { ...URL_OPTION_NAMES, ...NODE_OPTION_NAMES });
/** The results of `open`. A program may call that in response to a failure, whereas each bundle of a server has its own `Quoin`. */
export const EXPLICITLY_OPENED = new WeakSet<Quoin>();

function hasBackup(store: Store): store is OpenedStore {
  return 'backup' in store;
}

function checkStoreExists(location: string | URL, workingDirectory: string): void {
  const path = parseDirectoryPath(parseStoreLocation(location), workingDirectory);
  const directory = resolve(workingDirectory, path);
  if (!holdsStore(directory))
    throw new QuoinError('FOREIGN_DIRECTORY', `${directory} holds no store, so there is nothing to back up`, {
      remedy: "Run the script in the application's folder, or name the store by its absolute path.",
    });
}

/**
 * `new Quoin(urlOrDirectory, options)` declares a store. The first call opens it, and an idle store keeps no process alive. A missing
 * directory is created, and one without ports is shared. See docs/develop/open.md.
 */
export class Quoin extends BaseQuoin implements OpenedStore {
  constructor(urlOrDirectory: string | URL, options: OpenOptions = {}) {
    OPTIONS.check(options);
    const own = { ...options };
    // A later `process.chdir` must not change which store the first call opens.
    const workingDirectory = process.cwd();
    const text = String(urlOrDirectory);
    super(urlOrDirectory, own, {
      open: () => openLocation(urlOrDirectory, own, workingDirectory, EXPLICITLY_OPENED.has(this)),
      ...(isClusterAddress(text)
        ? { location: text }
        : {
            location: resolve(workingDirectory, toPath(text) ?? text),
            hold: holdProcess,
            checkExists: () => checkStoreExists(urlOrDirectory, workingDirectory),
          }),
    });
  }

  backup(file: string | URL, options?: CallOptions): Promise<void> {
    const write = (store: Store): Promise<void> => {
      if (hasBackup(store)) return store.backup(file, options);
      throw new QuoinError(
        'NOT_SUPPORTED',
        'backup is for a store in a directory, and this one is at a URL or in a test',
        {
          remedy: 'Run `quoin backup FILE --url URL`.',
        },
      );
    };
    return this.withStore(write, options, { mustExist: true });
  }
}
