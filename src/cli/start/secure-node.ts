/**
 * The files that a node of a secure cluster starts with: its configuration, its certificate with the private key, and the
 * certificate of the authority.
 */
import { createPublicKey, type KeyObject } from 'node:crypto';
import { dirname, join, resolve } from 'node:path';
import { stringify } from 'yaml';
import { formatAddress, isLoopbackHost } from '../../base/network/address.js';
import { makeOwnedDirectory, writeDurableFile } from '../../env/real/permissions.js';
import { type Authority, writeSecret } from '../../security/authority.js';
import { keyPem, newKey } from '../../security/issue.js';
import type { ShardDescription } from '../../topology/static/shards.js';
import { escapePath } from './paths.js';

export const CONFIGURATION_FILE = 'quoin.yaml';
export const CERTIFICATE_FILE = 'node.pem';
export const AUTHORITY_FILE = 'ca.crt';
export const AUTHORITY_DIRECTORY = 'authority';

export interface SecureNode {
  readonly id: string;
  /** The host by which clients and other nodes reach this node. */
  readonly host: string;
  readonly listen: { readonly resp: string; readonly http: string; readonly grpc: string };
  readonly dataDir: string;
  readonly clusterName: string;
  /** Addresses at which the nodes of the cluster listen for each other. */
  readonly join: readonly string[];
  /** The shards of a sharded store, from which its nodes take all addresses. */
  readonly shards?: readonly ShardDescription[];
  /** Whether this node signs the certificates of the cluster. */
  readonly hasAuthority: boolean;
  /** The administrator's password, hashed. Only the first nodes have it: later ones get the users from the cluster. */
  readonly passwordHash?: string;
}

export const DEFAULT_RESP_PORT = 7001;
const HTTP_OFFSET = 1000;
export const GRPC_OFFSET = 2000;

/** Returns the addresses to listen on: only loopback if the node is reached there, else all interfaces. */
export function computeListenAddresses(host: string, respPort: number): SecureNode['listen'] {
  const everywhere = host.includes(':') ? '::' : '0.0.0.0';
  const at = (port: number): string => formatAddress(isLoopbackHost(host) ? host : everywhere, port);
  return { resp: at(respPort), http: at(respPort + HTTP_OFFSET), grpc: at(respPort + GRPC_OFFSET) };
}

export const ADMINISTRATOR = 'admin';

/** The administrator as an entry of `security.users`. */
export const administrator = (passwordHash: string): object => ({
  name: ADMINISTRATOR,
  passwordHash,
  rules: '~* &* +@all',
});

export function configurationText(node: SecureNode): string {
  const { id, host, listen, dataDir, clusterName, join, shards, hasAuthority, passwordHash } = node;
  const tls = {
    cert: CERTIFICATE_FILE,
    ca: AUTHORITY_FILE,
    ...(hasAuthority ? { authority: AUTHORITY_DIRECTORY } : {}),
  };
  const network =
    shards === undefined
      ? { listen, advertise: host, cluster: { name: clusterName, join } }
      : { cluster: { name: clusterName, topology: 'static', shards } };
  return stringify({
    node: { id, dataDir },
    ...network,
    security: { tls, ...(passwordHash === undefined ? {} : { users: [administrator(passwordHash)] }) },
  });
}

/** Nodes on this machine keep their data in `directory`, which belongs to the node. */
export function chooseDataDirectory(id: string, host: string, directory: string): string {
  return isLoopbackHost(host) ? escapePath(resolve(directory, 'data')) : `~/.quoin/${id}`;
}

/** Makes a new certificate for a node, with its key. */
export function newCertificate(authority: Authority, id: string, host: string): string {
  const key = newKey();
  return certificateText(key, authority.issue(id, [host], createPublicKey(key)));
}

/** Key and certificate are in one file, so that a crash cannot leave one without the other. */
export function certificateText(key: KeyObject, certificate: string): string {
  return keyPem(key) + certificate;
}

/**
 * Writes the files of a node into the directory of `file`, the configuration. The configuration is written last, and an existing
 * one is not replaced.
 */
export function writeNodeFiles(file: string, configuration: string, certificate: string, ca: string): void {
  const directory = dirname(file);
  makeOwnedDirectory(directory, 0o700);
  writeSecret(join(directory, CERTIFICATE_FILE), certificate);
  writeDurableFile(join(directory, AUTHORITY_FILE), ca);
  writeDurableFile(file, configuration, { mode: 0o600, flag: 'wx' });
}
