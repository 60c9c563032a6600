/** Parses the shards in the body of a request, with the keys and rules of the configuration file. */
import * as z from 'zod';
import { QuoinError } from '../../base/errors.js';
import { type ShardDescription, validateShards } from '../../topology/static/shards.js';
import { joinIssues, keyAndMessage, toIssues } from '../issues.js';
import { shardSchema } from '../schema.js';

const bodySchema = z.strictObject({
  shards: z.array(shardSchema, { error: () => 'must be a list of shards' }),
});

/** Parses the shards in a request body. Throws WRONG_ARGUMENTS. */
export function parseShards(body: unknown): readonly ShardDescription[] {
  const parsed = bodySchema.safeParse(body);
  const issues = parsed.success
    ? validateShards(parsed.data.shards).map(({ index, key, message }) => ({
        path: ['shards', index, key],
        message,
      }))
    : toIssues(parsed.error, bodySchema, body);
  if (parsed.success && issues.length === 0) return parsed.data.shards;
  throw new QuoinError('WRONG_ARGUMENTS', joinIssues(issues.map(keyAndMessage)));
}
