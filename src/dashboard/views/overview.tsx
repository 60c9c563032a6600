/** The cluster at a glance: problems and their remedies, request rates and latencies, slots or tables and queues, and operations in progress. */

import { useSignal } from '@preact/signals';
import { describeAvailability } from '../../api/status/availability.js';
import { formatBytes, formatCount, formatMs, plural } from '../../api/status/figures.js';
import { type GroupMember, listMembers } from '../../api/status/member-states.js';
import type { Overview } from '../../api/status/overview.js';
import { describeLastLeaderChange } from '../../api/status/phrases.js';
import { describeMoving } from '../../api/status/progress.js';
import { countStepsBeforeStart } from '../../api/status/rate-series.js';
import { overview, rates, ratesError } from '../cluster.js';
import { isOrdered } from '../keys.js';
import { Chart } from '../parts/chart.js';
import { Notice, WithCommands } from '../parts/notice.js';
import { ProgressBar } from '../parts/progress.js';
import { chooseHue, Ring } from '../parts/ring.js';
import { mayReadBucket } from '../rights.js';
import { QueueNotices } from '../structures/notices.js';
import { StructureSummaries } from '../structures/summaries.js';

function Problems({ verdict, remarks: warnings }: Overview) {
  return (
    <>
      {!verdict.healthy && (
        <Notice kind="bad" title="What is wrong, and what to do">
          <ul class="troubles">
            {verdict.troubles.map(({ text, advice }) => (
              <li key={text}>
                <strong>
                  <WithCommands text={text} />
                </strong>
                {advice !== undefined && (
                  <p>
                    <WithCommands text={advice} />
                  </p>
                )}
              </li>
            ))}
          </ul>
          {verdict.troubles.length === 0 && <p>{verdict.text}</p>}
          <p>Currently {describeAvailability(verdict.buckets)}.</p>
        </Notice>
      )}
      {warnings.length > 0 && (
        <details class="remarks">
          <summary>{plural(warnings.length, 'warning')} from the nodes</summary>
          <ul>
            {warnings.map(({ node, text }) => (
              <li key={`${node} ${text}`}>
                <strong>{node}</strong> {text}
              </li>
            ))}
          </ul>
        </details>
      )}
    </>
  );
}

function Stat({
  name,
  value,
  detail,
}: {
  readonly name: string;
  readonly value: string;
  readonly detail: string;
}) {
  return (
    <div>
      <dt>{name}</dt>
      <dd>
        {value}
        <small>{detail}</small>
      </dd>
    </div>
  );
}

const latest = (values: readonly (number | null)[] = []): number | undefined => values.at(-1) ?? undefined;

function Stats({ nodes, buckets }: Overview) {
  const up = nodes.filter(({ up: isUp }) => isUp).length;
  const { reads, writes, errors, readMs, writeMs, nodes: reports = [] } = rates.value ?? {};
  const requests = reads === undefined ? undefined : (latest(reads) ?? 0) + (latest(writes) ?? 0);
  const bytes = reports.reduce((sum, { dataBytes = 0 }) => sum + dataBytes, 0);
  return (
    <dl class="figures card">
      <Stat
        name="Nodes"
        value={`${up}`}
        detail={up === nodes.length ? 'all are up' : `of ${nodes.length} are up`}
      />
      <Stat name="Requests" value={formatCount(requests)} detail="a second" />
      <Stat name="Read latency" value={formatMs(latest(readMs?.p99))} detail="99th percentile" />
      <Stat name="Write latency" value={formatMs(latest(writeMs?.p99))} detail="99th percentile" />
      <Stat name="Errors" value={formatCount(latest(errors))} detail="a second" />
      <Stat
        name="Data"
        value={rates.value === undefined ? '–' : formatBytes(bytes)}
        detail={`in ${plural(buckets.length, 'bucket')}, all copies`}
      />
    </dl>
  );
}

function Charts() {
  const { value } = rates;
  if (value === undefined)
    return ratesError.value === '' ? null : (
      <p class="muted card">
        <WithCommands text="Your user may not see rates and durations: that needs `+info`." />
      </p>
    );
  const { stepMs, reads, writes, errors, readMs, writeMs } = value;
  const skippedSteps = countStepsBeforeStart(value);
  const fromMs = value.fromMs + skippedSteps * stepMs;
  const hasErrors = errors.some((count) => count > 0);
  return (
    <div class="charts">
      <Chart
        title="Requests a second"
        {...{ fromMs, stepMs }}
        format={(count) => formatCount(count ?? undefined)}
        series={[
          { name: 'reads', values: reads.slice(skippedSteps), colour: 'accent' },
          { name: 'writes', values: writes.slice(skippedSteps), colour: 'ink' },
          ...(hasErrors
            ? [{ name: 'errors', values: errors.slice(skippedSteps), colour: 'bad' } as const]
            : []),
        ]}
      />
      <Chart
        title="Latency, 99th percentile"
        {...{ fromMs, stepMs }}
        format={formatMs}
        series={[
          { name: 'reads', values: readMs.p99.slice(skippedSteps), colour: 'accent' },
          { name: 'writes', values: writeMs.p99.slice(skippedSteps), colour: 'ink' },
        ]}
      />
    </div>
  );
}

