/**
 * A link whose two ends prove to each other that they know a secret. It lies between a link and its owner, for the node and for its
 * pulse thread alike. Byte layout in `docs/internals/formats/peer.md`.
 *
 *     caller                        listener
 *     begin (who, challenge)   →
 *                              ←    challenge (who, challenge)
 *     proof                    →
 *                              ←    proof
 *
 * Invariants:
 * - a proof is an HMAC of its end's role, and of the names and challenges of both ends. So it is valid on no other link, and not in
 *   the other direction;
 * - the listener proves only to a caller that has proved, so a caller gets nothing with which to test guesses of the secret;
 * - a process proves nothing to itself, so its own proof cannot be led back to it;
 * - until the other end has proved, a frame passes only if the policy says so at that moment. Otherwise it waits for the outcome,
 *   in order, and a failure ends the link;
 * - once the other end has proved, the link carries only frames of the node that it has named.
 */
import { createHmac, timingSafeEqual } from 'node:crypto';
import { DecodeError } from '../base/encoding/bytes.js';
import { buffer, type Codec, decode, encode, record, text, variants } from '../base/encoding/codec.js';
import { LIMITS } from '../base/limits.js';
import type { Clock, Link, LinkCloseReason, LinkEvents, ProofIdentity, Random } from './env.js';

/**
 * A frame header without a sender, and the start of a message of kind 67. A node of 0.9 skips it, as it does each kind that it
 * does not know.
 */
const PREFIX = Buffer.from([3, 0, 0, 0, 0, 0, 0, 0, 0, 67, 0]);
const CHALLENGE_BYTES = 16;
/** A caller that demands no proof sends at once. This much of it may wait while its own proof is on the way. */
const MAX_HELD_BYTES = 2 * LIMITS.peerHighWaterBytes;

interface End {
  readonly node: string;
  readonly process: string;
  readonly challenge: string;
}

type Step =
  | { readonly step: 'begin'; readonly end: End }
  | { readonly step: 'challenge'; readonly end: End }
  | { readonly step: 'proof'; readonly mac: Buffer }
  /** The exchange has failed, but the sender still takes frames. */
  | { readonly step: 'failed' }
  /** The sender ends the link for lack of a proof. */
  | { readonly step: 'refused' };

const END: Codec<End> = record({ node: text, process: text, challenge: text });
const STEP: Codec<Step> = variants('step', {
  begin: [1, { end: END }],
  challenge: [2, { end: END }],
  proof: [3, { mac: buffer }],
  failed: [4, {}],
  refused: [5, {}],
});
/** As in every message, the body follows its length. */
const LENGTH_BYTES = 4;

export function isProofFrame(frame: Uint8Array): boolean {
  return frame.length >= PREFIX.length && PREFIX.compare(frame, 0, PREFIX.length) === 0;
}

function encodeStep(step: Step): Buffer {
  const body = encode(STEP, step);
  const frame = Buffer.concat([PREFIX, Buffer.alloc(LENGTH_BYTES), body]);
  frame.writeUInt32LE(body.length, PREFIX.length);
  return frame;
}

function decodeStep(frame: Buffer): Step | undefined {
  try {
    return decode(STEP, frame.subarray(PREFIX.length + LENGTH_BYTES));
  } catch (error) {
    if (error instanceof DecodeError) return undefined;
    throw error;
  }
}

type Role = 'caller' | 'listener';

function computeProof(secret: string, role: Role, caller: End, listener: End): Buffer {
  return createHmac('sha256', secret)
    .update(`quoin peer proof of the ${role}`)
    .update(encode(END, caller))
    .update(encode(END, listener))
    .digest();
}

export interface ProofPolicy {
  readonly identity: ProofIdentity;
  readonly clock: Pick<Clock, 'soon'>;
  readonly random: Pick<Random, 'hex'>;
  /** Returns whether frames may go to an end that has proved nothing. */
  maySend(): boolean;
  /** Returns whether this frame is taken from an end that has proved nothing. */
  mayReceive(frame: Buffer): boolean;
}

