/** The command-line options of the load generator. */
import { parseArgs } from 'node:util';
import { type HostAndPort, parseAddress } from '../../src/base/network/address.js';
import { ENCODED_LOGIN, isLoginCut, withoutLogin } from '../../src/client/discovery/url-credentials.js';
import { ANONYMOUS_LOGIN, type Login, parseUrlLogin } from '../../src/client/transport/login.js';
import { parseDurationMs } from '../../src/config/units.js';
import { ROUTES, type Route, type Target } from './routes.js';
import { DISTRIBUTIONS, type Mix, YCSB_VALUE_BYTES, YCSB_WORKLOADS } from './workload.js';

const YCSB_LETTERS = Object.keys(YCSB_WORKLOADS) as (keyof typeof YCSB_WORKLOADS)[];

export interface LoadOptions {
  /** Clients are spread evenly over these. */
  readonly targets: readonly Target[];
  /** The login at the nodes. Absent: none. */
  readonly login?: Login | undefined;
  /** Routes each request to a node that has the key, instead of to any node. */
  readonly route?: Route | undefined;
  /** SELECTed at the start; undefined: the default bucket. */
  readonly bucket: string | undefined;
  readonly clients: number;
  readonly pipeline: number;
  readonly requests: number;
  readonly keys: number;
  readonly valueBytes: number;
  /** Share of reads, 0 to 1; the rest are updates. */
  readonly readRatio: number;
  /** An operation mix that overrides `readRatio`. */
  readonly mix?: Mix | undefined;
  /** How long the load lasts. `requests` still applies as a limit. */
  readonly durationMs?: number | undefined;
  /** Requests a second over all clients; 0: closed loop, each client sends when it has been answered. */
  readonly ratePerSecond: number;
  readonly seed: number;
  readonly json: boolean;
  /** Which of several processes this is, counted from 0: each inserts keys of its own. */
  readonly part?: { readonly index: number; readonly count: number } | undefined;
}

export interface LoadCommand extends LoadOptions {
  /** A name of `YCSB_WORKLOADS`. */
  readonly ycsb: keyof typeof YCSB_WORKLOADS | undefined;
  /** All keys are written first, unless they are there already. */
  readonly fills: boolean;
  /** Addresses of the supervisors that run the cluster and its load, followed by the login for them. */
  readonly on: readonly HostAndPort[];
  readonly user: string | undefined;
  readonly ca: string | undefined;
  readonly basePort: number;
  /** Whether a supervisor runs this process. The supervisor receives the figures and stops the load. */
  readonly isSupervised: boolean;
}

/** A wrong command line: one line for stderr, exit code 2. */
export class UsageError extends Error {
  override readonly name = 'UsageError';
}

export const LOAD_USAGE = `Usage: quoin bench [options]
       quoin bench compare [options]    side by side with etcd and Redis (see --help there)

Loads a running cluster and prints rate and latency.

  --url URLS          redis://[user@]host:port, several separated by commas (default QUOIN_URL, else redis://127.0.0.1:7001)
  --route NODES       leaders: each client asks the leader of a group for its keys, as clients of Redis Cluster do;
                      members: any member of the group, which answers reads itself (default: any node for any key)
  --bucket NAME       bucket to use (default: default)
  --clients N         connections (default 50)
  --pipeline N        requests each client has in flight (default 1)
  --requests N        total requests (default 100000)
  --keys N            size of the key space (default 100000)
  --value-bytes N     size of a value (default 64)
  --read-ratio R      share of GET, 0 to 1; the rest is SET (default 0.5)
  --ycsb LETTER       a workload of YCSB, a to f: writes all keys first, then asks for 1000-byte values as it says
  --skip-fill         do not write the keys of --ycsb first
  --distribution D    key distribution: uniform, zipf (some far more often) or latest (default uniform, or that of --ycsb)
  --duration TIME     how long, as in 60s, instead of --requests; clients whose node ends go on with another one
  --rate N            open loop: N requests a second, whatever the answers do; latency counts from when a request was due
  --seed N            seed of the choice of keys (default 1)
  --part I/N          this is one of N processes that load together: each inserts keys of its own
  --on ADDRESSES      supervisors, host:port with commas: starts a node on the machine of each, loads them from there
                      for --duration (default 10s), and removes them (see quoin supervisor --help)
  --base-port N       Redis port of the first node that --on starts (default 7001)
  --user NAME         user of the nodes or, with --on, of the supervisors; the password is in QUOIN_PASSWORD
  --ca FILE           the CA certificate of the supervisors, if they use TLS (or QUOIN_CA)
  --json              one line of JSON, without a line for each second before it

Example: quoin bench --url redis://127.0.0.1:7001 --clients 256 --pipeline 16 --read-ratio 0.9`;

