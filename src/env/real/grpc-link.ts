/**
 * One link over one gRPC bidirectional stream; the same for the dialling and the accepting side.
 *
 * Invariants: events come only between opening and the first of `close()` and `onClose`; frames sent after that are dropped (they
 * could not arrive anyway). A frame counts against the link's buffer limit until the kernel has taken it: so the sender notices a
 * peer that does not read, however large the frames are.
 */
import { returnFrameBuffer } from '../../base/encoding/frame-buffers.js';
import { LIMITS } from '../../base/limits.js';
import type { Link, LinkCloseReason, LinkEvents } from '../env.js';

/** The stream below a link. */
export interface FrameStream {
  write(frame: Uint8Array, written: () => void): void;
  /** Ends this direction once all earlier frames have left, and then the stream. */
  end(): void;
}

export class GrpcLink implements Link {
  readonly remoteAddress: string;
  readonly isAuthorizedFor: (node: string) => boolean;
  readonly hasCertificate: boolean;
  readonly #stream: FrameStream;
  #events: LinkEvents | undefined;
  #closed = false;
  /** Frames that the kernel has not taken yet, oldest first, starting at `#oldest`. */
  #unsent: Uint8Array[] = [];
  #oldest = 0;
  #unsentBytes = 0;
  #wantsDrain = false;
  readonly #written = (): void => this.#frameLeft();

  constructor(
    remoteAddress: string,
    stream: FrameStream,
    isAuthorizedFor: (node: string) => boolean,
    hasCertificate: boolean,
  ) {
    this.hasCertificate = hasCertificate;
    this.remoteAddress = remoteAddress;
    this.#stream = stream;
    this.isAuthorizedFor = isAuthorizedFor;
  }

  /** Sets the receiver of events; to be called before any event can happen. */
  attach(events: LinkEvents): void {
    this.#events = events;
  }

  send(frame: Uint8Array): boolean {
    if (this.#closed) return true;
    this.#unsent.push(frame);
    this.#unsentBytes += frame.length;
    this.#stream.write(frame, this.#written);
    if (this.#unsentBytes < LIMITS.peerHighWaterBytes) return true;
    this.#wantsDrain = true;
    return false;
  }

  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#stream.end();
  }

  opened(): void {
    if (!this.#closed) this.#events?.onOpen?.();
  }

  received(frame: Buffer): void {
    if (!this.#closed) this.#events?.onFrame(frame);
  }

  /** The stream has ended, by the other side or by a failure. Later calls do nothing. */
  ended(reason: LinkCloseReason): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#events?.onClose(reason);
  }

  /** Ends a link whose listener closes: its owner gets `onClose` as for any other end. */
  shutDown(): void {
    if (this.#closed) return;
    this.ended('closed');
    this.#stream.end();
  }

  #frameLeft(): void {
    const frame = this.#unsent[this.#oldest];
    if (frame === undefined) return;
    this.#oldest++;
    this.#unsentBytes -= frame.length;
    returnFrameBuffer(frame);
    if (this.#oldest === this.#unsent.length) {
      this.#unsent = [];
      this.#oldest = 0;
    } else if (this.#oldest === 1024) {
      this.#unsent = this.#unsent.slice(1024);
      this.#oldest = 0;
    }
    if (!this.#wantsDrain || this.#unsentBytes > LIMITS.peerHighWaterBytes / 2) return;
    this.#wantsDrain = false;
    // Waits for the next loop iteration: on a single machine the kernel accepts frames as fast as the peer reads them, so one
    // busy link would starve all others.
    setImmediate(() => {
      if (!this.#closed) this.#events?.onDrain();
    });
  }
}