/** `idle`: the caller has not begun, and may never do so. `failed` is final, and `proved` also stands for a certificate. */
type State = 'idle' | 'awaits-challenge' | 'awaits-proof' | 'proved' | 'failed';

export class ProvingLink implements Link {
  readonly #policy: ProofPolicy;
  readonly #role: Role;
  #link!: Link;
  #owner!: LinkEvents;
  #state: State = 'idle';
  /** The caller and the listener, as far as they are known. */
  #ends: readonly End[] = [];
  #provedNode: string | undefined;
  #isLooped = false;
  #isClosed = false;
  /** Whether the owner of a dialled link learns that it is open only after the exchange. */
  #opensLate = false;
  #incoming: Buffer[] = [];
  #incomingBytes = 0;
  #outgoing: Uint8Array[] = [];
  #outgoingBytes = 0;

  private constructor(policy: ProofPolicy, role: Role) {
    this.#policy = policy;
    this.#role = role;
  }

  static dial(
    policy: ProofPolicy,
    dial: (events: LinkEvents) => Link,
    owner: LinkEvents,
    opensLate = false,
  ): ProvingLink {
    const link = new ProvingLink(policy, 'caller');
    link.#owner = owner;
    link.#opensLate = opensLate;
    link.#link = dial(link.#createEvents());
    return link;
  }

  static accept(policy: ProofPolicy, accepted: Link, accept: (link: Link) => LinkEvents): LinkEvents {
    if (accepted.hasCertificate === true) return accept(accepted);
    const link = new ProvingLink(policy, 'listener');
    link.#link = accepted;
    link.#owner = accept(link);
    return link.#createEvents();
  }

  get remoteAddress(): string {
    return this.#link.remoteAddress;
  }

  /** Whether the other end has not answered the first step, which holds up frames. */
  get isUnanswered(): boolean {
    return this.#state === 'awaits-challenge' && !this.#policy.maySend();
  }

  readonly isAuthorizedFor = (node: string): boolean =>
    this.#provedNode === undefined ? this.#link.isAuthorizedFor?.(node) !== false : this.#provedNode === node;

  send(frame: Uint8Array): boolean {
    if (this.#state === 'proved') return this.#link.send(frame);
    if (this.#isClosed) return true;
    if (this.#outgoing.length === 0 && this.#policy.maySend()) return this.#link.send(frame);
    if (!this.#isPending) {
      this.#refuse();
      return true;
    }
    this.#outgoing.push(frame);
    this.#outgoingBytes += frame.length;
    return this.#outgoingBytes < LIMITS.peerHighWaterBytes;
  }

  close(): void {
    this.#isClosed = true;
    this.#owner = NO_OWNER;
    this.#link.close();
  }

  get #isPending(): boolean {
    return this.#state === 'awaits-challenge' || this.#state === 'awaits-proof';
  }

  #createEvents(): LinkEvents {
    return {
      onOpen: () => this.#begin(),
      onFrame: (frame) => this.#receive(frame),
      onDrain: () => this.#owner.onDrain(),
      onClose: (reason) => {
        this.#isClosed = true;
        this.#owner.onClose(reason);
      },
    };
  }

  #begin(): void {
    const hasSecret = this.#policy.identity.secrets.length > 0;
    this.#opensLate &&= hasSecret && this.#link.hasCertificate !== true && !this.#policy.maySend();
    const opensNow = !this.#opensLate;
    if (this.#link.hasCertificate === true) this.#state = 'proved';
    else if (hasSecret) {
      const end = this.#createEnd();
      this.#ends = [end];
      this.#state = 'awaits-challenge';
      this.#sendStep({ step: 'begin', end });
    } else this.#settle('failed');
    if (opensNow && !this.#isClosed) this.#owner.onOpen?.();
  }

  #createEnd(): End {
    const { identity, random } = this.#policy;
    return { node: identity.node, process: identity.process, challenge: random.hex(CHALLENGE_BYTES) };
  }

  #sendStep(step: Step): void {
    this.#link.send(encodeStep(step));
  }

