/** The file in which a first node keeps its vote until its cluster has begun (`founding-votes.ts`). A node with a map never reads it. */

import { sealJson, unsealJson } from '../../base/encoding/sealed-json.js';
import { QuoinError } from '../../base/errors.js';
import type { Disk } from '../../env/env.js';
import { type FoundingVote, isFoundingVote } from '../../peers/hello.js';
import type { VoteFile } from './founding-votes.js';

const REMEDY =
  'Undo the change of this file. The node has no data yet: if the file is lost, move its directory aside, and those of the other first nodes if their cluster has never formed.';

export class StoredVote implements VoteFile {
  readonly #disk: Disk;
  readonly #path: string;

  constructor(disk: Disk, directory: string) {
    this.#disk = disk;
    this.#path = `${directory}/founding.json`;
  }

  read(): FoundingVote | undefined {
    if (!this.#disk.exists(this.#path)) return undefined;
    const vote = unsealJson(this.#path, this.#disk.read(this.#path), REMEDY)?.value.vote;
    if (isFoundingVote(vote)) return vote;
    throw new QuoinError('DIRECTORY_DAMAGED', `${this.#path} is not a valid vote of a first node`, {
      remedy: REMEDY,
    });
  }

  store(vote: FoundingVote): void {
    this.#disk.replace(this.#path, sealJson({ format: 1, vote }));
  }
}
