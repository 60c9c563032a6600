/**
 * All commands that the server runs itself. A new command needs a file in this folder, a line in this list, and a right in the
 * table of `src/access/commands.ts`.
 */

import { ALL_COMMANDS } from '../../../commands/registry.js';
import { asking } from './cluster/asking.js';
import { cluster } from './cluster/cluster.js';
import { readonly } from './cluster/readonly.js';
import { readwrite } from './cluster/readwrite.js';
import { sentinel } from './cluster/sentinel.js';
import { wait } from './cluster/wait.js';
import { waitaof } from './cluster/waitaof.js';
import { CommandEntry } from './command-entry.js';
import { CommandTable } from './command-table.js';
import { auth } from './connection/auth.js';
import { client } from './connection/client.js';
import { echo } from './connection/echo.js';
import { hello } from './connection/hello.js';
import { ping } from './connection/ping.js';
import { quit } from './connection/quit.js';
import { reset } from './connection/reset.js';
import { selectCommand } from './connection/select.js';
import { type ConnectionCommand, ConnectionCommandEntry } from './connection-command.js';
import { publish, spublish } from './pubsub/publish.js';
import { pubsub } from './pubsub/pubsub.js';
import { psubscribe, ssubscribe, subscribe } from './pubsub/subscribe.js';
import { punsubscribe, sunsubscribe, unsubscribe } from './pubsub/unsubscribe.js';
import { quoinCall } from './quoin/quoin-call.js';
import { quoinCommit } from './quoin/quoin-commit.js';
import { quoinEntry } from './quoin/quoin-entry.js';
import { quoinHold } from './quoin/quoin-hold.js';
import { quoinHas, quoinIncrement, quoinKeyVersion, quoinTake, quoinTouch } from './quoin/quoin-on-key.js';
import { quoinRead } from './quoin/quoin-read.js';
import { quoinRemove } from './quoin/quoin-remove.js';
import { quoinWrite } from './quoin/quoin-write.js';
import { evalCommand, evalRo, evalsha, evalshaRo } from './scripting/eval.js';
import { functionCommand } from './scripting/function.js';
import { script } from './scripting/script.js';
import { acl } from './server/acl.js';
import { command } from './server/command.js';
import { config } from './server/config.js';
import { debug } from './server/debug.js';
import { info } from './server/info.js';
import { lastsave } from './server/lastsave.js';
import { latency } from './server/latency.js';
import { memory } from './server/memory.js';
import { moduleCommand } from './server/module.js';
import { monitor } from './server/monitor.js';
import { role } from './server/role.js';
import { shutdown } from './server/shutdown.js';
import { slowlog } from './server/slowlog.js';
import { timeCommand } from './server/time.js';
import { discard } from './transactions/discard.js';
import { exec } from './transactions/exec.js';
import { multi } from './transactions/multi.js';
import { unwatch } from './transactions/unwatch.js';
import { watchCommand } from './transactions/watch.js';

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
  quoinCommit,
  quoinEntry,
  quoinHas,
  quoinHold,
  quoinIncrement,
  quoinKeyVersion,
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
  sentinel,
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
