/**
 * Handles slash commands: they are parsed, checked against the permissions, and run by the node like any other request. A denial
 * reveals nothing about the bucket, not even whether it exists.
 *
 * Invariant: `execute` never rejects: a failure becomes an error message. Values are never logged.
 */
import { QuoinError } from '../../base/errors.js';
import type { Logger } from '../../base/logger.js';
import type { SlackConfiguration } from '../../config/types.js';
import { type Caller, checkRights, USERS_UNKNOWN } from '../auth/access-control.js';
import { type Gateway, requireBucket } from '../operations/gateway.js';
import { deleteKeyEntry, getKeyEntry, putKeyEntry } from '../operations/keys.js';
import { parseSlackCommand, type SlackCommand } from './command-line.js';
import {
  deletedMessage,
  errorMessage,
  helpMessage,
  type SlackMessage,
  storedMessage,
  valueMessage,
} from './message.js';
import { isPermitted, type SlackCaller } from './permissions.js';

type KeyCommand = Exclude<SlackCommand, { verb: 'help' }>;

export class SlackCommands {
  readonly #gateway: Gateway;
  readonly #settings: Pick<SlackConfiguration, 'permissions' | 'responseType' | 'user'>;
  readonly #logger: Logger;

  constructor(
    gateway: Gateway,
    settings: Pick<SlackConfiguration, 'permissions' | 'responseType' | 'user'>,
    logger: Logger,
  ) {
    this.#gateway = gateway;
    this.#settings = settings;
    this.#logger = logger;
  }

  /** `name`: the slash command's name in Slack; `text`: the text after it. */
  async execute(name: string, text: string, caller: SlackCaller): Promise<SlackMessage> {
    try {
      const command = parseSlackCommand(text);
      if (command.verb === 'help') return helpMessage(name);
      return await this.#permitted(command, caller);
    } catch (error) {
      return errorMessage(this.#toQuoinError(error), name);
    }
  }

  async #permitted(command: KeyCommand, caller: SlackCaller): Promise<SlackMessage> {
    const { verb, bucket } = command;
    const who = { user: caller.user, team: caller.team, channel: caller.channel, verb, bucket };
    if (!isPermitted(this.#settings.permissions, caller, verb, bucket)) {
      this.#logger.warn(who, 'a slash command was refused: slack.permissions does not allow it');
      throw new QuoinError('NOT_PERMITTED', `sorry, you may not ${verb} in bucket '${bucket}' from here`);
    }
    checkRights(this.#gateway.access, this.#callerFor(caller), {
      right: verb === 'put' ? 'set' : verb,
      bucket,
      key: Buffer.from(command.key),
    });
    if (verb === 'get') this.#logger.debug(who, 'a slash command');
    else this.#logger.info(who, 'a slash command');
    return await this.#run(command);
  }

  /** Maps a Slack caller to the cluster user. Slack reports who typed the command, but all commands run as one cluster user. */
  #callerFor({ user }: SlackCaller): Caller {
    const { access } = this.#gateway;
    const { user: name } = this.#settings;
    const account = name === undefined ? access.openAccount : access.findAccount(name);
    if (account?.user.enabled === true) return { account, from: `slack:${user}` };
    if (access.isWaiting) throw new QuoinError('STARTING', USERS_UNKNOWN);
    throw new QuoinError(
      'NOT_AUTHENTICATED',
      name === undefined
        ? 'this cluster has users, and Slack is not one of them'
        : `there is no user '${name}'`,
      { remedy: 'Ask the operator of this cluster to name a user in slack.user.' },
    );
  }

  async #run(command: KeyCommand): Promise<SlackMessage> {
    const gateway = this.#gateway;
    const { responseType } = this.#settings;
    const bucket = requireBucket(gateway, command.bucket);
    const key = Buffer.from(command.key);
    const absent = new QuoinError('NOT_FOUND', `no key '${command.key}' in bucket '${bucket.name}'`);
    switch (command.verb) {
      case 'get': {
        const stored = await getKeyEntry(gateway, bucket, key);
        if (stored === undefined) throw absent;
        return valueMessage(responseType, command, stored, Date.now());
      }
      case 'put': {
        const value = Buffer.from(command.value);
        const version = await putKeyEntry(gateway, bucket, { key, value });
        const { ttlMs } = bucket;
        return storedMessage(responseType, command, { sizeBytes: value.length, version, ttlMs });
      }
      case 'del': {
        if (!(await deleteKeyEntry(gateway, bucket, { key }))) throw absent;
        return deletedMessage(responseType, command);
      }
    }
  }

  #toQuoinError(error: unknown): QuoinError {
    if (error instanceof QuoinError) return error;
    const reason = error instanceof Error ? error.message : String(error);
    this.#logger.error({ reason }, 'a slash command failed');
    return new QuoinError('INTERNAL', reason, { cause: error });
  }
}
