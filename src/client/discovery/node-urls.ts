/**
 * Addresses of nodes as people type them, the same for `connect` and for the command line (`--url`, `QUOIN_URL`):
 * `redis://host:port`, `http://host:port`, with TLS `rediss://` and `https://`, several separated by commas. An address without a
 * scheme is one of the Redis protocol.
 */

import { QuoinError } from '../../base/errors.js';
import { formatAddress } from '../../base/network/address.js';
import { parseUrlLogin, percentDecode } from '../transport/login.js';
import type { NodeAddress } from './node-selector.js';
import { ENCODED_LOGIN, isLoginCut, withoutLogin } from './url-credentials.js';

const DEFAULT_REDIS_PORT = 7001;
/** The parser of URLs accepts nearly any text as the host of `redis://`, such as `password=secret`. */
const HOST = /^([\w.-]*|\[[\da-f:.]+\])$/i;
const SCHEMES = 'redis://, rediss://, http:// or https://';

export interface TypedNode extends NodeAddress {
  readonly username: string;
  readonly password: string;
  readonly isHttp: boolean;
  readonly isSecure: boolean;
  /** The name of a bucket, or its number, as the path of a Redis address gives it. */
  readonly bucket: string | undefined;
}

function invalidUrl(text: string, problem: string): QuoinError {
  // A password may also be in a query or setting, or in the place of the port if the host is missing.
  const shown = withoutLogin(text).replace(/([?#=;\s]|:(?!\/\/|\d{1,5}(\/|$))).+/s, '$1…');
  return new QuoinError('WRONG_ARGUMENTS', `'${shown}' ${problem}`);
}

/** A comma separates addresses, except in the password of an HTTP address that is the only address. */
function splitUrls(text: string): readonly string[] {
  if (/^https?:\/\/[^/?#\\]*@[^,]*$/i.test(text)) return [text];
  return text
    .split(',')
    .map((part) => part.trim())
    .filter((part) => part !== '');
}

/** Throws if a password contains an unescaped character that cuts the URL short. In a list of addresses that includes the comma. */
function checkLogins(urls: readonly string[]): void {
  const isCut = urls.some((url, index) => {
    const isBeforeRest = /^[^/]*@/.test(urls[index + 1] ?? '') && !URL.canParse(withScheme(url, false));
    return isLoginCut(url) || isBeforeRest;
  });
  if (isCut) throw new QuoinError('WRONG_ARGUMENTS', ENCODED_LOGIN);
}

function withScheme(text: string, isSecure: boolean): string {
  return text.includes('://') ? text : `${isSecure ? 'rediss' : 'redis'}://${text}`;
}

/** Other clients take settings from the query. Ignoring most is harmless, but these two would mean other data or no encryption. */
function checkQuery(text: string, { searchParams, protocol, pathname }: URL): void {
  if ((searchParams.get('db') ?? '0') !== '0' && pathname.length <= 1)
    throw invalidUrl(text, 'must name its bucket in the path, as in redis://host:7001/sessions');
  const tls = searchParams.get('tls') ?? searchParams.get('ssl') ?? 'false';
  if (protocol !== 'rediss:' && !/^(false|0|no|off|)$/i.test(tls))
    throw invalidUrl(text, 'must begin with rediss:// to use TLS');
}

function parseTypedNode(text: string, isSecure: boolean): TypedNode {
  const typed = withScheme(text, isSecure);
  if (!URL.canParse(typed) || !HOST.test(new URL(typed).hostname))
    throw invalidUrl(text, 'is not a valid address, such as redis://127.0.0.1:7001');
  const url = new URL(typed);
  const { protocol, hostname, pathname, search, hash } = url;
  if (!/^(rediss?|https?):$/.test(protocol)) throw invalidUrl(text, `must begin with ${SCHEMES}`);
  const isHttp = protocol.startsWith('http');
  if (isHttp && (pathname !== '/' || search !== '' || hash !== ''))
    throw invalidUrl(text, 'must end with the port: an HTTP address has no path here');
  const isEncrypted = protocol === 'rediss:' || protocol === 'https:';
  checkQuery(text, url);
  const path = percentDecode(pathname.replace(/^\//, ''));
  // An IPv6 address has brackets in a URL, but nowhere else.
  const host = hostname === '' ? '127.0.0.1' : hostname.replace(/^\[(.*)\]$/, '$1');
  const defaultPort = isHttp ? (isEncrypted ? 443 : 80) : DEFAULT_REDIS_PORT;
  const port = url.port === '' ? defaultPort : Number(url.port);
  return {
    url: isHttp ? url.origin : `${isEncrypted ? 'rediss' : 'redis'}://${formatAddress(host, port)}`,
    host,
    port,
    ...parseUrlLogin(url),
    isHttp,
    isSecure: isEncrypted,
    bucket: path === '' ? undefined : path,
  };
}

/** `isSecure` makes addresses without a scheme use TLS. Throws WRONG_ARGUMENTS. */
export function readNodeUrls(text: string, isSecure: boolean): readonly TypedNode[] {
  const parts = splitUrls(text);
  checkLogins(parts);
  return parts.map((part) => parseTypedNode(part, isSecure));
}
