import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import {
  REPLICA_RULES,
  REPLICA_TRANSITIONS,
} from '../../../../src/replication/log/replica/state/replica-states.js';

function formatRow(cells: readonly unknown[]): string {
  return `| ${cells.join(' | ')} |`.replaceAll('true', 'yes').replaceAll('false', 'no');
}

function formatMoves(next: Readonly<Record<string, string>>): string {
  const listSources = (to: string) => Object.keys(next).filter((from) => next[from] === to);
  return [...new Set(Object.values(next))].map((to) => `${listSources(to).join(', ')} → ${to}`).join('; ');
}

test('the architecture page shows every state and transition of a replica', () => {
  const page = readFileSync(new URL('../../../../docs/architecture.md', import.meta.url), 'utf8');
  const states = Object.entries(REPLICA_RULES).map(([name, rules]) =>
    formatRow([name, ...Object.values(rules)]),
  );
  const transitions = Object.entries(REPLICA_TRANSITIONS).map(([event, { next, endsWork }]) =>
    formatRow([`\`${event}\``, formatMoves(next), endsWork]),
  );
  expect([...states, ...transitions].filter((row) => !page.includes(row))).toEqual([]);
});

test('every transition out of a serving state ends pending work, except for a failed snapshot', () => {
  const serving = Object.entries(REPLICA_RULES).flatMap(([name, { mayServe }]) => (mayServe ? [name] : []));
  const continuing = Object.entries(REPLICA_TRANSITIONS).filter(
    ([, { next, endsWork }]) =>
      !endsWork &&
      Object.entries<string>(next).some(([from, to]) => serving.includes(from) && !serving.includes(to)),
  );
  expect(continuing.map(([event]) => event)).toEqual(['fail']);
});
