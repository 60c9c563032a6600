/** Compares the processor time of a test run with the budgets of its tiers, and with the recorded time of each file. */

/** Minutes of processor time. With the installation and the checks they fit into 40 minutes on two cores. */
const BUDGET_MINUTES = { conventions: 1, quick: 4, virtual: 22, full: 40 };

const GROWN_FILES_SHOWN = 5;
/** Smaller times and differences are noise. Files below this time are not recorded. */
const NOTABLE_SECONDS = 3;
/** With fewer files, a slow machine cannot be told from slow tests. */
const MIN_FILES_FOR_SPEED = 10;

export interface FileTime {
  readonly path: string;
  readonly project: string;
  readonly seconds: number;
}

export type RecordedSeconds = Readonly<Record<string, number>>;

export function formatBudgets(files: readonly FileTime[]): string {
  const lines = Object.entries(BUDGET_MINUTES).map(([tier, budget]) => {
    const ofTier = files.filter(({ project }) => project.split(':')[0] === tier);
    if (ofTier.length === 0) return '';
    const minutes = ofTier.reduce((sum, { seconds }) => sum + seconds, 0) / 60;
    const verdict = minutes > budget ? ', over budget' : '';
    return `Processor time of the ${tier} tier: ${minutes.toFixed(1)} of ${budget} minutes${verdict}\n`;
  });
  return lines.join('');
}

/** Returns how many times its recorded time the median file has taken. */
function estimateSlowdown(files: readonly FileTime[], recorded: RecordedSeconds): number {
  const ratios = files
    .filter(({ path }) => path in recorded)
    .map(({ path, seconds }) => seconds / recorded[path]!)
    .sort((one, other) => one - other);
  return ratios.length < MIN_FILES_FOR_SPEED ? 1 : ratios[Math.floor(ratios.length / 2)]!;
}

export function formatGrowth(files: readonly FileTime[], recorded: RecordedSeconds): string {
  const slowdown = estimateSlowdown(files, recorded);
  const lines = files
    .map(({ path, seconds }) => ({ path, growth: seconds - slowdown * (recorded[path] ?? NOTABLE_SECONDS) }))
    .filter(({ growth }) => growth >= NOTABLE_SECONDS)
    .sort((one, other) => other.growth - one.growth)
    .slice(0, GROWN_FILES_SHOWN)
    .map(({ path, growth }) => `${`+${growth.toFixed(0)} s`.padStart(10)}  ${path}\n`);
  return lines.length === 0 ? '' : `Files that have grown most:\n${lines.join('')}\n`;
}

/** Returns the record for `paths`. Files that did not run keep their times. */
export function updateRecord(
  files: readonly FileTime[],
  recorded: RecordedSeconds,
  paths: readonly string[],
): RecordedSeconds {
  const measured = new Map(files.map(({ path, seconds }) => [path, Math.round(seconds)]));
  const times = paths.toSorted().map((path) => [path, measured.get(path) ?? recorded[path] ?? 0] as const);
  return Object.fromEntries(times.filter(([, seconds]) => seconds >= NOTABLE_SECONDS));
}
