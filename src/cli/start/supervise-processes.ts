/**
 * `quoin start --processes`: runs each node of a machine as a child process, which repeats the command with its own number.
 *
 * - A node that fails before it has ever served stops all nodes: its port is taken or its configuration is wrong, and another
 *   attempt would not help.
 * - Any other node that dies is started again, because stopping the rest would turn the loss of a node into that of a machine.
 * - A node that ends with exit code 0 was removed or shut down, and stays stopped.
 */
import { availableParallelism } from 'node:os';
import type { Logger } from '../../base/logger.js';
import type { NodeConfiguration } from '../../config/index.js';
import type { CliIo } from '../io.js';
import { describeExit, SpawnedNode } from '../up/node-process.js';
import { NodeProcessPool } from '../up/node-process-pool.js';
import { CrashCounter } from './crash-counter.js';

export interface ProcessesOptions {
  readonly io: Pick<CliIo, 'onStop' | 'onHangUp'>;
  readonly logger: Logger;
  /** The nodes, in the order of their process numbers. */
  readonly nodes: readonly NodeConfiguration['node'][];
  /** The value of `limits.memory`, if it is set. */
  readonly memoryBytes?: number | undefined;
  /** The arguments of this command. */
  readonly args: readonly string[];
  /** Variables for the nodes, in addition to those of this process. */
  readonly variables?: Readonly<Record<string, string>>;
}

interface SupervisedNode {
  readonly id: string;
  readonly number: number;
  readonly crashes: CrashCounter;
  hasServed: boolean;
}

/** Resolves with the exit code when all nodes have ended: 1 if one has failed and was not started again, else 0. */
export async function superviseProcesses({
  io,
  logger,
  nodes,
  args,
  variables,
  memoryBytes,
}: ProcessesOptions): Promise<number> {
  const cores = availableParallelism();
  if (nodes.length > cores)
    logger.warn(
      { processes: nodes.length, cores },
      'there are more processes than processor cores, so nodes compete for CPU: add cores, or run fewer nodes',
    );
  const memory = { configuredBytes: memoryBytes, nodeCount: nodes.length };
  let running = nodes.length;
  let finish = (): void => undefined;
  const finished = new Promise<void>((resolve) => {
    finish = resolve;
  });

  const launch = (node: SupervisedNode): SpawnedNode => {
    const child = new SpawnedNode([...args, `--process-number=${node.number}`], 'inherit', memory, variables);
    node.crashes.noteStart();
    child.onMessage(() => {
      node.hasServed = true;
    });
    return child;
  };
  const onDeath = ({ pid, exit }: SpawnedNode, backoffMs: number, node: SupervisedNode): boolean => {
    const fields = { process: node.id, pid, exit: exit && describeExit(exit) };
    const signal = exit?.signal ?? null;
    if (exit?.code === 0) logger.info(fields, 'a node has stopped, and is not started again');
    else if (signal === null && !node.hasServed) {
      logger.error(fields, 'a node could not start, so all nodes stop: fix the error that it has logged');
      finish();
    } else if (node.crashes.noteExit(signal)) {
      logger.warn(
        { ...fields, backoffMs },
        'a node has died, and is started again; if this repeats, check its log and the free memory',
      );
      return true;
    } else
      logger.error(
        fields,
        'a node keeps crashing, and is not started again: fix the cause in its log, then restart the service',
      );
    if (--running === 0) finish();
    return false;
  };
  const pool = new NodeProcessPool(launch, onDeath);

  const forgetSignals = io.onStop((again) => {
    finish();
    if (again) pool.killAll();
  });
  const forgetHangUps = io.onHangUp(() => {
    for (const child of pool.all()) child.kill('SIGHUP');
  });
  try {
    for (const [index, { id, dataDir }] of nodes.entries())
      pool.start({ id, number: index + 1, crashes: new CrashCounter(dataDir), hasServed: false });
    await finished;
  } finally {
    // As with a single node, the service manager or a second signal decides when a stop takes too long.
    await pool.stopAll({ waitsForever: true });
    forgetSignals();
    forgetHangUps();
  }
  // SIGTERM ends a process that has not installed its handler yet, and so has not opened any file.
  return pool.all().every(({ exit }) => exit?.code === 0 || exit?.signal === 'SIGTERM') ? 0 : 1;
}
