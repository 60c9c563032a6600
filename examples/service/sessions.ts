/** A store for @fastify/session in a bucket. Each write renews the bucket's time to live. */
import { callbackify } from 'node:util';
import type { SessionStore } from '@fastify/session';
import type { Session } from 'fastify';
import type { Bucket } from 'quoin';

type StoredSession = Session & { __fastifySessionMetadata?: { generation?: string } };

/** A session is an instance, and has a date. @fastify/session restores both from their JSON. */
const toPlainData = (session: Session) => JSON.parse(JSON.stringify(session)) as StoredSession;

export function toSessionStore(bucket: Bucket): SessionStore {
  const sessions = bucket.json<StoredSession>();
  return {
    get: callbackify(async (id: string) => (await sessions.get(id)) ?? null),
    set: callbackify(
      async (id: string, session: Session) => void (await sessions.set(id, toPlainData(session))),
    ),
    destroy: callbackify(async (id: string) => void (await sessions.delete(id))),
    // A request that began before a logout must not bring its session back.
    compareAndSet: callbackify((id: string, generation: string, session: Session) =>
      sessions.transaction(async (tx) => {
        const stored = await tx.get(id);
        if (stored === undefined || (stored.__fastifySessionMetadata?.generation ?? id) !== generation)
          throw Object.assign(new Error('the session has ended'), { code: 'ENOENT' });
        tx.set(id, toPlainData(session));
      }),
    ),
  };
}
