/** Decides what Sentinel clients may do beyond their rights to channels, or without a login. */
import { findRight } from '../../../access/commands.js';
import type { Rights } from '../../../access/rights.js';
import type { CommandEntry } from '../commands/command-entry.js';
import { lower } from '../wire/args.js';
import { isSentinelTopic } from './events.js';

/** On the Sentinel port, Lettuce subscribes to more channels at once than a login has arguments. */
export const MAX_ANONYMOUS_ARGUMENTS = 32;

const MASTERS_RIGHT = findRight('sentinel|masters')!;

/** The events reveal no more than SENTINEL MASTERS does. */
export function mayReceiveSentinelEvents(rights: Rights): boolean {
  return rights.mayAtAll(MASTERS_RIGHT);
}

export function isSentinelSubscription({ name }: CommandEntry, args: readonly Buffer[]): boolean {
  return /^p?(un)?subscribe$/.test(name) && args.every(isSentinelTopic);
}

/** Returns whether `sentinel.allowAnonymous` covers a call. */
export function isSentinelCall(entry: CommandEntry, args: readonly Buffer[]): boolean {
  if (entry.name === 'client') return /^set(info|name)$/.test(lower(args[0]));
  return entry.name === 'sentinel' || entry.name === 'ping' || isSentinelSubscription(entry, args);
}
