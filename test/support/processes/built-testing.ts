/** `quoin/testing` from the build, because the nodes' thread cannot run TypeScript. */
import type * as Testing from '../../../src/testing/index.js';

const BUILT = new URL('../../../dist/src/testing/index.js', import.meta.url).href;

export const { createTestCluster, createTestStore } = (await import(BUILT)) as typeof Testing;
