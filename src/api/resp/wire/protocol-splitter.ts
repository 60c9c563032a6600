/**
 * Finds the HTTP clients among the connections of a Redis port. Every connection begins as a Redis client, so the limits, CLIENT LIST
 * and the rules for pauses apply from its accept on. It moves to the HTTP server if its first bytes are a request with the header
 * `Sec-Quoin`, however late they come.
 *
 * Invariants:
 * - exactly one of the two servers gets all bytes of a connection, in order;
 * - bytes are held back only while they may begin such a request, and no more of them than the HTTP server would hold.
 */
import type { Socket } from 'node:net';
import { invariant } from '../../../base/errors.js';
import { SHARED_PORT_HEADER } from '../../../base/network/shared-port.js';
import type { SharedReads } from '../../../base/network/shared-reads.js';

/** The first byte of a RESP array, with which nearly all connections begin. */
const ASTERISK = 0x2a;
const LINE_STARTS = ['GET /', 'HEAD /', 'PUT /', 'POST /', 'PATCH /', 'DELETE /'];
const LINE_START_LENGTH = Math.max(...LINE_STARTS.map(({ length }) => length));
const REQUEST_LINE = /^[A-Z]+ \/\S* HTTP\/1\.[01]\r$/;
const HEADER_NAME = /^[^\s:]+(?=:)/;
/** A client that stops in the middle of what looks like HTTP may be waiting for the reply to an inline command. */
const SILENCE_MS = 1000;

type PortProtocol = 'resp' | 'http';

/** Scans the first bytes of a connection, each of them once. */
class ProtocolDetector {
  /** All bytes so far, in Latin-1. */
  received = '';
  #start = '';
  #line = '';
  #isInHeaders = false;

  /** Returns undefined if more bytes are needed. */
  add(text: string): PortProtocol | undefined {
    this.received += text;
    const start = this.#start + text.slice(0, LINE_START_LENGTH - this.#start.length);
    this.#start = start;
    if (!LINE_STARTS.some((known) => known.startsWith(start) || start.startsWith(known))) return 'resp';
    let from = 0;
    for (let end = text.indexOf('\n'); end >= 0; end = text.indexOf('\n', from)) {
      const protocol = this.#readLine(this.#line + text.slice(from, end));
      if (protocol !== undefined) return protocol;
      this.#line = '';
      from = end + 1;
    }
    this.#line += text.slice(from);
    return undefined;
  }

  #readLine(line: string): PortProtocol | undefined {
    if (!this.#isInHeaders) {
      this.#isInHeaders = true;
      return REQUEST_LINE.test(line) ? undefined : 'resp';
    }
    const name = HEADER_NAME.exec(line)?.[0].toLowerCase();
    if (name === undefined) return 'resp';
    return name === SHARED_PORT_HEADER ? 'http' : undefined;
  }
}

export interface SplitterOptions {
  readonly reads: SharedReads;
  readonly getMaxHeaderBytes: (socket: Socket) => number;
  /** Takes the connection, paused and with its bytes put back. */
  readonly onHttp: (socket: Socket) => void;
}

/** Like `SharedReads.attach`, but `onResp` gets no bytes of an HTTP client. */
export function splitProtocols(
  accepted: Socket,
  onResp: (chunk: Buffer) => void,
  { reads, getMaxHeaderBytes, onHttp }: SplitterOptions,
): Socket {
  let protocol: PortProtocol | undefined;
  let detector: ProtocolDetector | undefined;
  let silence: NodeJS.Timeout | undefined;

  const decide = (found: PortProtocol): void => {
    invariant(protocol === undefined && detector !== undefined, 'a connection changes its protocol');
    const received = Buffer.from(detector.received, 'latin1');
    protocol = found;
    detector = undefined;
    clearTimeout(silence);
    if (found === 'resp') {
      onResp(received);
      return;
    }
    socket.pause().off('data', onData).unshift(received);
    onHttp(socket);
  };
  const giveUp = (): void => {
    if (detector !== undefined) decide('resp');
  };
  const onSilence = (): void => {
    const length = detector?.received.length;
    // After a stall of this process, timers fire before the bytes that have arrived meanwhile are read.
    setImmediate(() => {
      if (detector?.received.length === length) giveUp();
    });
  };
  const detect = (chunk: Buffer): void => {
    detector ??= new ProtocolDetector();
    const found = detector.add(chunk.toString('latin1'));
    if (found !== undefined) decide(found);
    else if (detector.received.length > getMaxHeaderBytes(socket)) decide('resp');
    else if (silence !== undefined) silence.refresh();
    else {
      silence = setTimeout(onSilence, SILENCE_MS).unref();
      socket.prependOnceListener('end', giveUp).prependOnceListener('close', giveUp);
    }
  };
  const onData = (chunk: Buffer): void => {
    if (protocol === undefined && detector === undefined && chunk[0] === ASTERISK) protocol = 'resp';
    if (protocol === 'resp') onResp(chunk);
    else if (protocol === undefined) detect(chunk);
    // A socket keeps reading into the shared buffer until the HTTP parser takes its handle.
    else if (!socket.push(chunk)) socket.pause();
  };
  const socket = reads.attach(accepted, onData);
  return socket;
}
