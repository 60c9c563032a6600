/**
 * Reads the memory limit at which Linux kills this process. `process.constrainedMemory` also counts soft limits, which only make the
 * kernel reclaim memory, and misses the limits of parent cgroups, such as that of a pod or a systemd slice.
 */
import { readFileSync } from 'node:fs';

const MOUNT = '/sys/fs/cgroup';

function readIfPresent(path: string): string | undefined {
  try {
    return readFileSync(path, 'utf8');
  } catch {
    return undefined;
  }
}

/** Returns the directories of a cgroup and its ancestors. A container may have its own cgroup mounted in place of the root. */
function listHierarchy(mount: string, path: string): string[] {
  const names = path.split('/').filter((name) => name !== '');
  // The process has left its cgroup namespace, so the mounted limits are not its own.
  if (names.includes('..')) return [];
  return [mount, ...names.map((_, depth) => [mount, ...names.slice(0, depth + 1)].join('/'))];
}

/** Returns the lowest hard limit in the hierarchy, in bytes. Without one, the result exceeds the memory of any machine. */
export function readCgroupLimit(read = readIfPresent): number {
  const cgroups = read('/proc/self/cgroup') ?? '';
  const pathV1 = /^\d+:(?:[^:\n]*,)?memory(?:,[^:\n]*)?:(.*)$/m.exec(cgroups)?.[1];
  const pathV2 = /^0::(.*)$/m.exec(cgroups)?.[1] ?? '/';
  const limits =
    pathV1 === undefined
      ? listHierarchy(MOUNT, pathV2).map((directory) => read(`${directory}/memory.max`))
      : listHierarchy(`${MOUNT}/memory`, pathV1).flatMap((directory) => [
          read(`${directory}/memory.limit_in_bytes`),
          // This figure includes the ancestors that a container cannot see.
          /^hierarchical_memory_limit (\d+)/m.exec(read(`${directory}/memory.stat`) ?? '')?.[1],
        ]);
  return Math.min(...limits.map(Number).filter((bytes) => bytes > 0));
}

/** The guard asks before each large buffer, and a running container can be resized. */
const REFRESH_MS = 1000;

class OwnCgroup {
  #limitBytes = Number.POSITIVE_INFINITY;
  #readAtMs = Number.NEGATIVE_INFINITY;

  readLimit(): number {
    const nowMs = performance.now();
    if (nowMs - this.#readAtMs >= REFRESH_MS) {
      this.#readAtMs = nowMs;
      this.#limitBytes = readCgroupLimit();
    }
    return this.#limitBytes;
  }
}

export const OWN_CGROUP = new OwnCgroup();
