/** The frame of the page: the cluster's name and health, and the navigation between views. */
import type { ComponentChildren } from 'preact';
import { overview, statusFailure } from './cluster.js';
import { isLoginNeeded, logOut, userName } from './http.js';
import { Notice } from './parts/notice.js';
import { mayReadBucket, rights } from './rights.js';
import { linkTo, route, VIEWS, type ViewName } from './route.js';
import { shownQueueProblems } from './structures/queue-problems.js';
import { QueuesView } from './structures/queues.js';
import { TablesView } from './structures/tables.js';
import { BucketsView } from './views/buckets.js';
import { ConsoleView } from './views/console.js';
import { KeysView } from './views/keys.js';
import { LoginView } from './views/login.js';
import { NodesView } from './views/nodes.js';
import { OverviewView } from './views/overview.js';
import { SlowLogView } from './views/slow-log.js';

const TITLES: Readonly<Record<ViewName, string>> = {
  overview: 'Overview',
  nodes: 'Nodes',
  buckets: 'Buckets',
  keys: 'Keys',
  tables: 'Tables',
  queues: 'Queues',
  console: 'Console',
  slowlog: 'Slow log',
};

const CONTENTS: Readonly<Record<ViewName, () => ComponentChildren>> = {
  overview: OverviewView,
  nodes: NodesView,
  buckets: BucketsView,
  keys: KeysView,
  tables: TablesView,
  queues: QueuesView,
  console: ConsoleView,
  slowlog: SlowLogView,
};

const BUCKET_VIEWS: ReadonlySet<ViewName> = new Set(['keys', 'tables', 'queues', 'console']);

function Health() {
  const healthy = overview.value?.verdict.healthy;
  if (statusFailure.value !== undefined) return <span class="health unknown">Not reachable</span>;
  if (healthy === undefined) return <span class="health unknown">Connecting</span>;
  return healthy && shownQueueProblems.value === 0 ? (
    <span class="health good">Healthy</span>
  ) : (
    <span class="health bad">Needs attention</span>
  );
}

/** Shown when the node does not respond. It links to the dashboards of other nodes, which work if this browser can reach them. */
function NotReachable() {
  const others = (overview.value?.nodes ?? []).filter(({ id, up }) => up && id !== overview.value?.self);
  return (
    <Notice kind="bad" title={`${overview.value?.self ?? 'The node'} does not answer`}>
      <p>
        {statusFailure.value?.status !== 0 && `${statusFailure.value?.message}. `}
        {overview.value === undefined
          ? 'The page tries again every few seconds.'
          : 'The page tries again every few seconds, and shows the last known state.'}
      </p>
      {others.length > 0 && (
        <p class="links">
          Open the dashboard of{' '}
          {others.slice(0, 8).map(({ id, http }) => (
            <a key={id} href={`${location.protocol}//${http}/${location.hash}`} rel="noreferrer">
              {id}
            </a>
          ))}
        </p>
      )}
    </Notice>
  );
}

function Content() {
  const { view } = route.value;
  if (isLoginNeeded.value) return <LoginView />;
  if (overview.value === undefined && statusFailure.value === undefined)
    return (
      <p class="loading" role="status">
        Loading …
      </p>
    );
  const View = CONTENTS[view];
  return (
    <>
      {statusFailure.value !== undefined && <NotReachable />}
      {overview.value !== undefined && <View />}
    </>
  );
}

function Account() {
  const user = userName();
  if (user === undefined && rights.value?.hasUsers === false) return null;
  const current = rights.value === undefined ? '' : ` (now ${rights.value.user})`;
  return (
    <button type="button" class="quiet" onClick={logOut}>
      {user === undefined ? `Log in${current}` : `Log out ${user}`}
    </button>
  );
}

function Navigation() {
  const { bucket } = route.value;
  const keptBucket = bucket !== undefined && mayReadBucket(bucket) ? bucket : undefined;
  return (
    <>
      <nav aria-label="Views">
        {VIEWS.map((view) => (
          <a
            key={view}
            href={linkTo(view, BUCKET_VIEWS.has(view) ? keptBucket : undefined)}
            aria-current={route.value.view === view ? 'page' : undefined}
          >
            {TITLES[view]}
          </a>
        ))}
      </nav>
      {overview.value !== undefined && <Account />}
    </>
  );
}

export function App() {
  const { name, version, self } = overview.value ?? {};
  return (
    <>
      <button type="button" class="skip" onClick={() => document.querySelector('main')?.focus()}>
        Skip to the content
      </button>
      <header>
        <div class="title">
          <svg class="mark" viewBox="0 0 16 16" aria-hidden="true">
            <path d="M1 1h9v6H1zM1 9h5v6H1zM8 9h7v6H8zM12 1h3v6h-3z" />
          </svg>
          <h1>{name === undefined || name === '' ? 'Quoin' : name}</h1>
          <span role="status">{!isLoginNeeded.value && <Health />}</span>
        </div>
        {!isLoginNeeded.value && <Navigation />}
      </header>
      <main tabIndex={-1} class={statusFailure.value === undefined ? '' : 'stale'}>
        <Content />
      </main>
      <footer>{version !== undefined && `Quoin ${version}, as seen by ${self}`}</footer>
    </>
  );
}
