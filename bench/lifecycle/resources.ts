/** Measures what the processes of a cluster use during a step. It needs Linux. */
import { readFileSync } from 'node:fs';
import { sumFileBytes } from '../support/idle.js';
import { processorSeconds, readPrivateBytes } from '../support/single-node.js';
import type { ProcessCluster } from './process-cluster.js';

const SAMPLE_MS = 1000;
const CLOCK_TICKS_A_SECOND = 100;

interface UsedResources {
  /** The processor time of all nodes and of the command `quoin`. */
  readonly processorSeconds: number;
  readonly elapsedSeconds: number;
  readonly longestStallMs: number;
  /** These sizes are those of the largest node. */
  readonly peakPrivateBytes: number;
  readonly peakDiskBytes: number;
  readonly diskBytes: number;
}

function sumProcessorSeconds({ nodes }: ProcessCluster): number {
  const fields = readFileSync('/proc/self/stat', 'utf8').split(') ')[1]!.split(' ');
  const endedSeconds = (Number(fields[13]) + Number(fields[14])) / CLOCK_TICKS_A_SECOND;
  return [...nodes.values()].reduce((sum, { pid }) => sum + processorSeconds(pid), endedSeconds);
}

function measureDirectory(path: string): number {
  try {
    return sumFileBytes(path);
  } catch (error) {
    // Nodes create and remove folders meanwhile.
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return 0;
    throw error;
  }
}

export async function measureResources(
  cluster: ProcessCluster,
  work: () => Promise<void>,
): Promise<UsedResources> {
  const sizes = { peakPrivateBytes: 0, peakDiskBytes: 0, diskBytes: 0 };
  const sample = (): void => {
    sizes.diskBytes = Math.max(...cluster.ids.map((id) => measureDirectory(cluster.getDirectory(id))));
    sizes.peakDiskBytes = Math.max(sizes.peakDiskBytes, sizes.diskBytes);
    for (const { pid } of cluster.nodes.values())
      sizes.peakPrivateBytes = Math.max(sizes.peakPrivateBytes, readPrivateBytes(pid));
  };
  const startMs = performance.now();
  const startSeconds = sumProcessorSeconds(cluster);
  cluster.longestStallMs = 0;
  cluster.starts.length = 0;
  const timer = setInterval(sample, SAMPLE_MS);
  await work().finally(() => clearInterval(timer));
  sample();
  return {
    processorSeconds: sumProcessorSeconds(cluster) - startSeconds,
    elapsedSeconds: (performance.now() - startMs) / 1000,
    longestStallMs: cluster.longestStallMs,
    ...sizes,
  };
}
