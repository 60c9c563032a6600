/**
 * Turns a log number into a name for messages. A group keeps one log for each replication protocol; its Raft log has the group's
 * number.
 */
const GROUPS = 0x10000;
const JOURNAL = 0xffff;

export function formatLogName(number: number): string {
  if (number === JOURNAL) return 'the journal of eventual buckets';
  const name = `group ${number % GROUPS}`;
  return number < GROUPS ? name : `${name} (log ${number})`;
}
