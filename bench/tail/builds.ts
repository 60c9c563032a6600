/** A build of Quoin that a load runs on: this one, or a release. */
export interface Build {
  readonly name: string;
  /** The script of its command `quoin`. */
  readonly script: string;
}
