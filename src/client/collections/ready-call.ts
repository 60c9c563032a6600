/** Waits until a blocking command would get something: `POST /v1/commands/{bucket}/ready`. */
import { HttpCall, unexpectedAnswer } from '../calls/call.js';
import { errorIn, jsonObjectOf } from '../transport/http-errors.js';
import type { HttpAnswer, HttpRequest } from '../transport/http-exchange.js';
import type { CommandWords } from './command.js';
import { postOf } from './command-call.js';

/** If a node has not responded this long after the wait has ended, the call is retried on another node. */
const GRACE_MS = 1000;

export class TurnCall extends HttpCall<boolean> {
  readonly #request: HttpRequest;
  readonly #waitMs: number;

  constructor(bucket: string, command: CommandWords, waitMs: number) {
    super();
    this.#request = { ...postOf(`/v1/commands/${bucket}/ready?wait=${waitMs}ms`, command), waits: true };
    this.#waitMs = waitMs;
  }

  get isWrite(): boolean {
    return false;
  }

  get sizeBytes(): number {
    return this.#request.body?.length ?? 0;
  }

  override get silenceMs(): number {
    return this.#waitMs + GRACE_MS;
  }

  request(): HttpRequest {
    return this.#request;
  }

  resultOfAnswer(answer: HttpAnswer, url: string): boolean {
    if (answer.status === 404) throw errorIn(answer, url);
    const ready = jsonObjectOf(answer.body)?.ready;
    if (typeof ready !== 'boolean') throw unexpectedAnswer('no result of the wait');
    return ready;
  }
}
