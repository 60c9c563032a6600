/** How a client speaks to nodes whose ports need TLS. */
import { builtinModule } from '../platform.js';

/** Certificates and keys in PEM format. */
export interface TlsOptions {
  /** Certificate of the authority that has issued those of the nodes. Default: the authorities that Node.js knows. */
  readonly ca?: string | Buffer;
  /** The client's own certificate and key, for nodes that ask for one. */
  readonly cert?: string | Buffer;
  readonly key?: string | Buffer;
}

export function httpScheme(tls: TlsOptions | undefined): 'http' | 'https' {
  return tls === undefined ? 'http' : 'https';
}

/** Returns the SNI name for the handshake. An IP address is not a valid server name. */
export function serverName(host: string): { readonly servername?: string } {
  return builtinModule('node:net')?.isIP(host) === 0 ? { servername: host } : {};
}

/** Returns the code of a system error. The `code` of a `DOMException`, such as a timeout, is a number. */
function getSystemCode(error: Error): string | undefined {
  return 'code' in error && typeof error.code === 'string' ? error.code : undefined;
}

/** Why a connection failed. */
export function connectionProblem(error: Error): string {
  // A host with several addresses fails with an empty message and a list of reasons.
  if (error.message === '') return getSystemCode(error) ?? error.name;
  // OpenSSL: `0A00010B:SSL routines:ssl3_get_record:wrong version number:../deps/openssl/ssl/record/ssl3_record.c:350:`
  const [, reason] = /:SSL routines:[^:]*:([^:]+):/.exec(error.message) ?? [];
  return reason === undefined ? error.message : `the TLS handshake failed: ${reason}`;
}

/** Returns the remedy for a rejected certificate or a port without TLS, or undefined for other errors. */
export function tlsRemedy(error: Error): string | undefined {
  const code = getSystemCode(error) ?? '';
  if (/CERT|ISSUER|SIGNATURE/.test(code))
    return "Name the certificate of the nodes' authority with the option ca, and a host that their certificates name.";
  if (code === 'EPROTO' || code.startsWith('ERR_SSL'))
    return 'Check that the node speaks TLS at this port (security.tls).';
  return undefined;
}
