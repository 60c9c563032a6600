/**
 * Operating mistakes with a stopped node's disk: it is replaced by an older copy, or the end of its log is lost. The node must
 * notice this, unless nothing that it had promised was lost. Once it has noticed, the right disk is put back.
 */
import type { DiskImage } from '../env/disk.js';
import type { SimulatedMachine } from '../env/env.js';
import type { NodeStorage, StorageImage } from '../env/storage.js';
import { rollsLogBack, takesOnlyUnsynced } from './rotten-log.js';

interface Image {
  readonly disk: DiskImage;
  readonly contents: StorageImage;
}

export class MisplacedDisk {
  readonly #machine: SimulatedMachine;
  readonly #storage: NodeStorage;
  #copy: Image | undefined;
  /** The newest state of the disk, while another one is in its place. */
  #newest: Image | undefined;

  constructor(machine: SimulatedMachine, storage: NodeStorage) {
    this.#machine = machine;
    this.#storage = storage;
  }

  /** Whether the node has not yet accepted or refused the exchanged disk. */
  get isPending(): boolean {
    return this.#newest !== undefined;
  }

  /** The first call copies the disk, and the next one puts the copy back. Returns whether an older copy is in place. */
  copyOrPutBack(): boolean {
    const copy = this.#copy;
    this.#copy = undefined;
    if (copy === undefined) this.#copy = this.#image();
    else {
      this.#newest ??= this.#image();
      this.#putBack(copy, true);
    }
    return this.isPending;
  }

  /** Returns whether the log now looks like an older copy. */
  cutLog(): boolean {
    this.#newest ??= this.#image();
    const { disk } = this.#machine;
    const intact = disk.image();
    const segments = intact.files.flatMap(({ path }) => (path.endsWith('.log') ? [path] : []));
    const newest = segments.sort().at(-1);
    if (newest !== undefined) disk.halve(newest);
    if (takesOnlyUnsynced(intact, disk.image())) disk.putBack(intact, { copied: false });
    return rollsLogBack(intact, disk.image());
  }

  restoreNewest(): void {
    if (this.#newest !== undefined) this.#putBack(this.#newest, false);
    this.#newest = undefined;
  }

  /** The node runs with the exchanged disk, so nothing that it had promised can be missing. */
  accepted(): void {
    this.#newest = undefined;
  }

  forget(): void {
    this.#copy = undefined;
    this.#newest = undefined;
  }

  #image(): Image {
    return { disk: this.#machine.disk.image(), contents: this.#storage.image() };
  }

  #putBack({ disk, contents }: Image, copied: boolean): void {
    this.#machine.disk.putBack(disk, { copied });
    this.#storage.putBack(contents);
  }
}
