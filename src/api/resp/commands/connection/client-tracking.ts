/** CLIENT TRACKING, CACHING, TRACKINGINFO and GETREDIR: the client keeps keys in its own memory, and is told when they change. */
import { NOT_AN_INTEGER, quoteArg, SYNTAX_ERROR } from '../../../../keyspace/arguments.js';
import { ErrorReply, MapReply, OK, type Reply, SetReply } from '../../../../keyspace/reply.js';
import { formatDenial } from '../../../auth/access-control.js';
import type { ServerState } from '../../server-state.js';
import type { ClientSession } from '../../session/session.js';
import { ClientTracking, findBroadcastDenial, type TrackingMode } from '../../tracking/client-tracking.js';
import { bulk, lower, parseIntegerArg } from '../../wire/args.js';
import { invalidArgument } from '../../wire/messages.js';
import type { CommandOutcome } from '../connection-command.js';
import type { RunnableSubcommand } from '../container.js';

/** The maximum time to wait for the bucket's groups to report their starting positions. */
const START_TIMEOUT_MS = 1000;

const NO_REDIRECTION = invalidArgument('The client ID you want redirect to does not exist');
const SECOND_REDIRECTION = invalidArgument('A client can only redirect to a single other client');
const REDIRECTION_TO_OTHER_USER = invalidArgument(
  'The client you want to redirect to belongs to another user',
);
const PREFIX_WITHOUT_BROADCAST = invalidArgument('PREFIX option requires BCAST mode to be enabled');
const OTHER_BROADCAST = invalidArgument(
  "You can't switch BCAST mode on/off before disabling tracking for this client, and then re-enabling it with a different mode.",
);
const CHOICE_IN_BROADCAST = invalidArgument('OPTIN and OPTOUT are not compatible with BCAST');
const BOTH_CHOICES = invalidArgument("You can't specify both OPTIN mode and OPTOUT mode");
const OTHER_CHOICE = invalidArgument(
  "You can't switch OPTIN/OPTOUT mode before disabling tracking for this client, and then re-enabling it with a different mode.",
);
const NO_CHOICE = invalidArgument(
  'CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT mode enabled',
);

interface Options {
  readonly flags: ReadonlySet<string>;
  readonly prefixes: readonly Buffer[];
  readonly redirect: TrackingMode['redirect'];
}

/** The messages name keys, so they go only to a connection of the same user. The id 0 means no redirection. */
function parseRedirect(
  arg: Buffer,
  client: ClientSession,
  { sessions }: ServerState,
): TrackingMode['redirect'] | ErrorReply {
  const id = parseIntegerArg(arg);
  if (id === undefined) return NOT_AN_INTEGER;
  if (id === 0) return undefined;
  if (!sessions.has(id)) return NO_REDIRECTION;
  const find = (): ClientSession | undefined => {
    const target = sessions.get(id);
    return target?.authenticated === true && target.account.name === client.account.name ? target : undefined;
  };
  return find() === undefined ? REDIRECTION_TO_OTHER_USER : { id, find };
}

function readOptions(
  client: ClientSession,
  args: readonly Buffer[],
  server: ServerState,
): Options | ErrorReply {
  const flags = new Set<string>();
  const prefixes: Buffer[] = [];
  let redirect: TrackingMode['redirect'];
  for (let at = 0; at < args.length; at++) {
    const arg = lower(args[at]);
    const value = args[at + 1];
    if (arg === 'prefix' && value !== undefined) {
      prefixes.push(value);
      at++;
    } else if (arg === 'redirect' && value !== undefined) {
      const parsed = redirect === undefined ? parseRedirect(value, client, server) : SECOND_REDIRECTION;
      if (parsed instanceof ErrorReply) return parsed;
      redirect = parsed;
      at++;
    } else if (['bcast', 'optin', 'optout', 'noloop'].includes(arg)) flags.add(arg);
    else return SYNTAX_ERROR;
  }
  return { flags, prefixes, redirect };
}

