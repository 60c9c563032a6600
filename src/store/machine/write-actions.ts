/** What can become of a write in the log. The state machine first chooses one of these actions, and then carries it out. */
import type { Session } from '../sessions/sessions.js';

export type WriteAction =
  | 'execute'
  /** A flush runs on the slots that are here. Missing slots get it when they catch up. */
  | 'execute-partly'
  /** The write runs when its missing slot catches up (`store/slots/late-slots.ts`). */
  | 'defer'
  /** The slot already reflects the write, through a snapshot or a later owner on this node. */
  | 'reflected'
  /** The session has applied the write before, so it gets the first reply. */
  | 'duplicate'
  /** The first reply is not known here until the slot has caught up. */
  | 'duplicate-on-missing-slot'
  | 'session-full'
  | 'slot-moved'
  | 'source-forgotten'
  /** A trial took the write for a duplicate, which it is not. */
  | 'trial-outdated'
  /** An operator has told this node to skip the write (`skipped-commands.ts`). */
  | 'skip';

/** Chooses the action for a write as far as its session decides it. */
export function chooseBySession(session: Session | undefined, sequence: number): WriteAction {
  if (session === undefined) return 'execute';
  if (session.recall(sequence) !== undefined) return 'duplicate';
  return session.admits(sequence) ? 'execute' : 'session-full';
}
