/** What Linux says about the processors. Other systems say nothing. */
import { readFileSync } from 'node:fs';

/** The cumulative times of all processors since boot, in any unit. */
export interface ProcessorTimes {
  readonly idle: number;
  readonly total: number;
}

function readSystemFile(path: string): string | undefined {
  try {
    return readFileSync(path, 'latin1');
  } catch {
    return undefined;
  }
}

export function readProcessorTimes(): ProcessorTimes | undefined {
  const stat = readSystemFile('/proc/stat');
  if (stat === undefined) return undefined;
  // The first line has user, nice, system, idle, waiting for disks, interrupts, soft interrupts and stolen.
  const times = stat.slice(0, stat.indexOf('\n')).trim().split(/\s+/).slice(1, 9).map(Number);
  return { idle: (times[3] ?? 0) + (times[4] ?? 0), total: times.reduce((sum, time) => sum + time, 0) };
}

/** Returns the extensions of an x86 processor, such as `avx2`. */
export function readProcessorFlags(): string[] | undefined {
  return /^flags\s*:(.*)$/m.exec(readSystemFile('/proc/cpuinfo') ?? '')?.[1]?.split(' ');
}
