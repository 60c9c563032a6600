/** What a change feed knows of its log besides the changes. Stored histories keep it too. */

/** Records an import of slots from another group, the source. */
export interface SlotImportEntry {
  /** The version of the entry in this group's log. */
  readonly version: number;
  readonly source: number;
  /** The source group's changes to the slots have versions below this one. */
  readonly sourceVersion: number;
}

export interface Term {
  readonly term: number;
  /** The version that the log had reached when the term began. */
  readonly from: number;
}
