import { describe, expect, test, vi } from 'vitest';
import type { Disk, DiskFile } from '../../src/env/env.js';
import { MESSAGE } from '../../src/peers/frame.js';
import { type Driven, Driver } from '../../src/replication/driver.js';
import { openLog } from '../../src/wal/write-ahead-log.js';
import { quietHub } from '../support/fakes/hub.js';
import { type ManualEnv, manualEnv, quietDisk } from '../support/fakes/manual-env.js';

/** A disk that records syncs, and fails them once `broken` is set. */
class WatchedDisk {
  syncs = 0;
  broken = false;

  view(events: string[]): Disk {
    const disk = quietDisk();
    const open = disk.open.bind(disk);
    disk.open = (path, options) => {
      const file: DiskFile = open(path, options);
      const sync = file.syncBlocking.bind(file);
      file.syncBlocking = () => {
        if (this.broken) throw new Error('the disk is gone');
        this.syncs++;
        events.push('sync');
        sync();
      };
      return file;
    };
    return disk;
  }
}

class Fixture {
  readonly events: string[] = [];
  readonly disk = new WatchedDisk();
  readonly env: ManualEnv = manualEnv('pump', this.disk.view(this.events));
  readonly hub = quietHub(this.env);
  readonly log = openLog(this.env.disk, this.env.clock, '/log', { syncStrategy: 'blocking' });
  readonly failures: Error[] = [];
  readonly driver = new Driver(this.env.clock, this.log, this.hub, (error) => this.failures.push(error));

  constructor() {
    this.hub.setCluster('test', 1);
    this.hub.setPeers([{ id: 'n2', grpc: 'n2:9001' }]);
    const link = this.env.network.dialled('n2:9001');
    link.open();
    const send = link.send.bind(link);
    link.send = (frame) => {
      this.events.push('frame');
      return send(frame);
    };
    this.events.length = 0;
    this.disk.syncs = 0;
  }

  /** A replica with something to write, which records the calls that it gets. */
  replica(name: string, group: number, writes = true): Driven {
    let index = 0;
    return {
      gather: () => this.events.push(`${name} gathers`),
      collect: (awaiting: Driven[]) => {
        this.events.push(`${name} collects`);
        this.hub.sendMessage('n2', MESSAGE.raft, group, Buffer.from('append'));
        if (!writes) return;
        index++;
        this.log.append(group, [{ index, term: 1, payload: Buffer.from('x') }]);
        awaiting.push(this.#find(name));
      },
      applyCommitted: () => this.events.push(`${name} applies`),
      synced: () => {
        this.events.push(`${name} promises`);
        this.hub.sendMessage('n2', MESSAGE.raft, group, Buffer.from('promise'));
      },
    };
  }

  readonly #replicas = new Map<string, Driven>();

  add(name: string, group: number, writes = true): Driven {
    const replica = this.replica(name, group, writes);
    this.#replicas.set(name, replica);
    return replica;
  }

  #find(name: string): Driven {
    return this.#replicas.get(name)!;
  }
}

