/**
 * Runs the thread that tells peers when this node's event loop is working (`env/pulse-sender.ts`), and gives it its frames and
 * addresses in advance. A probe by the peers would not do, because the kernel accepts connections for a stopped process too.
 *
 * Invariants:
 * - the thread starts only once there is a peer to tell;
 * - each of its frames has one message, of `PULSE_GROUP`;
 * - `workedMs` never falls, also when the thread fails.
 */
import { ByteWriter } from '../base/encoding/bytes.js';
import { type Codec, encode, flag, fromLevel, text, variants, varint } from '../base/encoding/codec.js';
import { asError } from '../base/errors.js';
import { getLevel } from '../base/levels.js';
import {
  type Env,
  MAX_WORK_MS,
  type PulseFrames,
  type PulseOrder,
  type PulseProof,
  type PulseThread,
} from '../env/env.js';
import type { NodeId } from '../protocol/log-core.js';
import {
  beginMessage,
  encodeFrameHeader,
  endMessage,
  type FrameHeader,
  MESSAGE,
  type MessageKind,
} from './frame.js';

/** This group number marks the messages of a pulse thread. */
const PULSE_GROUP = 1;
/** The order is repeated, so that the thread gets renewed certificates. A thread that has failed starts again then. */
const RENEW_AFTER_MS = 60_000;

type Notice =
  | {
      readonly kind: 'busy';
      readonly id: number;
      readonly durationMs: number;
      readonly hasPulses: boolean | undefined;
    }
  | { readonly kind: 'acknowledged'; readonly id: number }
  | { readonly kind: 'done' };

/** Receivers read only the kind, and send no acknowledgement. @level 2 */
export const BUSY_NOTICE: Codec<Notice> = variants('kind', {
  busy: [1, { id: varint, durationMs: varint, hasPulses: fromLevel(3, flag) }],
  acknowledged: [2, { id: varint }],
  done: [3, {}],
});

/** Returns whether the frame whose messages begin at `position` comes from a pulse thread. */
export function isPulseFrame(frame: Buffer, position: number): boolean {
  const kind = frame[position];
  if (kind === MESSAGE.pulse) return true;
  return (kind === MESSAGE.busy || kind === MESSAGE.relay) && frame[position + 1] === PULSE_GROUP;
}

function buildFrame(header: FrameHeader, kind: MessageKind, ...parts: Uint8Array[]): Uint8Array {
  const writer = new ByteWriter(128);
  encodeFrameHeader(writer, header);
  const position = beginMessage(writer, kind, PULSE_GROUP);
  for (const part of parts) writer.raw(part);
  endMessage(writer, position);
  // A view would be copied to the thread with the whole pool that it lies in.
  return new Uint8Array(writer.take());
}

function buildFrames(header: FrameHeader): PulseFrames {
  const level = getLevel(header);
  const toFrame = (notice: Notice) => buildFrame(header, MESSAGE.busy, encode(BUSY_NOTICE, notice, level));
  const busy = toFrame({ kind: 'busy', id: 0, durationMs: MAX_WORK_MS, hasPulses: true });
  return {
    busy,
    pulse: buildFrame(header, MESSAGE.pulse),
    done: toFrame({ kind: 'done' }),
  };
}

function wrapForRelay(header: FrameHeader, target: NodeId, { busy, pulse, done }: PulseFrames): PulseFrames {
  const wrap = (frame: Uint8Array) => buildFrame(header, MESSAGE.relay, encode(text, target), frame);
  return { busy: wrap(busy), pulse: wrap(pulse), done: wrap(done) };
}

interface PulseRoute {
  readonly id: NodeId;
  readonly address: string;
  readonly relayAddress: string | undefined;
}

export interface PulsesHost {
  readonly env: Pick<Env, 'startPulseThread'>;
  header(): FrameHeader;
  /** Returns the peers that this node is connected to. */
  listRoutes(): readonly PulseRoute[];
  /** Returns a number that grows when these may have changed. */
  countRouteChanges(): number;
  getProof(): PulseProof | undefined;
  /** Called for the first failure of the thread. */
  onFailure(error: Error): void;
}

export class Pulses {
  readonly #host: PulsesHost;
  #thread: PulseThread | undefined;
  #nextStartMs = Number.NEGATIVE_INFINITY;
  #hasFailed = false;
  #ordered:
    | { readonly header: FrameHeader; readonly routeChanges: number; readonly atMs: number }
    | undefined;
  /** The work that earlier threads have observed. */
  #earlierWorkMs = 0;

  constructor(host: PulsesHost) {
    this.#host = host;
  }

  get workedMs(): number {
    return this.#earlierWorkMs + (this.#thread?.readWorkedMs() ?? 0);
  }

  get starvedMs(): number {
    return this.#thread?.readStarvedMs() ?? 0;
  }

  planTick(dueMs: number): void {
    this.#thread?.planTick(dueMs);
  }

  /** Starts the thread if necessary, and keeps its order up to date. */
  maintain(nowMs: number, overdueMs: number): void {
    const header = this.#host.header();
    const routeChanges = this.#host.countRouteChanges();
    const last = this.#ordered;
    if (last?.header === header && last.routeChanges === routeChanges && nowMs - last.atMs < RENEW_AFTER_MS)
      return;
    this.#ordered = { header, routeChanges, atMs: nowMs };
    const order = this.#buildOrder(header);
    if (this.#thread === undefined && order.size > 0 && nowMs >= this.#nextStartMs)
      this.#start(nowMs, overdueMs);
    this.#thread?.order(order, this.#host.getProof());
  }

  close(): void {
    this.#earlierWorkMs = this.workedMs;
    this.#thread?.close();
    this.#thread = undefined;
  }

  #start(nowMs: number, overdueMs: number): void {
    this.#nextStartMs = nowMs + RENEW_AFTER_MS;
    try {
      this.#thread = this.#host.env.startPulseThread?.({
        overdueMs,
        onFailure: (error) => this.#fail(error),
      });
      this.planTick(nowMs);
    } catch (error) {
      this.#fail(asError(error));
    }
  }

  #fail(error: Error): void {
    this.close();
    if (!this.#hasFailed) this.#host.onFailure(error);
    this.#hasFailed = true;
  }

  #buildOrder(header: FrameHeader): PulseOrder {
    const direct = buildFrames(header);
    const order = new Map<string, PulseFrames[]>();
    for (const { id, address, relayAddress } of this.#host.listRoutes()) {
      const frames = order.get(relayAddress ?? address) ?? [];
      frames.push(relayAddress === undefined ? direct : wrapForRelay(header, id, direct));
      order.set(relayAddress ?? address, frames);
    }
    return order;
  }
}
