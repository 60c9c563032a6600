/** The checkers that observe a whole run. */
import { crc32 } from 'node:zlib';
import { HistoryGaps } from './history-gaps.js';
import { ImportedSlots } from './imported-slots.js';
import { LogAgreement } from './log-agreement.js';
import { OneLeaderPerTerm } from './one-leader.js';
import { SlotOwnership } from './slot-ownership.js';

export class Checkers {
  readonly logs: LogAgreement;
  readonly histories: HistoryGaps;
  readonly leaders: OneLeaderPerTerm;
  readonly ownership = new SlotOwnership();
  readonly slotImports = new ImportedSlots();

  constructor(clock: { readonly nowMs: number }) {
    this.leaders = new OneLeaderPerTerm(clock);
    this.histories = new HistoryGaps(clock);
    this.logs = new LogAgreement((payload) => crc32(payload), clock);
  }
}