  #receive(frame: Buffer): void {
    if (this.#state === 'proved') this.#owner.onFrame(frame);
    else if (this.#isClosed) return;
    else if (isProofFrame(frame)) this.#receiveStep(decodeStep(frame));
    else if (this.#incoming.length === 0 && this.#policy.mayReceive(frame)) this.#owner.onFrame(frame);
    // A listener that takes part in the exchange sends its challenge before all else.
    else if (this.#state !== 'awaits-proof' || this.#incomingBytes > MAX_HELD_BYTES) this.#refuse();
    else {
      this.#incoming.push(frame);
      // An empty frame takes memory too.
      this.#incomingBytes += frame.length + 256;
    }
  }

  #receiveStep(received: Step | undefined): void {
    if (received?.step === 'begin' && this.#state === 'idle') this.#challenge(received.end);
    else if (received?.step === 'challenge' && this.#state === 'awaits-challenge')
      this.#respond(received.end);
    else if (received?.step === 'proof' && this.#state === 'awaits-proof') this.#verify(received.mac);
    else if (received?.step === 'failed' && this.#isPending) this.#settle('failed');
    else if (received?.step === 'refused') this.#end();
    else this.#refuse();
  }

  #challenge(caller: End): void {
    if (this.#policy.identity.secrets.length === 0) {
      this.#fail();
      return;
    }
    const end = this.#createEnd();
    this.#ends = [caller, end];
    this.#state = 'awaits-proof';
    this.#sendStep({ step: 'challenge', end });
  }

  #respond(listener: End): void {
    this.#isLooped = listener.process === this.#policy.identity.process;
    if (this.#isLooped) {
      this.#fail();
      return;
    }
    this.#ends = [...this.#ends, listener];
    this.#state = 'awaits-proof';
    this.#prove();
  }

  #prove(): void {
    const mac = computeProof(this.#policy.identity.secrets[0]!, this.#role, this.#ends[0]!, this.#ends[1]!);
    this.#sendStep({ step: 'proof', mac });
  }

  #verify(mac: Buffer): void {
    const [caller, listener] = [this.#ends[0]!, this.#ends[1]!];
    const isListener = this.#role === 'listener';
    const isValid = this.#policy.identity.secrets.some((secret) => {
      const expected = computeProof(secret, isListener ? 'caller' : 'listener', caller, listener);
      return mac.length === expected.length && timingSafeEqual(mac, expected);
    });
    if (!isValid) {
      if (isListener) this.#fail();
      else this.#settle('failed');
      return;
    }
    this.#provedNode = (isListener ? caller : listener).node;
    if (isListener) {
      // The caller may send as soon as it has this proof.
      this.#state = 'proved';
      this.#prove();
    }
    this.#settle('proved');
  }

  /** Ends the exchange, and tells the other end so unless the link ends with it. */
  #fail(): void {
    if (this.#policy.maySend()) this.#sendStep({ step: 'failed' });
    this.#settle('failed');
  }

  /** Records the outcome, and handles the frames that have waited for it. */
  #settle(state: 'proved' | 'failed'): void {
    this.#state = state;
    if (state === 'failed' && !this.#policy.maySend()) {
      this.#refuse();
      return;
    }
    let isWritable = true;
    for (const frame of this.#outgoing.splice(0)) isWritable = this.#link.send(frame);
    if (isWritable && this.#outgoingBytes >= LIMITS.peerHighWaterBytes) this.#owner.onDrain();
    if (this.#opensLate) this.#owner.onOpen?.();
    for (const frame of this.#incoming.splice(0)) this.#receive(frame);
  }

  #refuse(): void {
    if (this.#isClosed) return;
    this.#state = 'failed';
    if (this.#role === 'listener') this.#sendStep({ step: 'refused' });
    this.#end();
  }

  #end(): void {
    this.#isClosed = true;
    this.#link.close();
    const reason: LinkCloseReason = this.#isLooped ? 'looped' : 'unproved';
    // The owner may be in the middle of `send`.
    this.#policy.clock.soon(() => this.#owner.onClose(reason));
  }
}

/** Takes the place of an owner that has closed its link, and so gets no more events. */
const NO_OWNER: LinkEvents = { onFrame: () => {}, onDrain: () => {}, onClose: () => {} };