function toTrackingMode(
  { flags, prefixes, redirect }: Options,
  current: TrackingMode | undefined,
): TrackingMode | ErrorReply {
  const isBroadcast = flags.has('bcast');
  const [optsIn, optsOut] = [flags.has('optin'), flags.has('optout')];
  if (!isBroadcast && prefixes.length > 0) return PREFIX_WITHOUT_BROADCAST;
  if (current !== undefined && current.isBroadcast !== isBroadcast) return OTHER_BROADCAST;
  if (isBroadcast && (optsIn || optsOut)) return CHOICE_IN_BROADCAST;
  if (optsIn && optsOut) return BOTH_CHOICES;
  if ((optsIn && current?.keeps === 'all but chosen') || (optsOut && current?.keeps === 'chosen'))
    return OTHER_CHOICE;
  const keeps = optsIn ? 'chosen' : optsOut ? 'all but chosen' : 'all';
  return { isBroadcast, keeps, knowsOwnWrites: flags.has('noloop'), redirect };
}

/** Returns the prefixes that contain another one or are contained in one. In sorted order such prefixes follow the shortest of them. */
function findOverlapping(prefixes: readonly string[]): ReadonlySet<string> {
  const overlapping = new Set<string>();
  let shortest: string | undefined;
  for (const prefix of [...prefixes].sort()) {
    if (shortest !== undefined && prefix.startsWith(shortest)) overlapping.add(shortest).add(prefix);
    else shortest = prefix;
  }
  return overlapping;
}

/** The error for prefixes of which one contains another. */
function checkOverlap(prefixes: readonly Buffer[], current: ReadonlySet<string>): ErrorReply | undefined {
  const names = prefixes.map((prefix) => prefix.toString('latin1'));
  const overlaps = (one: string, other: string): boolean => one.startsWith(other) || other.startsWith(one);
  const rejection = (prefix: string, what: string, other: string): ErrorReply => {
    const [quoted, otherQuoted] = [prefix, other].map((text) => quoteArg(Buffer.from(text, 'latin1')));
    return invalidArgument(
      `Prefix '${quoted}' overlaps with ${what} prefix '${otherQuoted}'. Prefixes for a single client must not overlap.`,
    );
  };
  const overlapping = findOverlapping([...current, ...names]);
  for (const [index, name] of names.entries()) {
    if (!overlapping.has(name)) continue;
    for (const known of current) if (overlaps(name, known)) return rejection(name, 'an existing', known);
    for (const later of names.slice(index + 1))
      if (overlaps(name, later)) return rejection(name, 'another provided', later);
  }
  return undefined;
}

/** Turns tracking on. Rejects if the bucket cannot be watched. */
async function enableTracking(
  client: ClientSession,
  mode: TrackingMode,
  prefixes: readonly Buffer[],
  server: ServerState,
): Promise<Reply> {
  const followed = server.tracking.follow(client.bucket);
  const tracking = client.tracking ?? new ClientTracking(server.tracking, client, mode);
  client.tracking = tracking;
  tracking.mode = mode;
  server.tracking.enter(tracking);
  // The prefixes are added first, so that a change of the user during the wait is checked against them.
  const names = prefixes.map((prefix) => prefix.toString('latin1'));
  if (mode.isBroadcast) for (const name of names.length === 0 ? [''] : names) tracking.prefixes.add(name);
  let timer: NodeJS.Timeout | undefined;
  // Reply once the watch has begun, so that what the client reads afterwards need not be invalidated and read again.
  await Promise.race([
    followed.started,
    new Promise((resolve) => {
      timer = setTimeout(resolve, START_TIMEOUT_MS);
    }),
  ]);
  clearTimeout(timer);
  const hasDisconnected = client.tracking !== tracking;
  if (hasDisconnected || !mode.isBroadcast) return OK;
  server.tracking.follow(tracking.bucket).listeners.add(tracking);
  return OK;
}

