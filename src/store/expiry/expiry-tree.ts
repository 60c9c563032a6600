/**
 * A lower bound of the expiry times in each range of key hashes, so that a search reads only ranges in which a key may have expired.
 * The ranges are the leaves of a radix tree. It lives in memory only, and its size follows the keys that expire.
 *
 * Invariants:
 * - only the scan of a whole range raises its bound. The bound of a range that was never scanned is 0;
 * - the bound of a branch is the lowest bound below it.
 */
import { invariant } from '../../base/errors.js';
import { KEY_HASH_END } from '../../base/slots.js';

export const NO_EXPIRY_MS = Number.POSITIVE_INFINITY;
/** `KEY_HASH_END` is a power of this number, so all widths are integers. */
const FANOUT = 16;

/** A leaf is only its bound. */
type TreeNode = number | Branch;

interface Branch {
  boundMs: number;
  readonly children: TreeNode[];
}

/** Scans a range and returns its new bound, or undefined to have the range split. */
type RangeScan = (fromKeyHash: number, toKeyHash: number) => number | undefined;

function getBound(node: TreeNode): number {
  return typeof node === 'number' ? node : node.boundMs;
}

function toBranch(node: TreeNode): Branch {
  return typeof node === 'number'
    ? { boundMs: node, children: new Array<TreeNode>(FANOUT).fill(node) }
    : node;
}

function lower(node: TreeNode, width: number, offset: number, boundMs: number, maxWidth: number): TreeNode {
  if (typeof node === 'number' && (node <= boundMs || width <= maxWidth)) return Math.min(node, boundMs);
  const branch = toBranch(node);
  const childWidth = width / FANOUT;
  const at = Math.floor(offset / childWidth);
  branch.children[at] = lower(branch.children[at]!, childWidth, offset - at * childWidth, boundMs, maxWidth);
  branch.boundMs = Math.min(branch.boundMs, boundMs);
  return branch;
}

/** `from` and `to` are relative to the node's first key hash. */
function invalidate(node: TreeNode, width: number, from: number, to: number): TreeNode {
  if (to <= 0 || from >= width) return node;
  if (node === 0 || (from <= 0 && to >= width)) return 0;
  const childWidth = width / FANOUT;
  const children = toBranch(node).children.map((child, at) =>
    invalidate(child, childWidth, from - at * childWidth, to - at * childWidth),
  );
  return { boundMs: 0, children };
}

function scanEarliest(node: TreeNode, width: number, from: number, scan: RangeScan): TreeNode {
  if (typeof node === 'number') {
    const boundMs = scan(from, from + width);
    invariant(boundMs !== undefined || width > 1, 'a single key hash is not split');
    return boundMs ?? toBranch(node);
  }
  const { children } = node;
  const at = children.findIndex((child) => getBound(child) === node.boundMs);
  invariant(at >= 0, 'the bound of a branch is that of one of its children');
  children[at] = scanEarliest(children[at]!, width / FANOUT, from + (at * width) / FANOUT, scan);
  node.boundMs = children.reduce<number>(
    (boundMs, child) => Math.min(boundMs, getBound(child)),
    NO_EXPIRY_MS,
  );
  return node.boundMs === NO_EXPIRY_MS ? NO_EXPIRY_MS : node;
}

export class ExpiryTree {
  #root: TreeNode = 0;

  /** No record expires before this time. */
  get boundMs(): number {
    return getBound(this.#root);
  }

  /** Notes that a record expires. It lowers the bound of at most `maxWidth` key hashes. */
  add(keyHash: number, expiresAtMs: number, maxWidth: number): void {
    this.#root = lower(this.#root, KEY_HASH_END, keyHash, expiresAtMs, maxWidth);
  }

  /** Forgets the bounds of a range that has got records without `add`. */
  invalidate(fromKeyHash: number, toKeyHash: number): void {
    this.#root = invalidate(this.#root, KEY_HASH_END, fromKeyHash, toKeyHash);
  }

  /** Calls `scan` for the range with the lowest bound. */
  scanEarliest(scan: RangeScan): void {
    this.#root = scanEarliest(this.#root, KEY_HASH_END, 0, scan);
  }
}
