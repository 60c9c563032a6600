/**
 * `host:port` addresses, the one place that reads and writes them: `127.0.0.1:7001`, `db-1.example:7001`, `[::1]:7001`. Port 0
 * asks the system for a free port.
 *
 * Nodes find each other by comparing addresses as text, so every address has one spelling inside Quoin: host names in lower case,
 * IPv6 as in RFC 5952 (lower case, the longest run of zeros as `::`), in brackets before a port.
 */

export interface HostAndPort {
  /** Without brackets. */
  readonly host: string;
  readonly port: number;
}

const HOST_NAME = /^[A-Za-z0-9_]([A-Za-z0-9_.-]{0,252})$/;
/** An address and the zone that link-local ones need (`fe80::1%eth0`). */
const IPV6 = /^(?=[^:]*:[^:]*:)([0-9A-Fa-f:.]+)(%[A-Za-z0-9_.-]+)?$/;

/** Returns the canonical form of a host, without brackets (`[::1]` becomes `::1`), or undefined if the text is not a host. */
export function normalizeHost(text: string): string | undefined {
  const host = withoutBrackets(text);
  if (host === text && HOST_NAME.test(host)) return host.toLowerCase();
  const [, address, zone = ''] = IPV6.exec(host) ?? [];
  if (address === undefined) return undefined;
  try {
    return `${withoutBrackets(new URL(`http://[${address}]`).hostname)}${zone}`;
  } catch {
    return undefined;
  }
}

function withoutBrackets(host: string): string {
  return host.startsWith('[') && host.endsWith(']') ? host.slice(1, -1) : host;
}

/** The parts of an address that a person has written; undefined when the text is not a valid address. */
export function parseAddress(text: string): HostAndPort | undefined {
  const match = /^(\[[^\]]+\]|[^:[\]]+):(\d{1,5})$/.exec(text);
  const host = normalizeHost(match?.[1] ?? '');
  const port = Number(match?.[2]);
  return host === undefined || port > 65535 ? undefined : { host, port };
}

/**
 * The parts of an address that a node has written, for instance in a cluster map. Maps of earlier versions may have IPv6 without
 * brackets, so the last colon separates the port.
 */
export function splitAddress(address: string): HostAndPort {
  const colon = address.lastIndexOf(':');
  return { host: withoutBrackets(address.slice(0, colon)), port: Number(address.slice(colon + 1)) };
}

export function formatAddress(host: string, port: number): string {
  return host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`;
}

/** An address as Redis writes it in MOVED and CLUSTER NODES: IPv6 without brackets (`::1:7001`). */
export function formatRedisAddress(address: string): string {
  const { host, port } = splitAddress(address);
  return `${host}:${port}`;
}

/** True for the hosts that mean 'every interface', which a client cannot dial. */
export function isWildcardHost(host: string): boolean {
  return host === '0.0.0.0' || host === '::' || host === '0';
}

/**
 * Returns whether a normalized host can name a machine. No spelling of a wildcard does, nor an IPv4 address with a part above 255,
 * nor a lone port, which the resolver reads as an address in 0.0.0.0/8.
 */
export function isDialableHost(host: string): boolean {
  if (host.includes(':')) return host !== '::' && host !== '::ffff:0:0';
  const url = `http://${host}`;
  return URL.canParse(url) ? !/^0(\.\d+){3}$/.test(new URL(url).hostname) : !/^\d+(\.\d*)+$/.test(host);
}

/** True for hosts that always mean the dialling machine itself. */
export function isLoopbackHost(host: string): boolean {
  return host === 'localhost' || host === '::1' || /^127\.\d+\.\d+\.\d+$/.test(host);
}

/** Like `isLoopbackHost`, for an end of a socket. A server that also listens for IPv6 sees IPv4 addresses as `::ffff:127.0.0.1`. */
export function isLoopbackEnd(host = ''): boolean {
  return isLoopbackHost(host.replace(/^::ffff:/i, ''));
}

/** Compares two `host:port`. An IPv4 address looks different to a server that also listens for IPv6. */
export function isSameAddress(one: string, other: string): boolean {
  const [plain, otherPlain] = [one, other].map((address) => address.replace(/^\[?::ffff:([\d.]+)\]?/, '$1'));
  return plain === otherPlain;
}