function track(client: ClientSession, args: readonly Buffer[], server: ServerState): CommandOutcome {
  const options = readOptions(client, args.slice(1), server);
  if (options instanceof ErrorReply) return options;
  const arg = lower(args[0]);
  if (arg === 'off') {
    client.endTracking();
    return OK;
  }
  if (arg !== 'on') return SYNTAX_ERROR;
  const mode = toTrackingMode(options, client.tracking?.mode);
  if (mode instanceof ErrorReply) return mode;
  const { prefixes } = options;
  const overlap = checkOverlap(prefixes, client.tracking?.prefixes ?? new Set());
  if (overlap !== undefined) return overlap;
  if (mode.isBroadcast)
    for (const prefix of prefixes.length === 0 ? [Buffer.alloc(0)] : prefixes) {
      const denial = findBroadcastDenial(client.account.rights, client.bucket, prefix.toString('latin1'));
      if (denial !== undefined)
        return ErrorReply.of('NOT_PERMITTED', formatDenial(client.account.name, denial));
    }
  return enableTracking(client, mode, prefixes, server);
}

function setCaching({ tracking }: ClientSession, args: readonly Buffer[]): Reply {
  if (tracking === undefined) return NO_CHOICE;
  const arg = lower(args[0]);
  if (arg !== 'yes' && arg !== 'no') return SYNTAX_ERROR;
  const [wanted, option] = arg === 'yes' ? ['chosen', 'OPTIN'] : ['all but chosen', 'OPTOUT'];
  if (tracking.mode.keeps !== wanted)
    return invalidArgument(
      `CLIENT CACHING ${arg.toUpperCase()} is only valid when tracking is enabled in ${option} mode.`,
    );
  tracking.chooseNext();
  return OK;
}

function describe({ tracking }: ClientSession): Reply {
  const flags = [tracking === undefined ? 'off' : 'on'];
  const { isBroadcast, keeps, knowsOwnWrites } = tracking?.mode ?? {};
  if (isBroadcast === true) flags.push('bcast');
  if (keeps === 'chosen') flags.push('optin');
  if (keeps === 'all but chosen') flags.push('optout');
  if (tracking?.hasChosen === true) flags.push(keeps === 'chosen' ? 'caching-yes' : 'caching-no');
  if (knowsOwnWrites === true) flags.push('noloop');
  if (tracking?.isRedirectBroken === true) flags.push('broken_redirect');
  const prefixes = [...(tracking?.prefixes ?? [])];
  return new MapReply([
    [bulk('flags'), new SetReply(flags.map(bulk))],
    [bulk('redirect'), tracking?.redirectId ?? -1],
    [bulk('prefixes'), prefixes.map((prefix) => Buffer.from(prefix, 'latin1'))],
  ]);
}

export const trackingSubcommands: readonly RunnableSubcommand[] = [
  {
    name: 'tracking',
    arity: -3,
    since: '6.0.0',
    usage:
      '(ON|OFF) [REDIRECT <id>] [BCAST] [PREFIX <prefix> [PREFIX <prefix> ...]] [OPTIN] [OPTOUT] [NOLOOP]',
    summary: 'Notify this connection when keys that it has read change.',
    isAsync: true,
    run: track,
  },
  {
    name: 'caching',
    arity: 3,
    since: '6.0.0',
    usage: '(YES|NO)',
    summary: 'With OPTIN or OPTOUT, set whether the keys of the next command are tracked.',
    run: setCaching,
  },
  {
    name: 'trackinginfo',
    arity: 2,
    since: '6.2.0',
    summary: 'Return the tracking settings of this connection.',
    run: describe,
  },
  {
    name: 'getredir',
    arity: 2,
    since: '6.0.0',
    summary: 'Return the id of the connection that gets the messages: 0 for this one, -1 without tracking.',
    run: ({ tracking }) => tracking?.redirectId ?? -1,
  },
];