function Member({ id, state }: GroupMember) {
  if (state === undefined) return <li>{id}</li>;
  return (
    <li class={state === 'down' || state === 'failed' ? 'failure' : 'waiting'}>
      {id} ({state})
    </li>
  );
}

function Groups(status: Overview) {
  const { groups, nodes } = status;
  const leaderChange = describeLastLeaderChange(status, Date.now());
  const chosen = useSignal<number | undefined>(undefined);
  const choose = (group: number | undefined): void => {
    chosen.value = group;
  };
  const nodesById = new Map(nodes.map((node) => [node.id, node]));
  const owners = groups
    .filter(({ slots }) => slots > 0)
    .map((group, position, { length }) => {
      const members = listMembers(group, nodesById);
      const hue = group.leader === null ? 'leaderless' : chooseHue(position, length);
      const urgency = group.leader === null ? 2 : Number(members.some(({ state }) => state !== undefined));
      return { group, members, hue, urgency };
    });
  // Groups that need attention are the first ones.
  const rows = owners.toSorted((left, right) => right.urgency - left.urgency);
  return (
    <section class="card groups">
      <h2>Slots</h2>
      <div>
        <Ring groups={groups} chosen={chosen.value} onChoose={choose} />
        <div class="scroll" tabIndex={owners.length > 8 ? 0 : undefined}>
          <table>
            <thead>
              <tr>
                <th scope="col">
                  {owners.some(({ group }) => group.name !== undefined) ? 'Shard' : 'Group'}
                </th>
                <th scope="col">Leader</th>
                <th scope="col">Members</th>
                <th scope="col" class="number">
                  Slots
                </th>
              </tr>
            </thead>
            <tbody>
              {rows.map(({ group, members, hue }) => (
                <tr
                  key={group.id}
                  class={chosen.value === group.id ? 'chosen' : ''}
                  onPointerEnter={() => choose(group.id)}
                  onPointerLeave={() => choose(undefined)}
                >
                  <th scope="row">
                    <i class={`swatch ${hue}`} />
                    {group.name ?? group.id}
                  </th>
                  <td>{group.leader ?? <span class="failure">none</span>}</td>
                  <td>
                    <ul class="members">
                      {members.map((member) => (
                        <Member key={member.id} {...member} />
                      ))}
                    </ul>
                  </td>
                  <td class="number">{group.slots}</td>
                </tr>
              ))}
            </tbody>
          </table>
        </div>
      </div>
      {leaderChange !== undefined && <p class="muted">Last leader change: {leaderChange}.</p>}
    </section>
  );
}

function Changes({ verdict, moves, backups }: Overview) {
  const { movingSlots, movedSlots } = moves;
  const moving = movingSlots === 0 ? undefined : describeMoving(moves);
  const others = verdict.changes.filter((change) => change !== moving);
  return (
    <section class="card changes">
      <h2>In progress</h2>
      {moving === undefined && others.length === 0 && backups.length === 0 && (
        <p class="muted">Nothing is in progress.</p>
      )}
      {others.map((change) => (
        <p key={change}>{change}</p>
      ))}
      {moving !== undefined && (
        <ProgressBar label="Slot migration" share={movedSlots / (movedSlots + movingSlots)} detail={moving} />
      )}
      {backups.map(({ node, buckets, doneShare, isFollowing }, index) => (
        <ProgressBar
          key={index}
          label={`Backup of ${buckets?.join(', ') ?? 'all buckets'}`}
          share={isFollowing ? undefined : doneShare}
          detail={
            isFollowing ? `${node} follows all changes` : `${Math.floor(100 * doneShare)} %, by ${node}`
          }
        />
      ))}
    </section>
  );
}

export function OverviewView() {
  const { value } = overview;
  if (value === undefined) return null;
  const orderedBuckets = value.buckets
    .filter(isOrdered)
    .map(({ name }) => name)
    .filter(mayReadBucket);
  // The ring of a directory would always show the same: one node leads the only group.
  const isSingle = value.nodes.length === 1 && value.groups.filter(({ slots }) => slots > 0).length === 1;
  return (
    <>
      <Problems {...value} />
      {orderedBuckets.map((name) => (
        <QueueNotices key={name} bucket={name} />
      ))}
      <Stats {...value} />
      <Charts />
      <div class="columns">
        {isSingle ? <StructureSummaries buckets={orderedBuckets} /> : <Groups {...value} />}
        <Changes {...value} />
      </div>
    </>
  );
}
