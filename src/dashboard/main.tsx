/** The dashboard's page. `scripts/dashboard.mjs` makes one file of it, and `GET /` sends that. */
import { effect } from '@preact/signals';
import { render } from 'preact';
import { App } from './app.js';
import { overview, pollCluster } from './cluster.js';
import { ignoreRepeatedPress } from './double-clicks.js';
import { mayReadBucket, rights } from './rights.js';
import { linkTo, route } from './route.js';
import './style.css';
import './data.css';
import './structures/structures.css';

addEventListener('click', ignoreRepeatedPress, { capture: true });
addEventListener('keydown', ignoreRepeatedPress, { capture: true });
render(<App />, document.body);
void pollCluster();

/** The next user does not start in a bucket that only the former one may read. */
let formerUser: string | undefined;
effect(() => {
  const user = rights.value?.user ?? formerUser;
  const { view, bucket } = route.peek();
  if (formerUser !== undefined && user !== formerUser && bucket !== undefined && !mayReadBucket(bucket))
    location.hash = linkTo(view);
  formerUser = user;
});

/** Shows the cluster's name and health in the title, which is visible while another tab is active. */
effect(() => {
  const { name = 'Quoin', verdict } = overview.value ?? {};
  document.title = verdict?.healthy === false ? `(!) ${name}` : name;
});
