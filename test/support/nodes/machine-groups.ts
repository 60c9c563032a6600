/** A router over the groups of a cluster, each a real state machine in this process. */
import { getKeyMapping } from '../../../src/base/key-mapping.js';
import { SLOT_COUNT } from '../../../src/base/slots.js';
import { MemoryEngine } from '../../../src/engine/memory/memory-engine.js';
import type { Engine } from '../../../src/engine/types.js';
import { ErrorReply, type Reply } from '../../../src/keyspace/reply.js';
import type { BucketDescription } from '../../../src/keyspace/types.js';
import type { Router } from '../../../src/node/routing/router.js';
import type { Request } from '../../../src/replication/request.js';
import { listSlotRanges } from '../../../src/store/slots/slot-ranges.js';
import { routerOf } from '../fakes/router.js';
import { bucketOf, bytes, command, TestMachine, type Word } from './test-machine.js';

export class MachineGroups {
  readonly machines = new Map<number, TestMachine>();
  readonly asked: number[] = [];
  readonly failing = new Set<number>();
  readonly owners: Uint16Array;
  readonly #router: Router;
  readonly #bucket: BucketDescription;

  constructor(
    ownerOf: (slot: number) => number,
    bucket = bucketOf(0),
    engine: () => Engine = () => new MemoryEngine(),
  ) {
    this.#bucket = bucket;
    this.owners = Uint16Array.from({ length: SLOT_COUNT }, (_, slot) => ownerOf(slot));
    for (const group of new Set(this.owners)) {
      this.machines.set(
        group,
        new TestMachine({ slots: listSlotRanges(this.owners, group), buckets: [bucket], engine }),
      );
    }
    const routes = new Map(
      [...this.machines].map(([group, machine]) => [
        group,
        { submit: (request: Request) => this.#answer(group, machine, request) },
      ]),
    );
    this.#router = routerOf({ routes, owners: () => this.owners });
  }

  #answer(group: number, machine: TestMachine, { definition, args, completion }: Request): void {
    this.asked.push(group);
    if (this.failing.has(group)) completion.complete(ErrorReply.of('NO_LEADER', 'no node leads'));
    else completion.complete(machine.run(definition.name, ...args));
  }

  set(...keys: string[]): void {
    const places = getKeyMapping(this.#bucket);
    for (const key of keys)
      this.machines.get(this.owners[places.computeSlot(bytes(key))]!)!.run('SET', key, `v-${key}`);
  }

  submit(words: readonly Word[], groups?: ReadonlySet<number>): Promise<Reply> {
    return new Promise((resolve) => this.#submit(words, resolve, groups));
  }

  /** For commands that are answered at once. */
  run(words: readonly Word[], groups?: ReadonlySet<number>): Reply {
    let answer: Reply = null;
    const complete = (reply: Reply): void => {
      answer = reply;
    };
    this.#submit(words, complete, groups);
    return answer;
  }

  #submit(words: readonly Word[], complete: (reply: Reply) => void, groups?: ReadonlySet<number>): void {
    this.#router.submit({
      definition: command(String(words[0])),
      bucket: this.#bucket,
      args: words.slice(1).map(bytes),
      completion: { complete },
      consistency: 'linearizable',
      ordered: false,
      session: undefined,
      groups,
    });
  }
}

export const thirds = (slot: number): number => 1 + Math.floor((slot * 3) / SLOT_COUNT);
