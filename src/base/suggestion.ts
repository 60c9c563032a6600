/** 'Did you mean': the nearest of some known words, by edit distance. */
import { distance } from 'fastest-levenshtein';

const sortLetters = (word: string): string => word.split('').sort().join('');

/** The library counts two swapped letters as two edits, although they are one slip. */
function countSlips(left: string, right: string): number {
  const edits = distance(left, right);
  return edits === 2 && sortLetters(left) === sortLetters(right) ? 1 : edits;
}

/** The known word nearest to `word`, or undefined when none is near. Ignores case and punctuation. */
export function findNearestWord(word: string, known: readonly string[]): string | undefined {
  const plain = (text: string): string => text.toLowerCase().replace(/[^a-z0-9]/g, '');
  const wanted = plain(word).slice(0, 64);
  let best: string | undefined;
  let bestEdits = Math.max(1, Math.floor(wanted.length / 3)) + 1;
  for (const candidate of known) {
    const target = plain(candidate);
    // A prefix ('checkpoint' for 'checkpointInterval') is as near as one typing error.
    const edits = wanted.length >= 4 && target.startsWith(wanted) ? 1 : countSlips(wanted, target);
    if (edits < bestEdits) {
      bestEdits = edits;
      best = candidate;
    }
  }
  return best;
}
