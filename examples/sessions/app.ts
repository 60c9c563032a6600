/**
 * A small Express application whose sessions are stored in a Quoin cluster. No part of it is specific to Quoin: express-session
 * and connect-redis use it like Redis, through node-redis in cluster mode.
 */
import { RedisStore } from 'connect-redis';
import express, { type ErrorRequestHandler, type Express } from 'express';
import session from 'express-session';
import { createCluster } from 'redis';

declare module 'express-session' {
  interface SessionData {
    user: string;
    visits: number;
  }
}

/** How soon the client looks for a replacement of a node that is gone. */
const RECONNECT_MS = 50;
const TOPOLOGY_REFRESH_MS = 200;
const SESSION_SECONDS = 30 * 60;

export interface SessionApp {
  readonly app: Express;
  /** Returns the node to which the client sends the commands of a slot at present, `host:port`. */
  readonly nodeOfSlot: (slot: number) => string | undefined;
  readonly close: () => Promise<void>;
}

export interface SessionAppOptions {
  /** Number of the bucket for the sessions, as `quoin bucket describe NAME` shows it; 0 is `default`. */
  readonly bucket?: number;
  /**
   * Whether the bucket is eventual (quorum replication). Its writes always include the time to live, so a session can be extended
   * only by writing it, and expires counted from its last change.
   */
  readonly eventual?: boolean;
}

/**
 * `nodes` are the URLs of some or all nodes, `redis://host:port`. With more than one, the application also starts when a node is
 * down. The client finds the others by itself.
 */
export async function createSessionApp(
  nodes: readonly string[],
  secret: string,
  { bucket = 0, eventual = false }: SessionAppOptions = {},
): Promise<SessionApp> {
  const client = createCluster({
    rootNodes: nodes.map((url) => ({ url })),
    defaults: { database: bucket, socket: { reconnectStrategy: RECONNECT_MS, connectTimeout: 2000 } },
    // After this time the client asks the cluster for the new leaders of a dead node's slots.
    topologyRefreshOnReconnectionAttemptStrategy: TOPOLOGY_REFRESH_MS,
  });
  // The client repeats this event while a node is down. Affected requests get status 503 below.
  client.on('error', () => {});
  await client.connect();

  const app = express();
  app.use(
    session({
      store: new RedisStore({ client, prefix: 'session:', ttl: SESSION_SECONDS, disableTouch: eventual }),
      secret,
      resave: false,
      saveUninitialized: false,
      cookie: { httpOnly: true, sameSite: 'lax', maxAge: SESSION_SECONDS * 1000 },
    }),
  );
  app.use(express.json());

  app.post('/login', (request, response, next) => {
    const { user } = request.body as { readonly user?: unknown };
    if (typeof user !== 'string' || user === '') {
      response.status(400).json({ error: 'send {"user": "name"}' });
      return;
    }
    // The login creates a new session id, so that an attacker cannot prepare one in advance.
    request.session.regenerate((error: unknown) => {
      if (error) {
        next(error);
        return;
      }
      request.session.user = user;
      request.session.visits = 0;
      // Otherwise express-session answers before it knows whether the session is stored.
      request.session.save((failure: unknown) => {
        if (failure) next(failure);
        else response.status(201).json({ user });
      });
    });
  });

  app.get('/me', (request, response) => {
    const { user, visits = 0 } = request.session;
    if (user === undefined) {
      response.status(401).json({ error: 'not logged in' });
      return;
    }
    request.session.visits = visits + 1;
    response.json({ user, visits: visits + 1 });
  });

  app.post('/logout', (request, response, next) => {
    request.session.destroy((error: unknown) => {
      if (error) next(error);
      else response.status(204).end();
    });
  });

  // When the store cannot be reached, users stay logged in, and the browser is asked to try again.
  const unavailable: ErrorRequestHandler = (error, _request, response, next) => {
    if (response.headersSent) {
      next(error);
      return;
    }
    const status = (error as { readonly status?: unknown }).status;
    if (typeof status === 'number' && status < 500) response.status(status).json({ error: 'bad request' });
    else response.status(503).set('Retry-After', '1').json({ error: 'the session store does not answer' });
  };
  app.use(unavailable);

  return {
    app,
    nodeOfSlot: (slot) => client.slots[slot]?.master.address,
    close: async () => {
      client.destroy();
    },
  };
}
