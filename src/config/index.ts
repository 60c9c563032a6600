/** Configuration of a node. `types.ts` describes the result, `schema.ts` the accepted input. */

export { parseBucket, parseBucketChanges } from './buckets.js';
export { parseEngine } from './parse.js';
export { checkPasswords } from './placeholders.js';
export { checkConfiguration, parseConfiguration } from './read.js';
export { toConfigurationDocument } from './render.js';
export type { NodeSelection } from './shards/own-node.js';
export { formatShardFile, isShardFile, readShardFile, truncateShardFile } from './shards/shard-file.js';
export { parseShards } from './shards/shard-list.js';
export { defaultConfiguration, type LogLevel, type NodeConfiguration } from './types.js';
export { formatDuration, formatSize, parseDurationMs, parseSizeBytes } from './units.js';
export { readVariableOverrides } from './variable-settings.js';
export { findUnexpandedKeys } from './variables.js';
