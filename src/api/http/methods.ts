/**
 * Answers 405 with an `Allow` header when a path lacks the method (RFC 9110, 15.5.6). The router only knows pairs of method and
 * path, so each path gets a route for every method that it lacks.
 */
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify';
import { createProblem, sendProblem } from './problem.js';

/** Starts collecting the paths of new routes. The returned function adds the 405 routes for them. */
export function trackAllowedMethods(server: FastifyInstance): () => void {
  const methodsByUrl = new Map<string, Set<string>>();
  server.addHook('onRoute', ({ url, method }) => {
    const methods = methodsByUrl.get(url) ?? new Set();
    methodsByUrl.set(url, methods);
    for (const one of [method].flat()) methods.add(one.toUpperCase());
  });
  return () => {
    // A copy, since the hook also runs for the routes that are added here.
    for (const [url, registered] of [...methodsByUrl]) {
      const allow = [...registered].sort().join(', ');
      const missing = server.supportedMethods.filter((method) => !registered.has(method));
      const refuse = async (request: FastifyRequest, reply: FastifyReply): Promise<FastifyReply> => {
        reply.header('allow', allow);
        return sendProblem(
          reply,
          createProblem('METHOD_NOT_ALLOWED', `${request.method} is not allowed for this path; use ${allow}`),
        );
      };
      // Reject in a hook, so that the body is not read.
      server.route({
        method: missing,
        url,
        exposeHeadRoute: false,
        config: { refusesMethod: true },
        onRequest: refuse,
        handler: refuse,
      });
    }
  };
}
