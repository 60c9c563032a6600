/** Measures processor time, which unlike elapsed time hardly depends on the load of the machine. */
import { existsSync, readFileSync } from 'node:fs';

const STAT_PATH = '/proc/self/stat';
/** Linux reports times in ticks of this length on all architectures that Node.js supports. */
const TICK_SECONDS = 0.01;

/** Returns the user and system time of this process and of its descendants that have ended, or undefined on systems other than Linux. */
export function readProcessorSeconds() {
  if (!existsSync(STAT_PATH)) return undefined;
  const stat = readFileSync(STAT_PATH, 'utf8');
  // The program's name may contain spaces. The fields after it begin with the third; utime, stime, cutime and cstime are 14 to 17.
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  return fields.slice(11, 15).reduce((sum, ticks) => sum + Number(ticks), 0) * TICK_SECONDS;
}
