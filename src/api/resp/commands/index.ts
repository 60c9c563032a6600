/**
 * All commands that the server runs itself. A new command needs a file in this folder, a line in this list, and a right in the
 * table of `src/access/commands.ts`.
 */
import { ALL_COMMANDS } from '../../../store/registry.js';
import { CommandEntry } from '../command-entry.js';
import { CommandTable } from '../command-table.js';
import { type ConnectionCommand, ConnectionCommandEntry } from '../connection-command.js';
import { acl } from './acl.js';
import { asking } from './asking.js';
import { auth } from './auth.js';
import { client } from './client.js';
import { cluster } from './cluster.js';
import { command } from './command.js';
import { config } from './config.js';
import { debug } from './debug.js';
import { discard } from './discard.js';
import { echo } from './echo.js';
import { evalCommand, evalRo, evalsha, evalshaRo } from './eval.js';
import { exec } from './exec.js';
import { functionCommand } from './function.js';
import { hello } from './hello.js';
import { info } from './info.js';
import { lastsave } from './lastsave.js';
import { latency } from './latency.js';
import { memory } from './memory.js';
import { moduleCommand } from './module.js';
import { monitor } from './monitor.js';
import { multi } from './multi.js';
import { ping } from './ping.js';
import { publish, spublish } from './publish.js';
import { pubsub } from './pubsub.js';
import { quit } from './quit.js';
import { quoinCall } from './quoin-call.js';
import { quoinEntry } from './quoin-entry.js';
import { quoinHold } from './quoin-hold.js';
import { quoinHas, quoinIncrement, quoinTake, quoinTouch } from './quoin-on-key.js';
import { quoinRead } from './quoin-read.js';
import { quoinRemove } from './quoin-remove.js';
import { quoinWrite } from './quoin-write.js';
import { readonly } from './readonly.js';
import { readwrite } from './readwrite.js';
import { reset } from './reset.js';
import { role } from './role.js';
import { script } from './script.js';
import { selectCommand } from './select.js';
import { shutdown } from './shutdown.js';
import { slowlog } from './slowlog.js';
import { psubscribe, ssubscribe, subscribe } from './subscribe.js';
import { timeCommand } from './time.js';
import { punsubscribe, sunsubscribe, unsubscribe } from './unsubscribe.js';
import { unwatch } from './unwatch.js';
import { wait } from './wait.js';
import { waitaof } from './waitaof.js';
import { watchCommand } from './watch.js';

export const CONNECTION_COMMANDS: readonly ConnectionCommand[] = [
  acl,
  asking,
  auth,
  client,
  cluster,
  command,
  config,
  debug,
  discard,
  echo,
  evalCommand,
  evalRo,
  evalsha,
  evalshaRo,
  exec,
  functionCommand,
  hello,
  info,
  lastsave,
  latency,
  memory,
  moduleCommand,
  monitor,
  multi,
  ping,
  psubscribe,
  publish,
  pubsub,
  punsubscribe,
  quit,
  quoinCall,
  quoinEntry,
  quoinHas,
  quoinHold,
  quoinIncrement,
  quoinRead,
  quoinRemove,
  quoinTake,
  quoinTouch,
  quoinWrite,
  readonly,
  readwrite,
  reset,
  role,
  script,
  selectCommand,
  shutdown,
  slowlog,
  spublish,
  ssubscribe,
  subscribe,
  sunsubscribe,
  timeCommand,
  unsubscribe,
  unwatch,
  wait,
  waitaof,
  watchCommand,
];

/** The commands of one server. */
export function createCommandTable(): CommandTable {
  const ofStore = ALL_COMMANDS.filter(({ internal }) => !internal).map(
    (data) =>
      new CommandEntry({
        shape: data,
        data,
        inTransaction: 'queued',
        checkSubcommand: data.checkSubcommand,
        getKeyShape: data.getKeyShape,
      }),
  );
  return new CommandTable([
    ...ofStore,
    ...CONNECTION_COMMANDS.map((command) => new ConnectionCommandEntry(command)),
  ]);
}
