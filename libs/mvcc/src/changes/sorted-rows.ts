import { compareBytes, EMPTY_BYTES } from "@quorate/base";

/** A changed row of a column. `row` is the new value; `undefined` means deleted. */
export interface ChangedRow {
  readonly key: Uint8Array;
  readonly row: Uint8Array | undefined;
}

/** A changed row of the `latest` column, which has the current version of each key. */
export interface ChangedLatestRow extends ChangedRow {
  /** True if the store had a row for the key before the change. */
  readonly stored: boolean;
  /** The bytes of the key and its value before the change; 0 if the key was missing. */
  readonly liveBytesBefore: number;
  /** The key's new value, if it is a large value, to which the row only refers. */
  readonly largeValue: Uint8Array | undefined;
}

/**
 * Returns how a change affects the number of keys: 1 if it creates the key, -1 if it deletes it, and
 * otherwise 0.
 */
export function keyCountDelta({ row, stored }: ChangedLatestRow): 1 | 0 | -1 {
  if ((row !== undefined) === stored) return 0;
  return stored ? -1 : 1;
}

/**
 * A node of the doubly linked list of changed rows, in key order. The node stays valid when rows are added.
 */
export interface Link<T> {
  readonly key: Uint8Array;
  readonly change: T;
  previous: Link<T> | undefined;
  next: Link<T> | undefined;
}

/**
 * The maximum number of list nodes in a page. A larger page is split, so that an insert shifts few array
 * elements.
 */
const PAGE_LINKS_MAX = 256;

/** A run of consecutive list nodes, held in an array so that a key can be found by binary search. */
interface Page<T> {
  /**
   * The page's lower bound. The keys of this page are at or above it, and the keys of all earlier pages are
   * below it.
   */
  readonly key: Uint8Array;
  readonly links: Link<T>[];
}

/**
 * The changed rows of one column. They are sorted lazily: each row is inserted into the order once, when a
 * scan first needs it.
 */
export class SortedRows<T extends ChangedRow> {
  readonly #rows: T[] = [];
  /** How many of `#rows`, from the start, have been inserted into the sorted list. */
  #sortedCount = 0;
  readonly #pages: Page<T>[] = [{ key: EMPTY_BYTES, links: [] }];
  #lastLink: Link<T> | undefined;

  /** Adds a changed row. Each key may be added only once. */
  add(row: T): void {
    this.#rows.push(row);
  }

  /** All rows, in the order of `add`. */
  get all(): readonly T[] {
    return this.#rows;
  }

  /** The first row at or after `key`. */
  from(key: Uint8Array): Link<T> | undefined {
    this.#sortNewRows();
    const { links } = this.#pages[this.#findPageIndex(key)]!;
    return links[indexOfKey(links, key)] ?? links.at(-1)?.next;
  }

  /** The last row before `key`; the last of all if `key` is `undefined`. */
  before(key: Uint8Array | undefined): Link<T> | undefined {
    this.#sortNewRows();
    const nextLink = key && this.from(key);
    return nextLink === undefined ? this.#lastLink : nextLink.previous;
  }

  #sortNewRows(): void {
    for (; this.#sortedCount < this.#rows.length; this.#sortedCount += 1)
      this.#insert(this.#rows[this.#sortedCount]!);
  }

  #insert(change: T): void {
    const { key } = change;
    const pageIndex = this.#findPageIndex(key);
    const { links } = this.#pages[pageIndex]!;
    const index = indexOfKey(links, key);
    const next = links[index] ?? links.at(-1)?.next;
    const link: Link<T> = {
      key,
      change,
      previous: next === undefined ? this.#lastLink : next.previous,
      next,
    };
    if (link.previous !== undefined) link.previous.next = link;
    if (next === undefined) this.#lastLink = link;
    else next.previous = link;
    links.splice(index, 0, link);
    if (links.length <= PAGE_LINKS_MAX) return;
    const upperHalf = links.splice(PAGE_LINKS_MAX / 2);
    this.#pages.splice(pageIndex + 1, 0, { key: upperHalf[0]!.key, links: upperHalf });
  }

  /** Index of the last page that begins before `key`, or of the first page. */
  #findPageIndex(key: Uint8Array): number {
    return indexOfKey(this.#pages, key, 1) - 1;
  }
}

/**
 * Index of the first row at or after `key`. The rows must be in key order; the search starts at index `low`.
 */
export function indexOfKey(rows: readonly { readonly key: Uint8Array }[], key: Uint8Array, low = 0): number {
  let lowIndex = low;
  let highIndex = rows.length;
  while (lowIndex < highIndex) {
    const middle = (lowIndex + highIndex) >>> 1;
    if (compareBytes(rows[middle]!.key, key) < 0) lowIndex = middle + 1;
    else highIndex = middle;
  }
  return lowIndex;
}
