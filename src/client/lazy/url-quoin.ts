/** The class `Quoin` and the function `open` of `quoin/client`. */
import { CONNECT_OPTION_NAMES } from '../client.js';
import { KnownOptions } from '../known-options.js';
import { type OpenUrlOptions, openUrl } from '../open-url.js';
import { BaseQuoin } from './base-quoin.js';

const { nodes: _, ...CLIENT_OPTION_NAMES } = CONNECT_OPTION_NAMES;
export const URL_OPTION_NAMES = { ...CLIENT_OPTION_NAMES, buckets: true } as const;
const OPTIONS = new KnownOptions<OpenUrlOptions>('Quoin', URL_OPTION_NAMES);

/** `new Quoin(url, options)` declares the cluster at a URL. The first call connects. */
export class UrlQuoin extends BaseQuoin {
  constructor(url: string | URL, options: OpenUrlOptions = {}) {
    OPTIONS.check(options);
    const own = { ...options };
    super(url, own, { open: () => openUrl(url, own), location: String(url) });
  }
}

/** Resolves to a `Quoin` that is ready. Unless `buckets` is given, the first call connects. */
export async function openUrlQuoin(url: string | URL, options?: OpenUrlOptions): Promise<UrlQuoin> {
  const db = new UrlQuoin(url, options);
  await db.ready();
  return db;
}
