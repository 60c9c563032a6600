/** Which Debian packages a run of the benchmarks needs: those of the chosen measures, for the chosen systems. */
import { SYSTEMS } from '../systems/index.js';
import type { System } from '../systems/system.js';
import { THROUGHPUT_MEASURES } from './measures.js';
import type { Part } from './part.js';
import { PARTS } from './parts.js';
import type { CompareOptions } from './types.js';

/** Returns the chosen systems that at least one chosen measure runs. */
export function listMeasuredSystems({ only, systems }: CompareOptions): readonly System[] {
  const measures: readonly Pick<Part, 'name' | 'systems'>[] = [...THROUGHPUT_MEASURES, ...PARTS];
  const measured = new Set(
    measures.flatMap((measure) => (only.has(measure.name) ? (measure.systems ?? []) : [])),
  );
  return SYSTEMS.filter(({ name }) => systems.has(name) && measured.has(name));
}

export function listPackages(options: CompareOptions): string[] {
  const parts: readonly Part[] = PARTS.filter(({ name }) => options.only.has(name));
  return [
    ...new Set([
      ...listMeasuredSystems(options).flatMap(({ packages }) => packages),
      ...parts.flatMap((part) => part.packages?.(options) ?? []),
    ]),
  ];
}
