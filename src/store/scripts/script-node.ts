/**
 * What a script can learn from the node that runs it: `INFO`, `PUBSUB` and the configured limits. Nodes differ in all of them, so
 * only a script that runs once, on one node, gets them.
 */
import { GlobPattern } from '../../keyspace/glob.js';
import { ErrorReply, type Reply } from '../../keyspace/reply.js';

type SubscriptionKind = 'channel' | 'pattern' | 'shard';

export interface SizeLimits {
  readonly maxKeyBytes: number;
  readonly maxValueBytes: number;
}

export interface ScriptNode {
  readonly limits: SizeLimits;
  /** The subscriptions of this node's clients. */
  subscriptions(): {
    countSubscribers(kind: SubscriptionKind, name: Buffer): number;
    names(kind: SubscriptionKind): readonly Buffer[];
  };
  /** Answers `INFO`. The node's RESP server sets it, since most of the figures are its own. */
  info: ((sections: readonly Buffer[]) => Reply) | undefined;
}

export const PUBSUB_SUBCOMMANDS: ReadonlySet<string> = new Set([
  'channels',
  'numpat',
  'numsub',
  'shardchannels',
  'shardnumsub',
]);

/** Returns undefined if the number of arguments is wrong. */
export function replyToPubSub(
  node: ScriptNode,
  subcommand: string,
  args: readonly Buffer[],
): Reply | undefined {
  const subscriptions = node.subscriptions();
  if (subcommand === 'numpat') return args.length === 0 ? subscriptions.names('pattern').length : undefined;
  const kind = subcommand.startsWith('shard') ? 'shard' : 'channel';
  if (subcommand.endsWith('numsub'))
    return args.flatMap((channel) => [channel, subscriptions.countSubscribers(kind, channel)]);
  if (args.length > 1)
    return ErrorReply.of(
      'WRONG_ARGUMENTS',
      `unknown subcommand or wrong number of arguments for '${subcommand}'. Try PUBSUB HELP.`,
    );
  const names = subscriptions.names(kind);
  const glob = args[0] && new GlobPattern(args[0]);
  return glob === undefined ? names : names.filter((channel) => glob.matches(channel));
}
