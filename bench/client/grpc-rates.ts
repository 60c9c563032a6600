/**
 * Measures the operations per second that a gRPC client achieves with one exactly-once session (`quoin.v1.KV/Session` with a
 * session id) at one node of a cluster of three. Each request has 100 operations on keys of all groups with 64-byte values, and
 * forty requests are in flight. This process is the client. Its requests are encoded in advance, so that it uses little processor
 * time.
 */
import { randomBytes } from 'node:crypto';
import { Client, type ClientDuplexStream, credentials } from '@grpc/grpc-js';
import type { SessionReply } from '../../src/api/grpc/messages.js';
import { serviceDefinition } from '../../src/api/grpc/schema.js';
import { type Table, thousands } from '../compare/table.js';
import { QuoinCluster, SPREAD_KEYS } from '../support/quoin-cluster.js';
import { summarize } from '../support/statistics.js';

const OPERATIONS = ['insert', 'get'] as const;
const REQUESTS_IN_FLIGHT = 40;
const OPERATIONS_IN_REQUEST = 100;
const KEYS = 100_000;
const VALUE = Buffer.alloc(64, 'x');
/** Number of uncounted runs before the first round, for just-in-time compilation. */
const WARM_UP_RUNS = 6;

type Operation = (typeof OPERATIONS)[number];

/** Operations per second, one value for each round. */
export interface GrpcRates {
  readonly operation: Operation;
  readonly ratesPerSecond: number[];
}

function encodedRequests(operation: Operation, encode: (message: object) => Buffer): Buffer[] {
  return Array.from({ length: KEYS / OPERATIONS_IN_REQUEST }, (_, request) => {
    const operations = Array.from({ length: OPERATIONS_IN_REQUEST }, (__, number) => {
      const key = Buffer.from(`key:${request * OPERATIONS_IN_REQUEST + number}`);
      return operation === 'get' ? { get: { key } } : { insert: { key, value: VALUE } };
    });
    return encode({ operations });
  });
}

/** A stream with a session id. Each write is executed once, even if it is sent repeatedly. */
class ExactlyOnceSession {
  readonly #stream: ClientDuplexStream<Buffer, SessionReply>;
  readonly #encode: (message: object) => Buffer;
  readonly #id = randomBytes(8).toString('hex');
  #firstSequence = 1;
  #answeredBelow = 1;

  constructor(stream: ClientDuplexStream<Buffer, SessionReply>, encode: (message: object) => Buffer) {
    this.#stream = stream;
    this.#encode = encode;
  }

  /** In Protocol Buffers, two concatenated messages are one message with the fields of both. */
  #send(operations: Buffer): void {
    const sessionFields = {
      session: this.#id,
      firstSequence: this.#firstSequence,
      answeredBelow: this.#answeredBelow,
    };
    this.#stream.write(Buffer.concat([this.#encode(sessionFields), operations]));
    this.#firstSequence += OPERATIONS_IN_REQUEST;
  }

  /**
   * Keeps the session busy for this time, and at least until each request was sent, so that every key has been written before it
   * is read.
   */
  measureRate(requests: readonly Buffer[], durationMs: number): Promise<number> {
    const stream = this.#stream;
    return new Promise((resolve, reject) => {
      const startedAtMs = performance.now();
      let sent = 0;
      let replied = 0;
      const send = (): void => this.#send(requests[sent++ % requests.length]!);
      stream.on('error', reject);
      stream.on('data', ({ results }: SessionReply) => {
        for (const result of results)
          if ('error' in result && result.error !== undefined) reject(new Error(result.error.message));
        replied++;
        this.#answeredBelow += OPERATIONS_IN_REQUEST;
        const tookMs = performance.now() - startedAtMs;
        if (tookMs < durationMs || sent < requests.length) send();
        else if (replied === sent) {
          stream.removeAllListeners('data');
          stream.off('error', reject);
          resolve((replied * OPERATIONS_IN_REQUEST * 1000) / tookMs);
        }
      });
      for (let request = 0; request < REQUESTS_IN_FLIGHT; request++) send();
    });
  }
}

/** `durationMs` is the duration of each measurement. */
export async function measureGrpcRates(
  rounds: number,
  durationMs: number,
  say: (line: string) => void,
): Promise<readonly GrpcRates[]> {
  const method = serviceDefinition('quoin.v1.KV').Session!;
  const figures = OPERATIONS.map((operation): GrpcRates => ({ operation, ratesPerSecond: [] }));
  const requests = new Map(
    OPERATIONS.map((operation) => [operation, encodedRequests(operation, method.requestSerialize)]),
  );
  const cluster = await QuoinCluster.start({ args: SPREAD_KEYS });
  const client = new Client(cluster.nodes[0]!.grpc, credentials.createInsecure());
  try {
    const stream = client.makeBidiStreamRequest(
      method.path,
      (request: Buffer) => request,
      (bytes) => method.responseDeserialize(bytes) as SessionReply,
    );
    const session = new ExactlyOnceSession(stream, method.requestSerialize);
    for (let round = 1 - WARM_UP_RUNS; round <= rounds; round++)
      for (const { operation, ratesPerSecond } of figures) {
        const rate = await session.measureRate(requests.get(operation)!, durationMs);
        if (round < 1) continue;
        say(`round ${round}/${rounds}  gRPC session, ${operation}  ${Math.round(rate)}/s`);
        ratesPerSecond.push(rate);
      }
    stream.end();
  } finally {
    client.close();
    await cluster.stop();
  }
  return figures;
}

export function grpcRatesTable(rates: readonly GrpcRates[]): Table[] {
  if (rates === undefined) return [];
  return [
    {
      title: `Operations a second through one gRPC session, ${OPERATIONS_IN_REQUEST} in each request`,
      rows: [
        ['', ...rates.map(({ operation }) => operation)],
        [
          'median (least to greatest)',
          ...rates.map(({ ratesPerSecond }) => {
            const { median, min, max } = summarize(ratesPerSecond);
            return `${thousands(median)} (${thousands(min)} to ${thousands(max)})`;
          }),
        ],
      ],
    },
  ];
}
