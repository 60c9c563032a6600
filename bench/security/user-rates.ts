/**
 * Measures the cost of users: SET and GET per second on one node without users, and on nodes where each client logs in, with
 * rights to all keys or to keys of some patterns. The nodes take turns, so that a change of the machine's speed affects all of
 * them.
 */
import { randomBytes } from 'node:crypto';
import { type Table, thousands } from '../compare/table.js';
import { runProcess } from '../support/processes.js';
import { QuoinCluster, SPREAD_KEYS } from '../support/quoin-cluster.js';
import { parseRedisBenchmark, redisBenchmarkArgs } from '../support/redis-benchmark.js';
import { summarize } from '../support/statistics.js';
import type { Workload } from '../systems/system.js';

const OPERATIONS = ['set', 'get'] as const;
const WORKLOAD = { clients: 64, keys: 100_000, valueBytes: 64, mode: 'plain', pipeline: 16 } as const;
/** Rules of the user with which clients log in; undefined: no login. */
const VARIANTS = [
  { name: 'no users', rules: undefined },
  { name: 'a user for all keys', rules: ['~*', '+@all'] },
  { name: 'a user for keys of three patterns', rules: ['~app:*', '~user:*', '~key:*', '+@all'] },
] as const;

/** Requests per second, one value for each round. */
export interface UserRates {
  readonly name: string;
  readonly operation: (typeof OPERATIONS)[number];
  readonly ratesPerSecond: number[];
}

interface Endpoint {
  readonly name: string;
  readonly port: number;
  readonly login: readonly string[];
}

async function prepareEndpoint(
  cluster: QuoinCluster,
  name: string,
  rules: readonly string[] | undefined,
): Promise<Endpoint> {
  const port = cluster.respPorts()[0]!;
  if (rules === undefined) return { name, port, login: [] };
  const user = `user-${name.length}`;
  const password = randomBytes(16).toString('hex');
  const args = ['acl', 'setuser', user, 'on', `>${password}`, ...rules];
  await runProcess('redis-cli', ['-p', String(port), ...args]);
  return { name, port, login: ['--user', user, '-a', password] };
}

async function measureRate({ port, login }: Endpoint, workload: Workload): Promise<number> {
  const csv = await runProcess('redis-benchmark', [...login, ...redisBenchmarkArgs(port, workload)]);
  return parseRedisBenchmark(csv).ratePerSecond;
}

export async function measureUserRates(
  rounds: number,
  requests: number,
  say: (line: string) => void,
): Promise<readonly UserRates[]> {
  const [without, withUsers] = [
    await QuoinCluster.start({ nodes: 1, args: SPREAD_KEYS }),
    await QuoinCluster.start({ nodes: 1, args: SPREAD_KEYS }),
  ];
  try {
    const endpoints: Endpoint[] = [];
    for (const { name, rules } of VARIANTS)
      endpoints.push(await prepareEndpoint(rules === undefined ? without : withUsers, name, rules));
    for (const endpoint of endpoints)
      for (const operation of OPERATIONS) await measureRate(endpoint, { ...WORKLOAD, operation, requests });
    const figures = endpoints.flatMap((endpoint) =>
      OPERATIONS.map((operation) => ({
        place: endpoint,
        name: endpoint.name,
        operation,
        ratesPerSecond: [] as number[],
      })),
    );
    for (let round = 1; round <= rounds; round++)
      for (const { place: endpoint, name, operation, ratesPerSecond } of figures) {
        const rate = await measureRate(endpoint, { ...WORKLOAD, operation, requests });
        say(`round ${round}/${rounds}  ${name.padEnd(34)}  ${operation}  ${Math.round(rate)}/s`);
        ratesPerSecond.push(rate);
      }
    return figures.map(({ name, operation, ratesPerSecond }) => ({ name, operation, ratesPerSecond }));
  } finally {
    await Promise.all([without.stop(), withUsers.stop()]);
  }
}

export function userRatesTable(rates: readonly UserRates[]): Table[] {
  if (rates.length === 0) return [];
  const cell = (name: string, operation: string): string => {
    const found = rates.find((one) => one.name === name && one.operation === operation);
    return found === undefined ? '–' : thousands(summarize(found.ratesPerSecond).median);
  };
  return [
    {
      title: 'Requests a second of one node, pipelined by 16, by who the clients are',
      rows: [
        ['', 'SET', 'GET'],
        ...VARIANTS.map(({ name }) => [name, ...OPERATIONS.map((operation) => cell(name, operation))]),
      ],
    },
  ];
}
