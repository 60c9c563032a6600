/** An archive records its `--keep`, so that one start without the option does not delete what it was told to keep. */
import { sealJson, unsealJson } from '../../base/encoding/sealed-json.js';
import { RealDisk } from '../../env/real/disk.js';

export const DEFAULT_KEEP_MS = 7 * 86_400_000;

/** Returns how long the archive keeps its restore points. While its record is unreadable, it keeps all. */
export function chooseKeepMs(folder: string, givenMs: number | undefined): number {
  const disk = new RealDisk();
  const path = `${folder}/keep.json`;
  if (givenMs !== undefined) {
    if (givenMs > DEFAULT_KEEP_MS) disk.replace(path, sealJson({ format: 1, keepMs: givenMs }));
    else disk.remove(path);
    return givenMs;
  }
  if (!disk.exists(path)) return DEFAULT_KEEP_MS;
  try {
    const keepMs = unsealJson(path, disk.read(path), '')?.value.keepMs;
    return typeof keepMs === 'number' ? keepMs : Number.POSITIVE_INFINITY;
  } catch {
    return Number.POSITIVE_INFINITY;
  }
}
