/** The bounds on the memory of a script, each with its reason. Steps and work are in `meter.ts`, the stack is in `call-stack.ts`. */
const MIB = 1024 * 1024;

export const SCRIPT_LIMITS = {
  /** What a script may hold at a time: several copies of the largest value, or tables of millions of entries. */
  maxScriptMemoryBytes: 1024 * MIB,
  /** One string of a timed run: twice the largest value, and half of what V8 allows. */
  maxScriptStringBytes: 256 * MIB,
  /** The reply of a script, in which each member counts 32 bytes besides its own. */
  maxScriptReplyBytes: 512 * MIB,
  /** Source for `loadstring` and `load`: the parser cannot be interrupted. */
  maxLoadedChunkBytes: 512 * 1024,
} as const;
