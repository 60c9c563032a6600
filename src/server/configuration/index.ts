/** Configuration of a node. `types.ts` describes the result, `schema.ts` the accepted input. */

export { nearest } from '../../base/suggestion.js';
export { parseBucket, parseBucketChanges, parseWantedBucket } from './buckets.js';
export { checkConfiguration, parseConfiguration } from './parse.js';
export { documentOf } from './render.js';
export type { NodeChoice } from './shards/own-node.js';
export { isShardFile, readShardFile, shardFileText, textOfFirstShards } from './shards/shard-file.js';
export { parseShards } from './shards/shard-list.js';
export { decodeText } from './text.js';
export { defaultConfiguration, type LogLevel, type NodeConfiguration } from './types.js';
export { formatDuration, formatSize, parseDurationMs, parseSizeBytes } from './units.js';