function parseInteger(name: string, text: string | undefined, fallback: number, min: number): number {
  if (text === undefined) return fallback;
  const value = Number(text);
  if (!/^\d+$/.test(text) || !Number.isSafeInteger(value) || value < min)
    throw new UsageError(`--${name} must be a whole number of at least ${min}, not '${text}'`);
  return value;
}

function parseChoice<T extends string>(
  name: string,
  text: string | undefined,
  known: readonly T[],
): T | undefined {
  const value = known.find((one) => one === text);
  if (text !== undefined && value === undefined)
    throw new UsageError(`--${name} must be one of ${known.join(', ')}, not '${text}'`);
  return value;
}

function duration(text: string | undefined): number | undefined {
  const durationMs = text === undefined ? undefined : parseDurationMs(text);
  if (text !== undefined && (durationMs === undefined || durationMs === 0))
    throw new UsageError(`--duration must be a time such as 60s or 5m, not '${text}'`);
  return durationMs;
}

function part(text: string | undefined): LoadOptions['part'] {
  if (text === undefined) return undefined;
  const [, first = '', last = ''] = /^(\d{1,6})\/(\d{1,6})$/.exec(text) ?? [];
  const [number, count] = [Number(first), Number(last)];
  if (number < 1 || number > count) throw new UsageError(`--part must be such as 1/3 or 3/3, not '${text}'`);
  return { index: number - 1, count };
}

export function parseSupervisors(text: string): HostAndPort[] {
  return text.split(',').map((arg) => {
    const address = parseAddress(arg.trim());
    if (address === undefined)
      throw new UsageError(`--on must be addresses of supervisors, host:port, not '${arg}'`);
    return address;
  });
}

function parseUrl(text: string): URL {
  if (isLoginCut(text)) throw new UsageError(`--url: ${ENCODED_LOGIN}`);
  let url: URL;
  try {
    url = new URL(text.includes('://') ? text : `redis://${text}`);
  } catch {
    throw new UsageError(`--url must be redis://host:port, not '${withoutLogin(text)}'`);
  }
  if (url.protocol !== 'redis:' || url.hostname === '')
    throw new UsageError(`--url must be redis://host:port, not '${withoutLogin(text)}'`);
  return url;
}

/** The login is that of the first URL with one, completed by `--user` and `QUOIN_PASSWORD`. */
function chooseLogin(urls: readonly URL[], user = '', givenPassword = ''): Login {
  const { username, password } =
    urls.map(parseUrlLogin).find((login) => login.username !== '' || login.password !== '') ??
    ANONYMOUS_LOGIN;
  return { username: user || username, password: password || givenPassword };
}

function toTarget(url: URL): Target {
  return { host: url.hostname, port: url.port === '' ? 7001 : Number(url.port) };
}

