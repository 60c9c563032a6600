/**
 * Which nodes a certificate identifies.
 *
 * Certificates made by Quoin name the node in a URI, `quoin://CLUSTER/NODE`, which cannot be confused with the name of a host or
 * a person. Other certificates name the node's id as a DNS name or as their common name, exactly, and are valid for servers: so a
 * certificate that an authority has issued to a client identifies no node.
 */
import type { X509Certificate } from 'node:crypto';
import { QuoinError } from '../base/errors.js';

/** Purposes of a certificate (RFC 5280, 4.2.1.12); a certificate without any is valid for all. */
const SERVER_AUTHENTICATION = '1.3.6.1.5.5.7.3.1';
const CLIENT_AUTHENTICATION = '1.3.6.1.5.5.7.3.2';

// Node.js returns the extended key usage as `keyUsage`.
const isFor = (purpose: string, { keyUsage }: X509Certificate): boolean =>
  (keyUsage as readonly string[] | undefined)?.includes(purpose) ?? true;

const NODE_URI = 'URI:quoin://';

/** The alternative names of a certificate, as `DNS:n1` or `URI:quoin://quoin/n1`. */
function alternativeNames({ subjectAltName = '' }: X509Certificate): readonly string[] {
  // A name with a comma or a quote is quoted, as in JSON.
  return [...subjectAltName.matchAll(/([^:, ][^:,]*):("(?:[^"\\]|\\.)*"|[^,]*)/g)].map(
    ([, kind = '', value = '']) => `${kind}:${value}`,
  );
}

export function nodeUri(clusterName: string, node: string): string {
  return `quoin://${clusterName}/${node}`;
}

/** Matches a valid part of a DNS name. */
const LABEL = /^.{1,63}$/;

/**
 * Throws CONFIG_INVALID for a cluster that certificates cannot name: its name is the host of a URI, and Go's libraries reject the
 * whole certificate when that is not a valid DNS name.
 */
export function checkNameForCertificates(clusterName: string): void {
  if (clusterName.split('.').every((label) => LABEL.test(label))) return;
  throw new QuoinError(
    'CONFIG_INVALID',
    `a cluster with certificates cannot have the name '${clusterName}': each part between dots needs 1 to 63 characters`,
  );
}

/** Returns whether Quoin's own certificate authority issued this certificate to a node. */
export function isIssuedByQuoin(certificate: X509Certificate): boolean {
  return alternativeNames(certificate).some((name) => name.startsWith(NODE_URI));
}

/** Host names and addresses of a certificate. */
export function listCertifiedHosts(certificate: X509Certificate): readonly string[] {
  return alternativeNames(certificate).flatMap((name) => /^(?:DNS|IP Address):(.*)$/.exec(name)?.[1] ?? []);
}

/** Returns the ids of the nodes of this cluster that the certificate names. The set is empty if it is not a node's certificate. */
export function listCertifiedNodes(certificate: X509Certificate, clusterName: string): ReadonlySet<string> {
  if (!isFor(SERVER_AUTHENTICATION, certificate)) return new Set();
  const names = alternativeNames(certificate);
  const uris = names.filter((name) => name.startsWith(NODE_URI));
  if (uris.length > 0) {
    const own = `URI:${nodeUri(clusterName, '')}`;
    return new Set(uris.filter((uri) => uri.startsWith(own)).map((uri) => uri.slice(own.length)));
  }
  const hosts = names.filter((name) => name.startsWith('DNS:')).map((name) => name.slice('DNS:'.length));
  const commonName = /^CN=(.*)$/m.exec(certificate.subject)?.[1];
  return new Set(commonName === undefined ? hosts : [...hosts, commonName]);
}

/** Returns why other nodes would reject this certificate for this node, or undefined if they would accept it. */
export function checkNodeCertificate(
  node: string,
  clusterName: string,
  certificate: X509Certificate,
): string | undefined {
  if (!isFor(SERVER_AUTHENTICATION, certificate) || !isFor(CLIENT_AUTHENTICATION, certificate))
    return 'needs both serverAuth and clientAuth in its extended key usage';
  const names = listCertifiedNodes(certificate, clusterName);
  if (names.has(node)) return undefined;
  return `does not name this node, '${node}', but ${[...names].join(', ') || 'no node of this cluster'}`;
}
