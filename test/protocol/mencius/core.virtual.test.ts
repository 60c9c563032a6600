import { describe, expect, it } from 'vitest';
import { CHANGE_DISTANCE } from '../../../src/protocol/mencius/configurations.js';
import type { MenciusMessage } from '../../../src/protocol/mencius/types.js';
import { variants } from '../../support/effort.js';
import { CoreNetwork, ELECTION_TIMEOUT_MS } from './core-network.js';
import { runSwarm } from './swarm.js';

/** Texts of proposals, in the order of the log. */
function textsOf(network: CoreNetwork): string[] {
  return network.log.filter((text) => text !== '' && !text.startsWith('members'));
}

describe('a log with Mencius', () => {
  it('takes entries at every member', () => {
    const network = new CoreNetwork();
    for (let round = 0; round < 5; round++) for (const id of network.ids) network.write(id, `${id} ${round}`);
    network.agree();
    expect(textsOf(network)).toHaveLength(15);
  });

  it('waits for a failed member no longer than it takes to miss it', () => {
    const network = new CoreNetwork();
    network.write('n1', 'before');
    network.filter = (from, to) => from !== 'n3' && to !== 'n3';
    const begunAtMs = network.nowMs;
    network.write('n1', 'first without it');
    expect(network.nowMs - begunAtMs).toBeLessThan(2 * ELECTION_TIMEOUT_MS);
    // Its instances have been revoked in advance.
    for (let i = 0; i < 10; i++) {
      const beforeMs = network.nowMs;
      network.write('n2', `later ${i}`);
      expect(network.nowMs - beforeMs).toBeLessThan(ELECTION_TIMEOUT_MS / 3);
    }
  });

  it.each([
    ['receives nothing', () => false],
    ['waits for a snapshot', ({ kind }: MenciusMessage) => kind === 'heartbeat'],
  ])('waits only once for a member that sends heartbeats, but %s', (_, isReceived) => {
    const network = new CoreNetwork();
    network.write('n1', 'before');
    network.filter = (from, to) => from !== 'n3' && to !== 'n3';
    while (network.acknowledged < 2 * CHANGE_DISTANCE) network.write('n1', 'without it');
    network.filter = (_from, to, message) => to !== 'n3' || isReceived(message);
    const slowWrites = Array.from({ length: 200 }, (_, i) => {
      const beforeMs = network.nowMs;
      network.write(i % 2 === 0 ? 'n1' : 'n2', `later ${i}`);
      return network.nowMs - beforeMs;
    }).filter((durationMs) => durationMs > ELECTION_TIMEOUT_MS / 3);
    expect(slowWrites).toHaveLength(1);

    // Once the member has caught up, it uses its own instances again.
    network.filter = () => true;
    network.agree();
    network.pass(ELECTION_TIMEOUT_MS);
    let revocations = 0;
    network.filter = (_from, _to, message) => {
      if (message.kind !== 'heartbeat' && message.parts.some(({ kind }) => kind === 'prepare')) revocations++;
      return true;
    };
    for (let i = 0; i < 100; i++) for (const id of network.ids) network.write(id, `${id} ${i}`);
    expect(revocations).toBe(0);
  });

  it('revokes nothing in advance of members whose round trip exceeds the election timeout', () => {
    const network = new CoreNetwork({ members: 5, latencyMs: () => 0.6 * ELECTION_TIMEOUT_MS });
    network.pass(1000);
    let count = 0;
    const writeOn = (id: string): void => {
      const again = (): void => network.later(5, () => writeOn(id));
      if (!network.propose(id, `${id} ${count++}`, again)) again();
    };
    for (const id of network.ids) writeOn(id);
    network.pass(40 * ELECTION_TIMEOUT_MS);
    // Each member writes about once per round trip, of which there were 33.
    expect(textsOf(network).length).toBeGreaterThan(20 * network.ids.length);
  });

  it('reports the end of the process of a leader that goes on leading in the same term', () => {
    const network = new CoreNetwork();
    network.write('n1', 'before');
    network.pass(100);
    const core = network.at('n2').core;
    const { leader, term } = core.status();
    core.peerConnectionLost('n3', network.nowMs);
    expect(core.takeEffects().leadershipChanged).toBe(false);
    core.peerConnectionLost('n1', network.nowMs);
    expect(core.takeEffects().leadershipChanged).toBe(true);
    expect([leader, core.status()]).toMatchObject(['n1', { leader, term }]);
    expect(core.takeEffects().leadershipChanged).toBe(false);
  });

  it('keeps a write, once and in another instance, whose member was taken for dead', () => {
    const network = new CoreNetwork();
    network.write('n3', 'before');
    // No member hears n3, which hears the others.
    network.filter = (from) => from !== 'n3';
    let outcome = '';
    network.propose('n3', 'lost its turn', (how) => {
      outcome = how;
    });
    network.write('n1', 'meanwhile');
    network.filter = () => true;
    network.until('n3 knows', () => outcome !== '');
    expect(outcome).toBe('lost');
    network.write('n3', 'lost its turn');
    network.agree();
    expect(textsOf(network).filter((text) => text === 'lost its turn')).toHaveLength(1);
  });

  it.each([4, 5, 9])('takes entries at a member that has restarted %i times in an idle group', (restarts) => {
    const network = new CoreNetwork();
    network.write('n1', 'before');
    // Each start reserves further instances, until the next free one is too far ahead of the log to be used.
    for (let i = 0; i < restarts; i++) {
      network.crash('n1');
      network.start('n1');
      network.pass(100);
    }
    network.write('n1', 'after');
    network.agree();
    expect(textsOf(network)).toEqual(['before', 'after']);
  });

  it('decides the no-ops again that only a restarted member had known to be decided', () => {
    const network = new CoreNetwork();
    network.write('n1', 'before');
    network.agree();
    network.crash('n1');
    const { log } = network.at('n1');
    const lastIndex = log.lastIndex() + 30;
    while (log.lastIndex() < lastIndex)
      log.append([{ index: log.lastIndex() + 1, term: 1, payload: Buffer.alloc(0) }]);
    log.beginSync()();
    network.start('n1');
    network.agree();
    expect(network.at('n2').applied.index).toBeGreaterThanOrEqual(lastIndex);
    expect(textsOf(network)).toEqual(['before']);
  });

  it('writes a value that it has learned just before a snapshot with other voters', () => {
    const network = new CoreNetwork();
    const node = network.at('n1');
    const learn = (index: number): void => {
      const values = [{ index, payload: Buffer.from(`value ${index}`) }];
      const part = { kind: 'chosen', range: { from: index, through: index, step: 1 }, values } as const;
      node.core.step('n2', { kind: 'parts', order: 0, done: 0, parts: [part] }, network.nowMs);
    };
    network.filter = () => false;
    learn(20);
    network.pass(50);
    learn(17);
    node.core.restore(10, 1, { voters: ['n1', 'n2', 'n4'], outgoing: [], learners: [] });
    const written = node.core.takeEffects().entries.find(({ index }) => index === 17);
    expect(written?.payload.toString()).toBe('value 17');
  });

  it('skips no instance from before a snapshot, because other voters may have owned it', () => {
    const network = new CoreNetwork();
    network.write('n1', 'before');
    const node = network.at('n1');
    const { core, log } = node;
    log.resetTo(2000, 1);
    node.applied = { ...node.applied, index: 2000 };
    core.restore(2000, 1, { voters: ['n2', 'n1', 'n4'], outgoing: [], learners: [] });
    const values = [{ index: 2005, payload: Buffer.from('after') }];
    const part = { kind: 'chosen', range: { from: 2005, through: 2005, step: 1 }, values } as const;
    core.step('n2', { kind: 'parts', order: 0, done: 0, parts: [part] }, network.nowMs);
    const skippedFrom = new Set<number>();
    network.filter = (from, _to, message) => {
      for (const sent of from === 'n1' && message.kind === 'parts' ? message.parts : [])
        if (sent.kind === 'skipped') skippedFrom.add(sent.range.from);
      return false;
    };
    network.pass(100);
    expect([...skippedFrom]).toEqual([2003]);
  });

  it('makes a learner with a slow disk a voter while writes never pause', () => {
    const network = new CoreNetwork({ spares: 1, syncMs: 15, latencyMs: () => 10 });
    const keepWriting = (): void => {
      for (const id of ['n1', 'n2']) network.propose(id, `${id} at ${network.nowMs}`);
      network.later(5, keepWriting);
    };
    keepWriting();
    network.pass(500);
    network.wanted = ['n1', 'n2', 'n4'];
    network.pass(3000);
    expect(network.at('n1').core.status().configuration.voters).toContain('n4');
  });

  it('learns a long run of skips at once, if only their owners know them', () => {
    const network = new CoreNetwork({ latencyMs: () => 5 });
    network.write('n1', 'before');
    network.filter = (_from, _to, message) => message.kind === 'heartbeat';
    for (let number = 0; number < 80; number++) network.propose('n1', `write ${number}`);
    network.pass(100);
    network.filter = () => true;
    network.until('all writes are applied', () => textsOf(network).length === 81, 5 * ELECTION_TIMEOUT_MS);
    network.agree();
    expect(textsOf(network).at(-1)).toBe('write 79');
  });

  it('answers reads at every member with all that was acknowledged before, and writes nothing for them', () => {
    const network = new CoreNetwork();
    for (const id of network.ids) network.write(id, `by ${id}`);
    network.agree();
    const { length } = network.log;
    const seen: number[] = [];
    for (const id of network.ids) network.read(id, (index) => seen.push(index));
    network.until('all are answered', () => seen.length === network.ids.length);
    expect(Math.min(...seen)).toBeGreaterThanOrEqual(network.acknowledged);
    expect(network.log).toHaveLength(length);
  });

  it('keeps a write that only an absent member and one with a damaged log have accepted', () => {
    const network = new CoreNetwork();
    network.write('n3', 'first');
    network.agree();
    const hearsOnly = new Set(['n3']);
    network.filter = (_from, to, { kind }) => kind === 'heartbeat' || !hearsOnly.has(to);
    network.write('n1', 'kept');
    network.crash('n2');
    hearsOnly.add('n2');
    network.damage('n2', () => true);
    network.start('n2');
    network.until(
      'it is known how much n2 has forgotten',
      () => network.at('n2').core.status().lastIndex > CHANGE_DISTANCE,
    );
    network.crash('n1');
    hearsOnly.clear();
    network.pass(2000);
    network.start('n1');
    network.write('n2', 'last');
    network.agree();
    expect(textsOf(network)).toEqual(['first', 'kept', 'last']);
  });

  it.each([
    [2, 1],
    [2, 2],
    [100, 1],
    [100, 2],
  ])(
    'keeps a write revoked when after %i more the logs of all members are damaged %i times',
    (writes, times) => {
      const network = new CoreNetwork();
      network.write('n3', 'first');
      network.agree();
      network.filter = (from, to) => from !== 'n3' && to !== 'n3';
      network.propose('n3', 'revoked');
      // The others store how far the log is decided when they reserve further instances.
      for (let round = 0; round < writes; round++) network.write('n1', `without n3 ${round}`);
      for (let round = 0; round < times; round++)
        for (const id of network.ids) {
          if (round === 0) network.crash(id);
          network.damage(id, () => false);
        }
      network.filter = () => true;
      for (const id of network.ids) network.start(id);
      network.write('n1', 'last');
      network.agree();
      expect(textsOf(network)).not.toContain('revoked');
    },
  );

  it('keeps writes revoked that lie beyond the log of a member that restarts', () => {
    const network = new CoreNetwork();
    network.write('n3', 'first');
    network.agree();
    network.filter = (from, to) => from !== 'n3' && to !== 'n3';
    for (let round = 0; round < 4; round++) network.propose('n3', `revoked ${round}`);
    for (const text of ['before', 'without n3']) network.write('n1', text);
    network.crash('n1');
    network.filter = (from, to) => from !== 'n2' && to !== 'n2';
    network.start('n1');
    network.write('n1', 'without n2');
    network.filter = () => true;
    network.write('n2', 'last');
    network.agree();
    expect(textsOf(network)).toEqual(['first', 'before', 'without n3', 'without n2', 'last']);
  });

  it('goes on when the logs of all members were damaged', () => {
    const network = new CoreNetwork();
    for (const id of network.ids) network.write(id, id);
    network.agree();
    for (const id of network.ids) network.crash(id);
    for (const id of network.ids) network.damage(id, () => id !== 'n2');
    for (const id of network.ids) network.start(id);
    for (const id of network.ids) network.write(id, `${id} again`);
    network.agree();
  });

  it.each([
    [
      'learns entries from members that have lost others of them',
      (index: number, rank: number) => index % 3 === rank,
      0,
    ],
    ['gets the state when no member has an entry any more', () => true, 1],
  ] as const)('a member that was away %s', (_, isLost, least) => {
    const network = new CoreNetwork();
    network.write('n3', 'first');
    network.agree();
    network.crash('n3');
    for (let round = 0; round < 10; round++) network.write('n1', `without n3 ${round}`);
    network.pass(100);
    for (const [rank, id] of ['n1', 'n2'].entries()) {
      network.checkpoint(id, Number.MAX_SAFE_INTEGER);
      network.crash(id);
      network.damage(id, (index) => isLost(index, rank));
    }
    for (const id of network.ids) network.start(id);
    network.agree();
    expect(Math.min(network.snapshots, 1)).toBe(least);
  });

  it.each([17, 18, 19])('agrees while logs are damaged, too (seed %i)', (seed) => {
    expect(runSwarm({ seed, steps: 100, damages: true }).acknowledged).toBeGreaterThan(0);
  });

  it.each(variants([1, 2, 3, 4, 5, 6, 7, 8], 2))(
    'agrees while members crash, links break and logs are cut (seed %i)',
    (seed) => {
      expect(runSwarm({ seed, steps: 100 }).acknowledged).toBeGreaterThan(0);
    },
  );

  it.each([3, 13, 25, 29])('agrees while members lose their states, too (seed %i)', (seed) => {
    expect(runSwarm({ seed, losesStates: true }).acknowledged).toBeGreaterThan(0);
  });

  it.each([3, 6, 10, 18])('agrees while members lose their states and are exchanged (seed %i)', (seed) => {
    expect(runSwarm({ seed, losesStates: true, spares: 2 }).acknowledged).toBeGreaterThan(0);
  });

  it.each([11, 15, 37, 56, 73])('agrees while members are exchanged, too (seed %i)', (seed) => {
    expect(runSwarm({ seed, spares: 2 }).acknowledged).toBeGreaterThan(0);
  });
});