describe('a loop iteration of the driver', () => {
  test('sends early messages and applies first, then syncs, then sends acknowledgements', () => {
    const fixture = new Fixture();
    fixture.driver.markDirty(fixture.add('a', 1));
    expect(fixture.events).toEqual([]);
    fixture.env.clock.turn();
    expect(fixture.events).toEqual(['a gathers', 'a collects', 'frame', 'a applies']);
    fixture.events.length = 0;
    fixture.env.clock.turn();
    expect(fixture.events).toEqual(['sync', 'a promises']);
    fixture.events.length = 0;
    fixture.env.clock.turn();
    // The promise and the replica's new messages go out in one frame.
    expect(fixture.events).toEqual(['a gathers', 'a collects', 'frame', 'a applies']);
  });

  test('lets participants submit input at its start, and send replies before the sync', () => {
    const fixture = new Fixture();
    const { driver, events } = fixture;
    const a = fixture.add('a', 1);
    driver.addParticipant({
      beginIteration: () => {
        events.push('participant begins');
        if (events.length === 1) driver.markDirty(a);
      },
      endIteration: () => events.push('participant ends'),
    });
    driver.schedule();
    fixture.env.clock.turn();
    const turn = ['participant begins', 'a gathers', 'a collects', 'frame', 'a applies', 'participant ends'];
    expect(events).toEqual(turn);
    fixture.env.clock.turn();
    // The participant has not requested an iteration of its own.
    expect(events.slice(turn.length)).toEqual(['sync', 'a promises']);
  });

  test('serves all replicas with one frame per peer and one sync', () => {
    const fixture = new Fixture();
    for (const [group, name] of ['a', 'b', 'c'].entries())
      fixture.driver.markDirty(fixture.add(name, group + 1));
    fixture.env.clock.turn();
    expect(fixture.events.filter((event) => event === 'frame')).toHaveLength(1);
    expect(fixture.events.slice(0, 6)).toEqual([
      'a gathers',
      'b gathers',
      'c gathers',
      'a collects',
      'b collects',
      'c collects',
    ]);
    fixture.env.clock.turn();
    expect(fixture.disk.syncs).toBe(1);
    expect(fixture.events.filter((event) => event.endsWith('promises'))).toHaveLength(3);
  });

  test('processes each dirty replica once, and no other', () => {
    const fixture = new Fixture();
    const a = fixture.add('a', 1, false);
    fixture.add('b', 2, false);
    for (let i = 0; i < 5; i++) fixture.driver.markDirty(a);
    fixture.env.clock.run();
    expect(fixture.events).toEqual(['a gathers', 'a collects', 'a applies', 'frame']);
    expect(fixture.disk.syncs).toBe(0);
    fixture.driver.schedule();
    fixture.env.clock.run();
    expect(fixture.events).toHaveLength(4);
  });

  test('runs immediately on runScheduled, and leaves later work to the scheduled iteration', () => {
    const fixture = new Fixture();
    const a = fixture.add('a', 1, false);
    fixture.driver.runScheduled();
    expect(fixture.events).toEqual([]);
    fixture.driver.markDirty(a);
    fixture.driver.runScheduled();
    expect(fixture.events).toEqual(['a gathers', 'a collects', 'a applies', 'frame']);
    fixture.driver.markDirty(fixture.add('b', 2, false));
    fixture.env.clock.turn();
    expect(fixture.events.slice(4)).toEqual(['b gathers', 'b collects', 'b applies', 'frame']);
  });

  test('flushes replies to peers without delay, even during a sync', () => {
    for (const writes of [false, true]) {
      const fixture = new Fixture();
      fixture.log.commit = () => {};
      const a: Driven = {
        ...fixture.replica('a', 1, writes),
        applyCommitted: () => {
          fixture.events.push('a answers');
          fixture.hub.sendMessage('n2', MESSAGE.forwardReplies, 1, Buffer.from('answer'));
        },
      };
      fixture.driver.markDirty(a);
      fixture.env.clock.run();
      expect(fixture.events.slice(2)).toEqual([...(writes ? ['frame'] : []), 'a answers', 'frame']);
    }
  });

  test('defers replicas that become dirty during it to the next iteration', () => {
    const fixture = new Fixture();
    const a = fixture.add('a', 1, false);
    const b: Driven = { ...fixture.replica('b', 2, false), gather: () => fixture.driver.markDirty(a) };
    fixture.driver.markDirty(b);
    fixture.env.clock.turn();
    expect(fixture.events).not.toContain('a gathers');
    fixture.env.clock.turn();
    expect(fixture.events).toContain('a gathers');
  });

  test('processes a replica again after its sync', () => {
    const fixture = new Fixture();
    fixture.driver.markDirty(fixture.add('a', 1));
    fixture.env.clock.turn();
    fixture.env.clock.turn();
    fixture.events.length = 0;
    fixture.env.clock.turn();
    expect(fixture.events[0]).toBe('a gathers');
  });
});

describe('a replica that may defer applying', () => {
  const lazy = (fixture: Fixture, writes: boolean): Driven =>
    Object.assign(fixture.add('a', 1, writes), { canApplyLater: true });

  test('applies after its acknowledgement is sent, even if it has more to sync by then', () => {
    const fixture = new Fixture();
    fixture.driver.markDirty(lazy(fixture, true));
    for (let i = 0; i < 3; i++) fixture.env.clock.turn();
    expect(fixture.events).toEqual([
      ...['a gathers', 'a collects', 'frame', 'sync', 'a promises'],
      ...['a gathers', 'a collects', 'frame', 'a applies'],
    ]);
  });

  test('applies immediately when there is nothing to sync', () => {
    const fixture = new Fixture();
    fixture.driver.markDirty(lazy(fixture, false));
    fixture.env.clock.run();
    expect(fixture.events).toEqual(['a gathers', 'a collects', 'a applies', 'frame']);
  });

  test('leaves no timer behind when the driver stops', () => {
    const fixture = new Fixture();
    const timersBefore = fixture.env.clock.waitingMs;
    fixture.driver.markDirty(lazy(fixture, true));
    fixture.env.clock.turn();
    expect(fixture.env.clock.waitingMs).toHaveLength(timersBefore.length + 1);
    fixture.driver.stop();
    expect(fixture.env.clock.waitingMs).toEqual(timersBefore);
  });
});

