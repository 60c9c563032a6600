/** The name of a kind of replication. Bucket descriptions use it, and the kinds in `index.ts` use bucket descriptions. */
export type ReplicationName = 'raft' | 'quorum' | 'primary' | 'mencius';
