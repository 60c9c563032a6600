/**
 * Loads `@slack/bolt`, an optional package that is needed only when the Slack server is configured. Also provides its adapters:
 * one for the node's logger, and a `fetch` that posts only to Slack's response host.
 */
import type { Logger as BoltLogger } from '@slack/bolt';
import { QuoinError } from '../../base/errors.js';
import type { Logger } from '../../base/logger.js';

/** The used part of the library. */
export type Bolt = Pick<typeof import('@slack/bolt'), 'App' | 'HTTPReceiver' | 'LogLevel'>;
export type BoltLoader = () => Promise<Bolt>;
/** Posts delayed responses; compatible with `fetch`. */
export type Poster = (url: string, init: RequestInit) => Promise<Response>;

/** The only host to which responses are posted, whatever address a request names. */
const RESPONSE_HOST = 'hooks.slack.com';
const POST_TIMEOUT_MS = 10_000;

const PACKAGE = '@slack/bolt';

export const importBolt: BoltLoader = () => import('@slack/bolt');

/** Rejects with PACKAGE_MISSING when the package is not installed. */
export async function loadBolt(load: BoltLoader): Promise<Bolt> {
  try {
    return await load();
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    if ((code === 'ERR_MODULE_NOT_FOUND' || code === 'MODULE_NOT_FOUND') && message.includes(PACKAGE))
      throw new QuoinError(
        'PACKAGE_MISSING',
        `slack: is configured, but the package ${PACKAGE} is not installed; npm install ${PACKAGE}@5`,
        { cause: error },
      );
    throw error;
  }
}

/** Writes the library's log lines to the node's log. */
export function boltLogger(bolt: Bolt, logger: Logger): BoltLogger {
  const line = (parts: readonly unknown[]): string =>
    parts.map((part) => (part instanceof Error ? part.message : String(part))).join(' ');
  const fields = { door: 'slack' };
  return {
    debug: (...parts: unknown[]) => logger.trace(fields, line(parts)),
    info: (...parts: unknown[]) => logger.debug(fields, line(parts)),
    warn: (...parts: unknown[]) => logger.warn(fields, line(parts)),
    error: (...parts: unknown[]) => logger.error(fields, line(parts)),
    setLevel: () => undefined,
    getLevel: () => bolt.LogLevel.INFO,
    setName: () => undefined,
  };
}

/** Allows posts over TLS to Slack's host for answers, and refuses all others, including redirections. */
export function guardedPoster(post: Poster): (url: string | URL, init?: RequestInit) => Promise<Response> {
  return async (address, init) => {
    const url = new URL(address);
    const isSlack = url.protocol === 'https:' && url.host === RESPONSE_HOST;
    if (!isSlack) throw new QuoinError('WRONG_ARGUMENTS', `a response is not posted to ${url.host}`);
    return await post(url.href, {
      ...init,
      redirect: 'error',
      signal: AbortSignal.timeout(POST_TIMEOUT_MS),
    });
  };
}
