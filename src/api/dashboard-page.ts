/** The dashboard's page and its HTTP headers, for nodes and `quoin dashboard`. */
import { createHash } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { QuoinError } from '../base/errors.js';
import { sourceUrl } from '../base/source-folder.js';

/** Made by the build (`scripts/dashboard.mjs`): one file with its script and its style. */
const PAGE = 'dashboard/page.html';

export interface DashboardPage {
  readonly html: Buffer;
  readonly entityTag: string;
  readonly headers: Readonly<Record<string, string>>;
}

const sha256 = (text: string | Buffer): string => createHash('sha256').update(text).digest('base64');

/**
 * Builds the Content-Security-Policy: the page may use only its own script and style, and connect only to the node that served
 * it. Anything injected into it, for example through user data, has no effect.
 */
function policyFor(html: string): string {
  const hashes = (tag: string): string =>
    [...html.matchAll(new RegExp(`<${tag}[^>]*>([^]*?)</${tag}>`, 'g'))]
      .map(([, text = '']) => `'sha256-${sha256(text)}'`)
      .join(' ');
  return [
    "default-src 'none'",
    `script-src ${hashes('script')}`,
    `style-src ${hashes('style')}`,
    "connect-src 'self'",
    'img-src data:',
    "base-uri 'none'",
    "form-action 'none'",
    "frame-ancestors 'none'",
  ].join('; ');
}

export async function readDashboardPage(): Promise<DashboardPage> {
  const html = await readFile(sourceUrl(PAGE)).catch((cause: unknown) => {
    throw new QuoinError('NOT_FOUND', 'the dashboard has not been built', {
      cause,
      remedy: 'Run `npm run build`.',
    });
  });
  const entityTag = `"${sha256(html).slice(0, 22)}"`;
  const headers = {
    etag: entityTag,
    'cache-control': 'no-cache',
    'content-security-policy': policyFor(html.toString()),
    'referrer-policy': 'no-referrer',
    'cross-origin-opener-policy': 'same-origin',
  };
  return { html, entityTag, headers };
}
