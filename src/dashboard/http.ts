/** Sends requests to the node that served the page, as the user who has logged in. */
import { signal } from '@preact/signals';
import { ERRORS, QuoinError } from '../base/errors.js';

interface Login {
  readonly user: string;
  readonly password: string;
}

/** The credentials are kept only in the page's memory, so they are gone when the page is closed or reloaded. */
export const pageLogin = signal<Login | undefined>(undefined);

/** Whether the page shows the login form, and nothing else. */
export const isLoginNeeded = signal(false);

/** Whether the node has served the page without a login: as the user `default`, or as that of `quoin dashboard`. */
export const isLoginOptional = signal(false);

export const userName = (): string | undefined => pageLogin.value?.user;

/** A request that was rejected or failed. `status` is 0 if there was no response. */
export class RequestFailure extends Error {
  readonly status: number;
  readonly remedy: string;

  constructor(status: number, message: string, remedy = '') {
    super(message);
    this.status = status;
    this.remedy = remedy;
  }
}

export const hasStatus = (error: unknown, status: number): error is RequestFailure =>
  error instanceof RequestFailure && error.status === status;

export const getErrorMessage = (error: unknown): string =>
  error instanceof Error ? error.message : String(error);

export function toRequestFailure(error: unknown): RequestFailure {
  if (error instanceof RequestFailure) return error;
  return new RequestFailure(
    error instanceof QuoinError ? ERRORS[error.code].http : 0,
    getErrorMessage(error),
  );
}

function formatAuthorization({ user, password }: Login): string {
  const bytes = new TextEncoder().encode(`${user}:${password}`);
  return `Basic ${btoa(String.fromCharCode(...bytes))}`;
}

async function parseFailure(response: Response): Promise<RequestFailure> {
  const problem = (await response.json().catch(() => ({}))) as Readonly<Record<string, unknown>>;
  const text = (value: unknown): string => (typeof value === 'string' ? value : '');
  return new RequestFailure(
    response.status,
    text(problem.detail) || `the node answered with status ${response.status}`,
    text(problem.remedy),
  );
}

async function send(path: string, init: RequestInit, credentials: Login | undefined): Promise<Response> {
  const headers = new Headers(init.headers);
  if (credentials !== undefined) headers.set('authorization', formatAuthorization(credentials));
  // The path is relative, because `quoin dashboard` serves the page below its token.
  const response = await fetch(`.${path}`, { cache: 'no-store', ...init, headers }).catch(
    (error: unknown) => {
      if (init.signal?.aborted === true && !(error instanceof DOMException && error.name === 'TimeoutError'))
        throw error;
      throw new RequestFailure(0, 'the node does not answer');
    },
  );
  if (!response.ok) throw await parseFailure(response);
  return response;
}

/** Sends a request, and rejects with a `RequestFailure` unless it succeeds. */
export async function fetchFromNode(path: string, init: RequestInit = {}): Promise<Response> {
  const credentials = pageLogin.value;
  try {
    const response = await send(path, init, credentials);
    if (credentials === undefined) isLoginOptional.value = true;
    return response;
  } catch (error) {
    if (hasStatus(error, 401) && credentials === undefined) isLoginOptional.value = false;
    // A 401 for an earlier login says nothing about the current one.
    if (hasStatus(error, 401) && credentials === pageLogin.value) logOut();
    throw error;
  }
}

const JSON_TIMEOUT_MS = 10_000;

export async function getJson<Result>(path: string): Promise<Result> {
  const response = await fetchFromNode(path, { signal: AbortSignal.timeout(JSON_TIMEOUT_MS) });
  return (await response.json()) as Result;
}

export async function postJson<Result>(path: string, body: unknown, ending?: AbortSignal): Promise<Result> {
  const response = await fetchFromNode(path, {
    method: 'POST',
    body: JSON.stringify(body),
    signal: ending ?? null,
  });
  return (await response.json()) as Result;
}

export const sleepMs = (durationMs: number): Promise<void> =>
  new Promise((resolve) => {
    setTimeout(resolve, durationMs);
  });

/** Rejects when the node does not know this user with this password. */
export async function logInUser(user: string, password: string): Promise<void> {
  const wanted: Login = { user, password };
  await send('/v1/buckets', {}, wanted);
  pageLogin.value = wanted;
  isLoginNeeded.value = false;
}

export function logOut(): void {
  pageLogin.value = undefined;
  isLoginNeeded.value = true;
}
