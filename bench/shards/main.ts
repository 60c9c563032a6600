/** `quoin bench --address`: loads one node over HTTP. */
import { parseArgs } from 'node:util';
import { QuoinError } from '../../src/base/errors.js';
import { formatAddress, parseAddress } from '../../src/base/network/address.js';
import { loadNode, type NodeLoad, type NodeLoadSample } from './node-load.js';

/** Returns whether the arguments are for this load, and not for the one over the Redis protocol. */
export function isForOneNode(args: readonly string[]): boolean {
  return args.some((arg) => /^--address(=|$)/.test(arg));
}

function usage(message: string, cause?: unknown): QuoinError {
  return new QuoinError('USAGE', message, { cause, remedy: 'See quoin bench --help.' });
}

function parseNodeLoad(args: readonly string[]): NodeLoad & { readonly json: boolean } {
  let values: Partial<Record<string, string | boolean>>;
  try {
    ({ values } = parseArgs({
      args: [...args],
      options: {
        address: { type: 'string' },
        iterations: { type: 'string' },
        'read-iterations': { type: 'string' },
        concurrency: { type: 'string' },
        json: { type: 'boolean' },
      },
    }));
  } catch (error) {
    throw usage(error instanceof Error ? error.message : String(error), error);
  }
  const count = (name: string, least: number, fallback: number): number => {
    const text = values[name];
    if (typeof text !== 'string') return fallback;
    const value = /^\d{1,9}$/.test(text) ? Number(text) : -1;
    if (value < least) throw usage(`--${name} must be a whole number of at least ${least}, not '${text}'`);
    return value;
  };
  const address = parseAddress(String(values.address));
  if (address === undefined)
    throw usage(`--address must be the HTTP address of a node, host:port, not '${String(values.address)}'`);
  const writes = count('iterations', 0, 1000);
  return {
    address: formatAddress(address.host, address.port),
    workers: count('concurrency', 1, 1),
    writes,
    reads: count('read-iterations', 0, writes),
    json: values.json === true,
  };
}

function describeSample({ operation, workers, operations, meanMs, ratePerSecond }: NodeLoadSample): string {
  return `${operation}s  ${workers} x ${operations}  average ${meanMs.toFixed(3)} ms  ${ratePerSecond.toFixed(1)}/s`;
}

/** Returns the exit code. */
export async function runNodeLoad(args: readonly string[]): Promise<number> {
  const { json, ...load } = parseNodeLoad(args);
  let samples: NodeLoadSample[];
  try {
    samples = await loadNode(load);
  } catch (cause) {
    const reason = cause instanceof Error ? cause.message : String(cause);
    throw new QuoinError('UNREACHABLE', reason, { cause });
  }
  process.stdout.write(`${json ? JSON.stringify({ samples }) : samples.map(describeSample).join('\n')}\n`);
  return 0;
}
