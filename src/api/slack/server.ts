/**
 * The Slack server. Slack's library receives and verifies the slash commands.
 *
 * Slack drops a command that is not acknowledged within 3 seconds. An answer that is ready in time is sent with the
 * acknowledgement; a later one is posted to the address that came with the command.
 *
 * Invariants: a request whose signature is invalid or older than five minutes has no effect (it gets 401); commands in flight,
 * connections and bodies are bounded; each command is acknowledged once. The library gets the bot token instead of asking Slack
 * about it, so the server needs no outgoing connections except for late answers.
 */
import type { Server } from 'node:http';
import type { RespondFn, SlackCommandMiddlewareArgs } from '@slack/bolt';
import { QuoinError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import type { Logger } from '../../base/logger.js';
import { formatAddress, parseAddress } from '../../base/network/address.js';
import type { SlackConfiguration } from '../../config/types.js';
import type { NodeServer } from '../../node/types.js';
import { AccessControl } from '../auth/access-control.js';
import { SlackCommands } from './commands.js';
import { type BoltLoader, boltLogger, guardedPoster, importBolt, loadBolt, type Poster } from './library.js';
import { errorMessage, type SlackMessage } from './message.js';
import type { SlackCaller } from './permissions.js';
import { slackSecrets } from './secrets.js';

export interface SlackServerOptions {
  readonly node: NodeServer;
  readonly configuration: SlackConfiguration;
  readonly limits?: { readonly maxKeyBytes?: number; readonly maxValueBytes?: number };
  /** Without it, the server creates its own. */
  readonly access?: AccessControl;
  readonly logger: Logger;
  /** Source of the secrets that the configuration leaves out. */
  readonly environment?: Readonly<Record<string, string | undefined>>;
  /** How long the acknowledgement waits for an answer. */
  readonly acknowledgeWithinMs?: number;
  /** Posts late answers. */
  readonly post?: Poster;
  /** Loads Slack's library. */
  readonly load?: BoltLoader;
}

export interface SlackServer {
  /** The `host:port` that was bound. */
  readonly address: string;
  close(): Promise<void>;
}

/** Leaves one of Slack's three seconds for the network. */
const ACKNOWLEDGE_WITHIN_MS = 2000;
const RECEIVE_TIMEOUT_MS = 10_000;
/** How long commands in flight may take to finish when the server closes. */
const CLOSE_GRACE_MS = 2000;

/** Resolves with the promise's value, or with undefined when that takes longer. */
async function within<Value>(promise: Promise<Value>, timeoutMs: number): Promise<Value | undefined> {
  let timer: NodeJS.Timeout | undefined;
  const late = new Promise<undefined>((resolve) => {
    timer = setTimeout(() => resolve(undefined), timeoutMs);
  });
  try {
    return await Promise.race([promise, late]);
  } finally {
    clearTimeout(timer);
  }
}

/** A field of the request; anything but text counts as absent. */
function asString(value: unknown): string {
  return typeof value === 'string' ? value : '';
}

function toSlackCaller(command: SlackCommandMiddlewareArgs['command']): SlackCaller {
  return {
    user: asString(command.user_id),
    channel: asString(command.channel_id),
    team: asString(command.team_id),
    enterprise: asString(command.enterprise_id),
  };
}

class CommandHandler {
  readonly #commands: SlackCommands;
  readonly #logger: Logger;
  readonly #acknowledgeWithinMs: number;
  readonly #inFlight = new Set<Promise<void>>();

  constructor(commands: SlackCommands, logger: Logger, acknowledgeWithinMs: number) {
    this.#commands = commands;
    this.#logger = logger;
    this.#acknowledgeWithinMs = acknowledgeWithinMs;
  }

  async handle(args: SlackCommandMiddlewareArgs): Promise<void> {
    if (this.#inFlight.size >= LIMITS.maxSlackCommands) {
      const rejection = new QuoinError('OVERLOADED', 'too many commands are in flight');
      await args.ack(errorMessage(rejection, asString(args.command.command)));
      return;
    }
    const handled = this.#handle(args);
    this.#inFlight.add(handled);
    try {
      await handled;
    } finally {
      this.#inFlight.delete(handled);
    }
  }

  async #handle({ ack, command, respond }: SlackCommandMiddlewareArgs): Promise<void> {
    const pendingMessage = this.#commands.execute(
      asString(command.command),
      asString(command.text),
      toSlackCaller(command),
    );
    const early = await within(pendingMessage, this.#acknowledgeWithinMs);
    await ack(early);
    if (early === undefined) await this.#post(respond, await pendingMessage);
  }

  /** `respond` is absent when the command had no address for answers. */
  async #post(respond: RespondFn | undefined, message: SlackMessage): Promise<void> {
    try {
      if (respond === undefined) throw new QuoinError('WRONG_ARGUMENTS', 'the command has no response_url');
      await respond({ ...message });
    } catch (error) {
      const reason = error instanceof Error ? error.message : String(error);
      this.#logger.warn(
        { reason },
        'a delayed response could not be posted to Slack; the command may have run without its user seeing the result',
      );
    }
  }

  /** Resolves when all commands are answered, or after the timeout. */
  async drain(timeoutMs: number): Promise<void> {
    await within(Promise.allSettled(this.#inFlight), timeoutMs);
  }
}

function listenError(error: unknown, address: string): QuoinError {
  const code = error instanceof Error ? (error as NodeJS.ErrnoException).code : undefined;
  if (code === 'EADDRINUSE')
    return new QuoinError('ADDRESS_IN_USE', `slack.listen: ${address} is in use`, { cause: error });
  const reason = error instanceof Error ? error.message : String(error);
  return new QuoinError('CONFIG_INVALID', `slack.listen: cannot listen on ${address}: ${reason}`, {
    cause: error,
  });
}

function boundAddress(server: Server): string {
  const bound = server.address();
  if (bound === null || typeof bound === 'string')
    throw new QuoinError('INTERNAL', 'the Slack server is not bound');
  return formatAddress(bound.address, bound.port);
}

/** Checks that the server could start. Rejects with PACKAGE_MISSING, or with CONFIG_INVALID when a secret is missing. */
export async function checkSlackServer(configuration: SlackConfiguration): Promise<void> {
  slackSecrets(configuration, process.env);
  await loadBolt(importBolt);
}

/**
 * Opens the Slack server of a node. Rejects with PACKAGE_MISSING, with CONFIG_INVALID when a secret is missing, and with
 * ADDRESS_IN_USE.
 */
export async function startSlackServer(options: SlackServerOptions): Promise<SlackServer> {
  const { node, configuration, limits, logger } = options;
  const listenAt = parseAddress(configuration.listen);
  if (listenAt === undefined)
    throw new QuoinError(
      'CONFIG_INVALID',
      `slack.listen: ${configuration.listen} is not a valid address (host:port)`,
    );
  const { signingSecret, botToken } = slackSecrets(configuration, options.environment ?? process.env);
  const bolt = await loadBolt(options.load ?? importBolt);
  const commands = new SlackCommands(
    {
      node,
      maxKeyBytes: limits?.maxKeyBytes ?? LIMITS.maxKeyBytes,
      maxValueBytes: limits?.maxValueBytes ?? LIMITS.maxValueBytes,
      access: options.access ?? new AccessControl(() => node.status.users()),
    },
    configuration,
    logger,
  );
  const handler = new CommandHandler(commands, logger, options.acknowledgeWithinMs ?? ACKNOWLEDGE_WITHIN_MS);
  const libraryLogger = boltLogger(bolt, logger);
  const receiver = new bolt.HTTPReceiver({
    signingSecret,
    logger: libraryLogger,
    bodyLimit: LIMITS.maxSlackRequestBytes,
    dispatchErrorHandler: ({ response }) => {
      response.writeHead(404, { 'cache-control': 'no-store' });
      response.end();
    },
  });
  const app = new bolt.App({
    receiver,
    logger: libraryLogger,
    authorize: () => Promise.resolve(botToken === undefined ? {} : { botToken }),
    clientOptions: { fetch: guardedPoster(options.post ?? fetch) },
    // Both would keep state for messages and events, which this app does not receive.
    convoStore: false,
    ignoreSelf: false,
  });
  // Slack sends only the commands of this app; their names are chosen in the app's settings.
  app.command(/^\//, (args) => handler.handle(args));
  let server: Server;
  try {
    server = await receiver.start(
      { host: listenAt.host, port: listenAt.port },
      { requestTimeout: RECEIVE_TIMEOUT_MS, headersTimeout: RECEIVE_TIMEOUT_MS },
    );
  } catch (error) {
    throw listenError(error, configuration.listen);
  }
  server.maxConnections = LIMITS.maxSlackCommands;
  const address = boundAddress(server);
  logger.info({ address, permissions: configuration.permissions.length }, 'the Slack server is open');
  let closed: Promise<void> | undefined;
  const close = async (): Promise<void> => {
    const deadline = setTimeout(() => server.closeAllConnections(), CLOSE_GRACE_MS);
    try {
      await Promise.all([app.stop(), handler.drain(CLOSE_GRACE_MS)]);
    } finally {
      clearTimeout(deadline);
    }
  };
  return {
    address,
    close: () => {
      closed ??= close();
      return closed;
    },
  };
}
