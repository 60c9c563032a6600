/**
 * The file that describes the shards of a store: either a file with a document for each shard, or the configuration of one or all
 * of the store's nodes. Only a configuration can name certificates and users. `quoin init` writes one for each node of a store, in a
 * folder with the node's name.
 */

import { existsSync } from 'node:fs';
import { basename, dirname, join, resolve } from 'node:path';
import { stringify } from 'yaml';
import { asObject } from '../../base/encoding/json-values.js';
import { decodeText } from '../../base/encoding/text.js';
import { asError, QuoinError } from '../../base/errors.js';
import { splitAddress } from '../../base/network/address.js';
import { parseAsWritten } from '../../config/document.js';
import {
  formatShardFile,
  isShardFile,
  parseConfiguration,
  readShardFile,
  truncateShardFile,
} from '../../config/index.js';
import { readWholeFile } from '../../env/real/platform/busy-files.js';
import { Authority } from '../../security/authority.js';
import { listShardNodes, type ShardDescription } from '../../topology/static/shards.js';
import { loadConfiguration } from '../start/configuration.js';
import {
  AUTHORITY_FILE,
  CERTIFICATE_FILE,
  CONFIGURATION_FILE,
  chooseDataDirectory,
  newCertificate,
  writeNodeFiles,
} from '../start/secure-node.js';

function readText(path: string): string {
  try {
    return decodeText(readWholeFile(path), path);
  } catch (cause) {
    if (cause instanceof QuoinError) throw cause;
    throw new QuoinError('CONFIG_INVALID', `cannot read ${path}: ${asError(cause).message}`, {
      cause,
      remedy: 'Name the file that describes the shards of the store.',
    });
  }
}

interface FileContent {
  readonly shards: readonly ShardDescription[] | undefined;
  readonly node?: string;
}

function parseContent(text: string, path: string): FileContent {
  if (isShardFile(text)) return { shards: readShardFile(text, path) };
  const written = parseAsWritten(text);
  const firstShard = written.getIn(['cluster', 'shards', 0, 'name']);
  // A configuration without an id is for all nodes, but can only be parsed for one of them.
  if (!written.hasIn(['node', 'id']) && typeof firstShard === 'string')
    return { shards: parseConfiguration(text, path, [], { shard: firstShard }).cluster.shards };
  const { cluster, node } = parseConfiguration(text, path);
  return { shards: cluster.shards, node: node.id };
}

export class ShardedStoreFile {
  readonly path: string;
  readonly shards: readonly ShardDescription[];
  /** The node whose configuration this is, or undefined if the file is the same for all nodes. */
  readonly node: string | undefined;
  readonly #text: string;

  /** Throws CONFIG_INVALID when the file cannot be read or describes no shards. */
  constructor(path: string) {
    this.path = path;
    this.#text = readText(path);
    const { shards, node } = parseContent(this.#text, path);
    if (shards === undefined)
      throw new QuoinError('CONFIG_INVALID', `${path} describes no shards`, {
        remedy: 'Name the file with the shards of the store, or the configuration of one of its nodes.',
      });
    this.shards = shards;
    this.node = node;
  }

  /** Returns the text with additional shards. The existing ones keep their formatting. */
  textWith(added: readonly ShardDescription[]): string {
    if (isShardFile(this.#text))
      return `${this.#text.replace(/(\s|---)*$/, '')}\n---\n${formatShardFile(added, this.shards.length)}`;
    const document = parseAsWritten(this.#text);
    for (const shard of added) document.addIn(['cluster', 'shards'], document.createNode(shard));
    return document.toString();
  }

  /** Returns the text with only the first `count` shards, which keep their formatting. */
  textOfFirst(count: number): string {
    if (isShardFile(this.#text)) return truncateShardFile(this.#text, this.path, count);
    const document = parseAsWritten(this.#text);
    for (let index = this.shards.length - 1; index >= count; index--)
      document.deleteIn(['cluster', 'shards', index]);
    return document.toString();
  }

  /** The directory with the folders of all nodes, or undefined if this file is not in a node's folder. */
  get #folder(): string | undefined {
    const own = dirname(resolve(this.path));
    return basename(own) === this.node ? dirname(own) : undefined;
  }

  /** The configurations of the other nodes, in the folders beside this one. */
  get others(): readonly ShardedStoreFile[] {
    const folder = this.#folder;
    if (folder === undefined) return [];
    return listShardNodes(this.shards)
      .map(({ id }) => join(folder, id, CONFIGURATION_FILE))
      .filter((path) => path !== resolve(this.path) && existsSync(path))
      .map((path) => new ShardedStoreFile(path));
  }

  /**
   * Makes the folders of new nodes, if this is the configuration of the node that signs certificates. Existing files stay
   * unchanged. Returns the paths of the configurations by node id.
   */
  makeNodes(shards: readonly ShardDescription[], ids: readonly string[]): ReadonlyMap<string, string> {
    const folder = this.#folder;
    if (folder === undefined) return new Map();
    const directory = loadConfiguration(this.path, []).configuration.security?.tls?.authority;
    if (directory === undefined) return new Map();
    const authority = new Authority(directory);
    const shared = asObject(parseAsWritten(this.#text).toJS());
    const { tls, ...security } = asObject(shared.security);
    const { authority: _, key: __, ...common } = asObject(tls);
    const made = listShardNodes(shards).filter(({ id }) => ids.includes(id));
    return new Map(
      made.map(({ id, http }) => {
        const { host } = splitAddress(http);
        const file = join(folder, id, CONFIGURATION_FILE);
        const configuration = stringify({
          ...shared,
          node: { id, dataDir: chooseDataDirectory(id, host, dirname(file)) },
          cluster: { ...asObject(shared.cluster), shards },
          security: { tls: { ...common, cert: CERTIFICATE_FILE, ca: AUTHORITY_FILE }, ...security },
        });
        if (!existsSync(file))
          writeNodeFiles(file, configuration, newCertificate(authority, id, host), authority.certificate);
        return [id, file];
      }),
    );
  }
}
