/** Makers of the commands on HyperLogLogs. They need level 2. */
import { key, keys, type Makers, one, several, VALUES } from './words.js';

export const HYPERLOGLOG_MAKERS: Makers = {
  pfadd: (pick) => [
    key(pick),
    ...several(pick, () => one(pick, [...VALUES, pick(1000), pick(1000)])).slice(pick(2)),
  ],
  pfcount: keys,
  pfmerge: keys,
};