describe('after the log has failed', () => {
  test('nothing is acknowledged, sent or applied, and the failure is reported once', () => {
    const fixture = new Fixture();
    const a = fixture.add('a', 1);
    fixture.disk.broken = true;
    fixture.driver.markDirty(a);
    fixture.env.clock.turn();
    fixture.events.length = 0;
    fixture.env.clock.run();
    fixture.driver.markDirty(a);
    fixture.driver.schedule();
    fixture.env.clock.run();
    expect(fixture.events).toEqual([]);
    expect(fixture.failures).toHaveLength(1);
  });
});

describe('after a loop iteration has thrown', () => {
  test('no further iteration runs, and the error is reported once', () => {
    const fixture = new Fixture();
    const a = fixture.add('a', 1);
    const damaged: Driven = {
      ...fixture.replica('b', 2),
      gather: () => {
        throw new Error('a record is damaged');
      },
    };
    fixture.driver.markDirty(damaged);
    fixture.driver.markDirty(a);
    fixture.env.clock.run();
    fixture.driver.markDirty(a);
    fixture.env.clock.run();
    expect(fixture.events).toEqual([]);
    expect(fixture.failures).toEqual([new Error('a record is damaged')]);
  });
});

describe('a stopped driver', () => {
  test('does nothing, even when a pending sync completes', () => {
    const fixture = new Fixture();
    fixture.driver.markDirty(fixture.add('a', 1));
    fixture.env.clock.turn();
    fixture.events.length = 0;
    fixture.driver.stop();
    fixture.env.clock.run();
    expect(fixture.events).toEqual(['sync']);
    expect(fixture.failures).toEqual([]);
  });
});

describe('a driver whose sync is slow', () => {
  /** Runs an iteration that writes. Returns the function that ends its sync. */
  function beginSync(fixture: Fixture, replica: Driven): () => void {
    const commit = vi.spyOn(fixture.log, 'commit').mockImplementation(() => {});
    fixture.driver.markDirty(replica);
    fixture.env.clock.run();
    const [onDurable] = commit.mock.lastCall!;
    return () => onDurable(undefined);
  }

  test('counts the time since the last sync that has ended', () => {
    const fixture = new Fixture();
    const { driver } = fixture;
    const [endFirst, endSecond] = ['a', 'b'].map((name, at) => beginSync(fixture, fixture.add(name, at + 1)));
    const tick = (nowMs: number) => {
      driver.tick(nowMs);
      return [driver.isSyncing, driver.stalledMs];
    };
    expect([tick(50), tick(100)].at(-1)).toEqual([true, 100]);
    endFirst!();
    expect(tick(110)).toEqual([true, 10]);
    endSecond!();
    expect(tick(120)).toEqual([false, 0]);
  });

  test('tells only the replicas that have waited for this sync', () => {
    const fixture = new Fixture();
    fixture.driver.markDirty(fixture.add('idle', 3, false));
    const endFirst = beginSync(fixture, fixture.add('a', 1));
    beginSync(fixture, fixture.add('b', 2));
    fixture.events.length = 0;
    endFirst();
    expect(fixture.events).toEqual(['a promises']);
  });

  test('applies deferred entries after a short delay, each time', () => {
    const fixture = new Fixture();
    beginSync(fixture, fixture.add('a', 1));
    const follower = Object.assign(fixture.add('b', 2, false), { canApplyLater: true });
    for (let round = 0; round < 2; round++) {
      fixture.events.length = 0;
      fixture.driver.markDirty(follower);
      fixture.env.clock.run();
      expect(fixture.events).not.toContain('b applies');
      fixture.env.clock.advance(20);
      fixture.env.clock.run();
      expect(fixture.events).toContain('b applies');
    }
  });
});

test('a driver reports a failure of the log once, although no write waits for it', () => {
  const { log, driver, failures } = new Fixture();
  log.hold()(new Error('the disk is gone'));
  for (const nowMs of [10, 20]) driver.tick(nowMs);
  expect(failures).toEqual([log.failure]);
});
