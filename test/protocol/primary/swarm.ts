/** One seeded run of a `PrimaryNetwork`: random faults, then healing, then progress. */
import { seededRandom } from '../../support/seeded-random.js';
import { type PrimaryFaults, PrimaryNetwork } from './network.js';

const FAULTY_MS = 4000;

function faultsOf(seed: number): PrimaryFaults {
  const random = seededRandom(seed * 7919);
  const rate = (most: number): number => (random() < 0.4 ? 0 : random() * most);
  return {
    lossRate: rate(0.3),
    maxDelayMs: 1 + rate(80),
    crashRate: rate(0.3),
    cutRate: rate(0.8),
    compactRate: rate(0.5),
    pauseRate: rate(0.1),
  };
}

/** Throws if a guarantee is violated, or if there is no progress after healing. */
export function runSeed(seed: number): PrimaryNetwork {
  const network = new PrimaryNetwork(seed, [1, 2, 3, 4, 3, 5][seed % 6]!, faultsOf(seed));
  network.run(FAULTY_MS);
  network.heal();
  let target = { index: 0, term: -1 };
  const everybodyHasIt = (): boolean => {
    const primary = network.primary();
    const status = primary?.core.status();
    if (primary === undefined || status === undefined) return false;
    if (status.term !== target.term) {
      const index = network.propose(primary);
      if (index !== undefined) target = { index, term: status.term };
      return false;
    }
    return network.nodes.every(
      ({ state, stateMissing }) =>
        !stateMissing && state?.entry.term === target.term && state.entry.index >= target.index,
    );
  };
  if (!network.runUntil(everybodyHasIt, 10_000)) throw new Error('no progress after healing');
  const last = network.primary()!.state;
  for (const { id, state } of network.nodes) {
    let [own, other] = [state, last];
    while ((own?.entry.index ?? 0) > (other?.entry.index ?? 0)) own = own!.before;
    while ((other?.entry.index ?? 0) > (own?.entry.index ?? 0)) other = other!.before;
    for (; own !== undefined; own = own.before, other = other!.before)
      if (own.entry.term !== other!.entry.term || !own.entry.payload.equals(other!.entry.payload))
        throw new Error(`${id} holds another entry ${own.entry.index}`);
  }
  return network;
}
