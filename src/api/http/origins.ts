/**
 * Protects against web pages of other origins. A browser sends requests for every page that it shows, also to addresses that only
 * its user can reach and with stored passwords, but it marks them.
 *
 * - A request that changes something is refused when its page has another origin: `Sec-Fetch-Site` (Fetch Metadata) says so, or
 *   `Origin` or `Referer` names another host than the request does. Other programs do not send these headers, and browsers do not
 *   send them for typed addresses.
 * - A page can make its own name point to this machine (DNS rebinding), and then has the same origin. So browsers on this machine
 *   are refused when `Host` is an unknown name that can exist in public DNS. Addresses, `localhost` and service names without dots
 *   or with endings such as `.internal` cannot.
 *
 * Only pages of the origins in `security.origins` can read answers (CORS).
 */
import type { IncomingMessage } from 'node:http';
import { isIP } from 'node:net';
import { hostname } from 'node:os';
import { QuoinError } from '../../base/errors.js';
import { isLoopbackEnd } from '../../base/network/address.js';

export interface OriginRules {
  /** Trusted origins, such as `https://console.example.com`. Their pages act with the full rights of their users. */
  readonly origins: readonly string[];
  /** Further names under which browsers reach this node. */
  readonly hosts: readonly string[];
}

export const SAME_ORIGIN_ONLY: OriginRules = { origins: [], hosts: [] };

/** Endings of names that cannot be registered (RFC 6761, RFC 6762, RFC 8375, and what networks use inside). */
const PRIVATE_NAME =
  /^[^.]+$|\.(localhost|local|internal|intranet|lan|home|corp|private|test|home\.arpa|svc)$/;

function normalizeHeader(header: string | readonly string[] | undefined): string | undefined {
  return typeof header === 'string' ? header.trim().toLowerCase() : header?.[0]?.trim().toLowerCase();
}

/** Returns the host and port of a URL or a `Host` header, or undefined if there is none. */
function parseHost(text: string | undefined): string | undefined {
  if (text === undefined) return undefined;
  const url = text.includes('://') ? text : `http://${text}`;
  return URL.canParse(url) ? new URL(url).host : undefined;
}

/** Returns whether the request comes from a page that this node did not serve. */
function isCrossOrigin({ headers }: IncomingMessage): boolean {
  const site = normalizeHeader(headers['sec-fetch-site']);
  if (site !== undefined) return site !== 'same-origin' && site !== 'none';
  const page = normalizeHeader(headers.origin) ?? normalizeHeader(headers.referer);
  if (page === undefined) return false;
  // A proxy in front may have changed `Host`. A page cannot send `X-Forwarded-Host` to another origin without a preflight request.
  const own = [normalizeHeader(headers['x-forwarded-host']), normalizeHeader(headers.host)].map(parseHost);
  const from = parseHost(page);
  return from === undefined || !own.includes(from);
}

/** Throws CROSS_ORIGIN if the request comes from a page of an untrusted origin. Called for requests that change something. */
export function checkOrigin(request: IncomingMessage, { origins }: OriginRules): void {
  const origin = normalizeHeader(request.headers.origin);
  if (origin !== undefined && origins.includes(origin)) return;
  if (!isCrossOrigin(request)) return;
  throw new QuoinError(
    'CROSS_ORIGIN',
    `a web page of ${origin ?? 'another origin'} must not change anything here`,
  );
}

function isFromBrowser({ headers }: IncomingMessage): boolean {
  return (
    headers['sec-fetch-site'] !== undefined ||
    headers.origin !== undefined ||
    /^mozilla\//i.test(headers['user-agent'] ?? '') ||
    (headers['accept-language'] ?? '*') !== '*'
  );
}

/**
 * Guards against DNS rebinding: throws CROSS_ORIGIN if a local browser uses an unknown public host name. `isKnown` returns
 * whether a host name belongs to a node.
 */
export function checkHostName(
  request: IncomingMessage,
  { hosts }: OriginRules,
  isKnown: (host: string) => boolean,
): void {
  if (!isLoopbackEnd(request.socket.localAddress) || !isFromBrowser(request)) return;
  const text = normalizeHeader(request.headers.host) ?? '';
  const name = URL.canParse(`http://${text}`) ? new URL(`http://${text}`).hostname.replace(/\.$/, '') : '';
  if (name === '' || name.startsWith('[') || isIP(name) !== 0 || PRIVATE_NAME.test(name)) return;
  if (hosts.includes(name) || name === hostname().toLowerCase() || isKnown(name)) return;
  throw new QuoinError('CROSS_ORIGIN', `${name} is not a known host name of this node`, {
    remedy: 'When browsers reach it by this name, list it in security.hosts.',
  });
}

/** Headers that let pages of allowed origins read the answer (Fetch, CORS protocol). */
export function corsHeaders(
  { headers, method }: IncomingMessage,
  { origins }: OriginRules,
): Readonly<Record<string, string>> {
  const { origin } = headers;
  if (origin === undefined || !origins.includes(origin.toLowerCase())) return {};
  const allowed = { 'access-control-allow-origin': origin, vary: 'origin' };
  if (method !== 'OPTIONS')
    return {
      ...allowed,
      'access-control-expose-headers': 'etag, quoin-ttl, quoin-expires-at, quoin-time, location',
    };
  return {
    ...allowed,
    'access-control-allow-methods': 'GET, HEAD, PUT, POST, PATCH, DELETE',
    'access-control-allow-headers': normalizeHeader(headers['access-control-request-headers']) ?? '',
    'access-control-max-age': '600',
  };
}
