/** The class `Quoin` of the entry `quoin`: `open` at the first call, with defaults that suit an application. */
import { QuoinError } from '../../base/errors.js';
import type { CallOptions } from '../../client/bucket/bucket.js';
import { KnownOptions } from '../../client/known-options.js';
import { BaseQuoin } from '../../client/lazy/base-quoin.js';
import { URL_OPTION_NAMES } from '../../client/lazy/url-quoin.js';
import { isClusterAddress, parseStoreLocation } from '../../client/open-url.js';
import type { Store } from '../../client/store.js';
import { parseDirectoryPath } from '../directory-path.js';
import type { OpenedStore } from '../directory-store.js';
import { NODE_OPTION_NAMES, type OpenOptions, open, openPath } from '../open.js';
import { checkStoreDirectory, ReopeningGuard } from './directory-checks.js';
import { DIRECTORY_LIFECYCLE } from './lifecycle.js';

const OPTIONS = new KnownOptions<OpenOptions>('Quoin', { ...URL_OPTION_NAMES, ...NODE_OPTION_NAMES });

function openWithDefaults(
  urlOrDirectory: string | URL,
  options: OpenOptions,
  workingDirectory: string,
  guard: ReopeningGuard,
): Promise<OpenedStore> {
  const location = parseStoreLocation(urlOrDirectory);
  if (isClusterAddress(location)) return open(location, options);
  const { listen, slack, cluster } = options;
  const opensPorts = listen !== undefined || slack !== undefined || (cluster?.join?.length ?? 0) > 0;
  const shared = options.shared ?? !opensPorts;
  const directory = checkStoreDirectory(parseDirectoryPath(location), workingDirectory);
  // Each bundle of a server has its own instance, whose first call is no response to a failure of the others.
  const mode = { holdsProcess: opensPorts, retiresFailed: !shared };
  return guard.open(directory, () => openPath(directory, { ...options, shared }, mode));
}

function hasBackup(store: Store): store is OpenedStore {
  return 'backup' in store;
}

/**
 * `new Quoin(urlOrDirectory, options)` declares a store, with the options of `open`. The first call opens it, and an idle store keeps
 * no process alive. A directory without ports is shared, and an unknown option is an error. See docs/develop/open.md.
 */
export class Quoin extends BaseQuoin implements OpenedStore {
  constructor(urlOrDirectory: string | URL, options: OpenOptions = {}) {
    OPTIONS.check(options);
    const own = { ...options };
    // A later `process.chdir` must not change which store the first call opens.
    const workingDirectory = process.cwd();
    const guard = new ReopeningGuard();
    super(urlOrDirectory, own, {
      open: () => openWithDefaults(urlOrDirectory, own, workingDirectory, guard),
      lifecycle: isClusterAddress(String(urlOrDirectory)) ? undefined : DIRECTORY_LIFECYCLE,
    });
  }

  backup(file: string | URL, options?: CallOptions): Promise<void> {
    return this.withStore((store) => {
      if (hasBackup(store)) return store.backup(file, options);
      throw new QuoinError('NOT_SUPPORTED', 'backup is for a store in a directory, and this is a test store');
    }, options);
  }
}
