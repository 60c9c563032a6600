/**
 * The permissions for Slack commands. A command is allowed when one permission covers it in all respects; their order does not
 * matter, and none forbids anything.
 */
import type { SlackPermission, SlackVerb } from '../../config/types.js';

/** The Slack user who typed a command, with the channel and workspace. */
export interface SlackCaller {
  readonly user: string;
  readonly channel: string;
  readonly team: string;
  /** The organization of several workspaces; empty when there is none. */
  readonly enterprise: string;
}

function holds(list: readonly string[], ...ids: readonly string[]): boolean {
  return list.includes('*') || ids.some((id) => id !== '' && list.includes(id));
}

export function isPermitted(
  permissions: readonly SlackPermission[],
  caller: SlackCaller,
  verb: SlackVerb,
  bucket: string,
): boolean {
  return permissions.some(
    (permission) =>
      permission.allow.includes(verb) &&
      holds(permission.buckets, bucket) &&
      holds(permission.users, caller.user) &&
      holds(permission.channels, caller.channel) &&
      holds(permission.teams, caller.team, caller.enterprise),
  );
}