/** Throws `UsageError`; returns undefined when help was asked for. */
export function parseLoadOptions(
  args: readonly string[],
  environment: Readonly<Record<string, string | undefined>> = process.env,
): LoadCommand | undefined {
  let values: Partial<Record<string, string | boolean>>;
  try {
    ({ values } = parseArgs({
      args: [...args],
      options: {
        url: { type: 'string' },
        route: { type: 'string' },
        bucket: { type: 'string' },
        clients: { type: 'string' },
        pipeline: { type: 'string' },
        requests: { type: 'string' },
        keys: { type: 'string' },
        'value-bytes': { type: 'string' },
        'read-ratio': { type: 'string' },
        ycsb: { type: 'string' },
        'skip-fill': { type: 'boolean' },
        distribution: { type: 'string' },
        duration: { type: 'string' },
        rate: { type: 'string' },
        seed: { type: 'string' },
        part: { type: 'string' },
        on: { type: 'string' },
        user: { type: 'string' },
        ca: { type: 'string' },
        'base-port': { type: 'string' },
        supervised: { type: 'boolean' },
        json: { type: 'boolean' },
        help: { type: 'boolean', short: 'h' },
      },
    }));
  } catch (error) {
    throw new UsageError(error instanceof Error ? error.message : String(error));
  }
  if (values.help === true) return undefined;
  const text = (name: string): string | undefined => {
    const value = values[name];
    return typeof value === 'string' ? value : undefined;
  };
  const ratio = Number(text('read-ratio') ?? '0.5');
  if (!(ratio >= 0 && ratio <= 1)) throw new UsageError('--read-ratio must be a number from 0 to 1');
  const ycsb = parseChoice('ycsb', text('ycsb')?.toLowerCase(), YCSB_LETTERS);
  if (ycsb !== undefined && text('read-ratio') !== undefined)
    throw new UsageError('--read-ratio: --ycsb says what is read and written');
  if (ycsb === undefined && values['skip-fill'] === true) throw new UsageError('--skip-fill: is for --ycsb');
  const distribution = parseChoice('distribution', text('distribution'), DISTRIBUTIONS);
  const mix: Mix =
    ycsb === undefined
      ? { distribution: 'uniform', shares: { read: ratio, update: 1 - ratio } }
      : YCSB_WORKLOADS[ycsb];
  const durationMs = duration(text('duration'));
  if (durationMs !== undefined && text('requests') !== undefined)
    throw new UsageError('--duration and --requests cannot be given together');
  const on = text('on');
  if (on !== undefined)
    for (const other of ['url', 'requests', 'part'])
      if (text(other) !== undefined) throw new UsageError(`--${other} and --on cannot be given together`);
  const urls = (text('url') ?? environment.QUOIN_URL ?? 'redis://127.0.0.1:7001').split(',').map(parseUrl);
  return {
    targets: urls.map(toTarget),
    login: chooseLogin(urls, text('user'), environment.QUOIN_PASSWORD),
    route: parseChoice('route', text('route'), ROUTES),
    bucket: text('bucket'),
    clients: parseInteger('clients', text('clients'), 50, 1),
    pipeline: parseInteger('pipeline', text('pipeline'), 1, 1),
    requests:
      durationMs === undefined
        ? parseInteger('requests', text('requests'), 100_000, 1)
        : Number.POSITIVE_INFINITY,
    durationMs,
    keys: parseInteger('keys', text('keys'), 100_000, 1),
    valueBytes: parseInteger(
      'value-bytes',
      text('value-bytes'),
      ycsb === undefined ? 64 : YCSB_VALUE_BYTES,
      0,
    ),
    readRatio: ratio,
    mix: { ...mix, distribution: distribution ?? mix.distribution },
    ycsb,
    part: part(text('part')),
    on: on === undefined ? [] : parseSupervisors(on),
    user: text('user'),
    ca: text('ca') ?? environment.QUOIN_CA,
    basePort: parseInteger('base-port', text('base-port'), 7001, 1024),
    isSupervised: values.supervised === true,
    fills: ycsb !== undefined && values['skip-fill'] !== true,
    ratePerSecond: parseInteger('rate', text('rate'), 0, 0),
    seed: parseInteger('seed', text('seed'), 1, 0),
    json: values.json === true,
  };
}
