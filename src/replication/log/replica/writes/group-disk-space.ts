/**
 * Decides whether a group's leader accepts writes that make stored data grow. A majority of its members must have disk space for
 * them.
 */
import type { CommandDefinition } from '../../../../commands/definition.js';
import { needsSpace } from '../../../../commands/definition.js';
import { quoinExec } from '../../../../commands/internal/scripts/quoin-exec.js';
import { parseTransaction } from '../../../../commands/internal/transaction.js';
import { commandById } from '../../../../commands/registry.js';
import { ErrorReply } from '../../../../keyspace/reply.js';
import type { LogCore } from '../../../../protocol/log-core.js';
import { LARGE_WRITE_BYTES } from '../../../disk-space-status.js';
import type { PendingRequest } from '../pending.js';
import type { ReplicaHost } from '../replica-host.js';

/** A transaction needs space only if one of its commands does, so reads and deletions go on when disks are full. */
function mayGrow(definition: CommandDefinition, args: readonly Buffer[], level: number): boolean {
  if (definition !== quoinExec) return needsSpace(definition, args, level);
  const transaction = parseTransaction(args[1]!);
  if (transaction instanceof ErrorReply) return false;
  return transaction.commands.some((command) =>
    needsSpace(commandById(command.commandId) ?? definition, command.args, level),
  );
}

export class GroupDiskSpace {
  readonly #host: Pick<ReplicaHost, 'diskSpace' | 'memberIds' | 'self'>;
  readonly #machine: { readonly level: number };
  readonly #core: Pick<LogCore, 'status'>;

  constructor(
    host: Pick<ReplicaHost, 'diskSpace' | 'memberIds' | 'self'>,
    core: Pick<LogCore, 'status'>,
    machine: { readonly level: number },
  ) {
    this.#machine = machine;
    this.#host = host;
    this.#core = core;
  }

  takes({ definition, args }: Pick<PendingRequest, 'definition' | 'args'>): boolean {
    const { diskSpace } = this.#host;
    const announcedBytes = definition.announcedBytes?.(args) ?? 0;
    const isLarge = announcedBytes > 0 || args.some(({ length }) => length >= LARGE_WRITE_BYTES);
    if ((!diskSpace.isLowAnywhere && !isLarge) || !mayGrow(definition, args, this.#machine.level))
      return true;
    if (isLarge && !diskSpace.hasSpaceFor(args.reduce((sum, { length }) => sum + length, announcedBytes)))
      return false;
    return !diskSpace.isLowAnywhere || this.#hasMajority();
  }

  /**
   * Unreachable members do not count as having space. As long as no disk is full, that is no reason to reject writes, because
   * these members may return soon.
   */
  #hasMajority(): boolean {
    const { diskSpace, memberIds, self } = this.#host;
    const { configuration, activePeers } = this.#core.status();
    return [configuration.voters, configuration.outgoing].every((voters) => {
      let full = 0;
      let ready = 0;
      for (const member of voters) {
        const node = memberIds.getNodeId(member);
        if (node !== undefined && !diskSpace.hasFreeSpace(node)) full++;
        else if (node === self || activePeers.has(member)) ready++;
      }
      return full === 0 || ready > voters.length / 2;
    });
  }
}
