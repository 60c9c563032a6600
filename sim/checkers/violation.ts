/** Thrown by a checker when the simulated cluster has violated one of its guarantees. */
export class SimulationViolation extends Error {
  override readonly name = 'SimulationViolation';
  readonly checker: string;

  constructor(checker: string, message: string) {
    super(`${checker}: ${message}`);
    this.checker = checker;
  }
}
