import { addValue, hasValue, removeValue, visitAll, type OneOrMore } from "./one-or-more";

/**
 * The keys from `from` (inclusive) to `to` (exclusive). Both bounds are binary strings (one character per
 * byte), ordered by `<`.
 */
export interface Interval {
  readonly from: string;
  readonly to: string;
}

/**
 * Finds the values of all intervals that contain a key. It is a balanced (AVL) tree ordered by interval. Each
 * node stores the greatest upper bound in its subtree. Equal intervals share a node, since thousands of
 * clients may watch the same prefix.
 *
 * `add` and `delete` are O(log intervals); `visit` O(log intervals + hits).
 */
export class IntervalTree<T> {
  #root: Node<T> | undefined;
  #size = 0;

  /** The number of values, not of intervals. */
  get size(): number {
    return this.#size;
  }

  add(interval: Interval, value: T): void {
    this.#root = this.#add(this.#root, interval, value);
  }

  delete(interval: Interval, value: T): void {
    const node = findNode(this.#root, interval);
    if (node === undefined || !hasValue(node.values, value)) return;
    this.#size -= 1;
    if (removeValue(node.values, value) === undefined) this.#root = removeNode(this.#root, interval);
  }

  /** Calls `visitor` with every value whose interval contains `key`, in the order of the intervals. */
  visit(key: string, visitor: (value: T) => void): void {
    visitContaining(this.#root, key, visitor);
  }

  #add(node: Node<T> | undefined, interval: Interval, value: T): Node<T> {
    if (node === undefined) {
      this.#size += 1;
      return new Node(interval, value);
    }
    const order = compareIntervals(interval, node.interval);
    if (order === 0) {
      if (hasValue(node.values, value)) return node;
      this.#size += 1;
      node.values = addValue(node.values, value);
      return node;
    }
    if (order < 0) node.left = this.#add(node.left, interval, value);
    else node.right = this.#add(node.right, interval, value);
    return rebalance(node);
  }
}

class Node<T> {
  values: OneOrMore<T>;
  left: Node<T> | undefined;
  right: Node<T> | undefined;
  height = 1;
  /** The greatest upper bound (`to`) of all intervals in this subtree. */
  greatestTo: string;

  constructor(
    readonly interval: Interval,
    value: T,
  ) {
    this.values = value;
    this.greatestTo = interval.to;
  }
}

function visitContaining<T>(node: Node<T> | undefined, key: string, visitor: (value: T) => void): void {
  if (node === undefined || key >= node.greatestTo) return;
  visitContaining(node.left, key, visitor);
  if (key < node.interval.from) return;
  if (key < node.interval.to) visitAll(node.values, visitor);
  visitContaining(node.right, key, visitor);
}

function findNode<T>(node: Node<T> | undefined, interval: Interval): Node<T> | undefined {
  while (node !== undefined) {
    const order = compareIntervals(interval, node.interval);
    if (order === 0) return node;
    node = order < 0 ? node.left : node.right;
  }
  return undefined;
}

function removeNode<T>(node: Node<T> | undefined, interval: Interval): Node<T> | undefined {
  if (node === undefined) return undefined;
  const order = compareIntervals(interval, node.interval);
  if (order < 0) node.left = removeNode(node.left, interval);
  else if (order > 0) node.right = removeNode(node.right, interval);
  else {
    if (node.left === undefined) return node.right;
    if (node.right === undefined) return node.left;
    const successor = leftmost(node.right);
    successor.right = removeNode(node.right, successor.interval);
    successor.left = node.left;
    return rebalance(successor);
  }
  return rebalance(node);
}

function leftmost<T>(node: Node<T>): Node<T> {
  while (node.left !== undefined) node = node.left;
  return node;
}

/**
 * Updates the node's `height` and `greatestTo`, and does an AVL rotation if one subtree is two levels higher
 * than the other.
 *
 * @returns The root of the subtree.
 */
function rebalance<T>(node: Node<T>): Node<T> {
  updateHeightAndEnd(node);
  const balanceFactor = heightOf(node.left) - heightOf(node.right);
  if (balanceFactor > 1) {
    const left = node.left!;
    if (heightOf(left.left) < heightOf(left.right)) node.left = rotateLeft(left);
    return rotateRight(node);
  }
  if (balanceFactor < -1) {
    const right = node.right!;
    if (heightOf(right.right) < heightOf(right.left)) node.right = rotateRight(right);
    return rotateLeft(node);
  }
  return node;
}

function rotateLeft<T>(node: Node<T>): Node<T> {
  const pivot = node.right!;
  node.right = pivot.left;
  pivot.left = node;
  updateHeightAndEnd(node);
  updateHeightAndEnd(pivot);
  return pivot;
}

function rotateRight<T>(node: Node<T>): Node<T> {
  const pivot = node.left!;
  node.left = pivot.right;
  pivot.right = node;
  updateHeightAndEnd(node);
  updateHeightAndEnd(pivot);
  return pivot;
}

function updateHeightAndEnd<T>(node: Node<T>): void {
  node.height = Math.max(heightOf(node.left), heightOf(node.right)) + 1;
  node.greatestTo = node.interval.to;
  for (const child of [node.left, node.right]) {
    if (child !== undefined && child.greatestTo > node.greatestTo) node.greatestTo = child.greatestTo;
  }
}

function heightOf<T>(node: Node<T> | undefined): number {
  return node === undefined ? 0 : node.height;
}

function compareIntervals(a: Interval, b: Interval): number {
  if (a.from !== b.from) return a.from < b.from ? -1 : 1;
  if (a.to === b.to) return 0;
  return a.to < b.to ? -1 : 1;
}
