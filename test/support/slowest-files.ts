/** Prints the slowest files at the end of a run, so that a test that becomes slow is noticed. */
import type { Reporter, TestModule } from 'vitest/node';

const FILES_SHOWN = 10;

const formatSeconds = (seconds: number | undefined): string =>
  (seconds === undefined ? '-' : `${seconds.toFixed(1)} s`).padStart(10);

export class SlowestFiles implements Reporter {
  onTestRunEnd(modules: readonly TestModule[]): void {
    const lines = modules
      .map((module) => ({ module, ...module.diagnostic() }))
      .map(({ module, collectDuration, duration }) => ({
        module,
        seconds: (collectDuration + duration) / 1000,
      }))
      .sort((one, other) => other.seconds - one.seconds)
      .slice(0, FILES_SHOWN)
      .map(
        ({ module, seconds }) =>
          `${formatSeconds(seconds)} ${formatSeconds(module.meta().processorSeconds)}  ${module.relativeModuleId}`,
      );
    if (lines.length === 0) return;
    process.stdout.write(`Slowest files:\n   elapsed  processor\n${lines.join('\n')}\n\n`);
  }
}
