import { compareBytes, crc32, EMPTY_BYTES, equalBytes, successorOf } from "@quorate/base";
import { isBefore } from "../model/key-range";
import type { Address, Slabs } from "./slabs";

/** A leaf of the index's B+-tree. A page has the cached keys from `from` up to the start of the next page. */
interface Page {
  readonly from: Uint8Array;
  /** The addresses of the page's records, in key order. Only the first `size` are in use. */
  readonly addresses: Int32Array;
  /** For each address, a few bits of its key's hash. */
  readonly tags: Uint16Array;
  size: number;
  /** True if the page has every key that the store has in the page's range. */
  isComplete: boolean;
}

/** Records of consecutive keys: the store has no other key between them. */
export interface RecordRun {
  /** The records' addresses. The array is valid until the index changes. */
  readonly addresses: Int32Array;
  /**
   * The key at which the rest of the requested range begins; `undefined` if the range ends with these
   * records.
   */
  readonly next: Uint8Array | undefined;
}

/** The heap memory of a page, without its addresses and its first key. */
const PAGE_OVERHEAD_BYTES = 500;

/**
 * The cache's index: it finds records by key, and lists them in key order. It is a B+-tree with two levels: a
 * sorted list of pages, which together cover all possible keys. A complete page can also prove that a key
 * doesn't exist, and serve scans.
 *
 * Records are scattered in memory, so each access to one is likely to miss the CPU caches. A lookup therefore
 * searches a page by its hash tags, and not by comparing keys.
 *
 * The index has one cursor. `find` positions it, and changes apply at that position.
 */
export class KeyIndex {
  #pages: Page[] = [];
  #bytes = 0;
  #page!: Page;
  #pageIndex = 0;
  #slot = 0;
  /** The length of the common prefix of the two keys in the last comparison. */
  #commonPrefixLength = 0;

  /** @param pageKeys The maximum number of keys in a page. At least 4. */
  constructor(
    private readonly slabs: Slabs,
    private readonly pageKeys: number,
  ) {
    this.clear();
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** The address of the record at the cursor. Valid only after `find` has returned true. */
  get address(): Address {
    return this.#page.addresses[this.#slot]!;
  }

  set address(address: Address) {
    this.#page.addresses[this.#slot] = address;
  }

  /** True if the cursor's page has every key that the store has in the page's key range. */
  get isComplete(): boolean {
    return this.#page.isComplete;
  }

  /**
   * Removes all keys from the index.
   *
   * @returns The addresses of their records.
   */
  clear(): Int32Array[] {
    const recordAddresses = this.#pages.map(({ addresses, size }) => addresses.subarray(0, size));
    this.#slot = 0;
    this.#pageIndex = 0;
    this.#bytes = 0;
    this.#page = this.#newPage(EMPTY_BYTES, false);
    this.#pages = [this.#page];
    return recordAddresses;
  }

  /**
   * Moves the cursor to the key, or at least to its page.
   *
   * @returns True if the index has the key.
   */
  find(key: Uint8Array): boolean {
    const tag = hashTag(key);
    // Try the cursor's slot and the next one first, because keys are often looked up twice, or in order.
    if (this.#trySlot(this.#slot, key, tag) || this.#trySlot(this.#slot + 1, key, tag)) return true;
    this.#seekPage(key);
    for (let slot = this.#page.tags.indexOf(tag); slot >= 0; slot = this.#page.tags.indexOf(tag, slot + 1))
      if (this.#trySlot(slot, key, tag)) return true;
    return false;
  }

  /** Adds a record to the index. `find` must just have been called for this key, and have returned false. */
  insert(key: Uint8Array, address: Address): void {
    this.#seekInPage(key);
    if (this.#page.size === this.pageKeys) {
      // An append moves only the last key to the new page, so that keys inserted in order produce full pages.
      const splitSlot = this.#slot === this.pageKeys ? this.pageKeys - 1 : this.pageKeys >>> 1;
      this.#split(splitSlot, this.slabs.key(this.#page.addresses[splitSlot]!));
      this.#seek(key);
    }
    const page = this.#page;
    shiftKeys(page, this.#slot, 1);
    page.addresses[this.#slot] = address;
    page.tags[this.#slot] = hashTag(key);
  }

  /** Removes the key that `find` has just found. */
  delete(): void {
    shiftKeys(this.#page, this.#slot + 1, -1);
    if (this.#page.size <= this.pageKeys / 4) this.#mergeWithAdjacentPages();
  }

  /**
   * Marks the cursor's page as incomplete: the store has a key in the page's range that the index lacks or is
   * about to evict.
   */
  markIncomplete(): void {
    this.#page.isComplete = false;
  }

  /** Records that the index has all keys of the store from `from` (included) to `to` (excluded). */
  markComplete(from: Uint8Array, to: Uint8Array | undefined): void {
    if (!isBefore(from, to)) return;
    const firstPageIndex = this.#ensurePageStart(from);
    const lastPageIndex = (to === undefined ? this.#pages.length : this.#ensurePageStart(to)) - 1;
    for (let pageIndex = firstPageIndex; pageIndex <= lastPageIndex; pageIndex += 1)
      this.#pages[pageIndex]!.isComplete = true;
    for (const pageIndex of [lastPageIndex, firstPageIndex]) {
      this.#moveTo(Math.min(pageIndex, this.#pages.length - 1), 0);
      this.#mergeWithAdjacentPages();
    }
  }

  /**
   * Returns the first records of a non-empty range, at most `keysMax`.
   *
   * @returns `undefined` if the index may lack some keys there.
   */
  runFrom(from: Uint8Array, to: Uint8Array | undefined, keysMax: number): RecordRun | undefined {
    this.#seekPage(from);
    const { addresses, size, isComplete } = this.#page;
    if (!isComplete) return undefined;
    if (!equalBytes(from, this.#page.from)) this.#seekInPage(from);
    const startSlot = this.#slot;
    let endSlot = size;
    let next = this.#pages[this.#pageIndex + 1]?.from;
    if (next !== undefined && to !== undefined && equalBytes(to, next)) next = undefined;
    else if (to !== undefined && isBefore(to, next)) {
      this.#seekInPage(to);
      endSlot = this.#slot;
      next = undefined;
    }
    if (endSlot - startSlot > keysMax) {
      endSlot = startSlot + keysMax;
      next = successorOf(this.slabs.key(addresses[endSlot - 1]!));
    }
    return { addresses: addresses.subarray(startSlot, endSlot), next };
  }

  /** Returns the start of the first complete page after `from`, or `to` if that comes first. */
  gapEnd(from: Uint8Array, to: Uint8Array | undefined): Uint8Array | undefined {
    this.#seekPage(from);
    for (let pageIndex = this.#pageIndex + 1; ; pageIndex += 1) {
      const page = this.#pages[pageIndex];
      if (page === undefined || !isBefore(page.from, to)) return to;
      if (page.isComplete) return page.from;
    }
  }

  /** Moves the cursor to a slot of its page if that slot has the key, and returns whether it did. */
  #trySlot(slot: number, key: Uint8Array, tag: number): boolean {
    const { addresses, tags, size } = this.#page;
    if (slot >= size || tags[slot] !== tag || this.#compareWithRecord(key, addresses[slot]!) !== 0)
      return false;
    this.#slot = slot;
    return true;
  }

  #seek(key: Uint8Array): void {
    this.#seekPage(key);
    this.#seekInPage(key);
  }

  /**
   * Moves the cursor to the start of the key's page, by binary search. Keys often have long common prefixes.
   * If the key shares a prefix with both bounds of the search, all keys between the bounds have that prefix
   * too, so the comparison skips it.
   */
  #seekPage(key: Uint8Array): void {
    const pages = this.#pages;
    let lowPrefixLength = 0;
    let highPrefixLength = 0;
    let low = 1;
    for (let high = pages.length; low < high;) {
      const middle = (low + high) >>> 1;
      const { from } = pages[middle]!;
      if (this.#compare(key, from, 0, from.length, Math.min(lowPrefixLength, highPrefixLength)) >= 0) {
        low = middle + 1;
        lowPrefixLength = this.#commonPrefixLength;
      } else {
        high = middle;
        highPrefixLength = this.#commonPrefixLength;
      }
    }
    this.#moveTo(low - 1, 0);
  }

  /**
   * Moves the cursor to the first key of its page that isn't before `key`. The last key is tried first,
   * because keys often come in order.
   */
  #seekInPage(key: Uint8Array): void {
    const { addresses, size } = this.#page;
    let low = 0;
    for (let high = size, middle = size - 1; low < high; middle = (low + high) >>> 1) {
      if (this.#compareWithRecord(key, addresses[middle]!) > 0) low = middle + 1;
      else high = middle;
    }
    this.#slot = low;
  }

  #compareWithRecord(key: Uint8Array, address: Address): number {
    const { slabs } = this;
    return this.#compare(
      key,
      slabs.slabBuffer(address),
      slabs.keyStart(address),
      slabs.keyLength(address),
      0,
    );
  }

  /**
   * Compares `key` with another key, which is stored in `length` bytes of `other` from `start` on. The caller
   * knows that the first `equalLength` bytes of the two keys are equal.
   */
  #compare(key: Uint8Array, other: Uint8Array, start: number, length: number, equalLength: number): number {
    const end = Math.min(key.length, length);
    let offset = equalLength;
    while (offset < end && key[offset] === other[start + offset]) offset += 1;
    this.#commonPrefixLength = offset;
    return offset < end ? key[offset]! - other[start + offset]! : key.length - length;
  }

  #moveTo(pageIndex: number, slot: number): void {
    this.#pageIndex = pageIndex;
    this.#page = this.#pages[pageIndex]!;
    this.#slot = slot;
  }

  /** Returns the index of the page that begins exactly at `key`, and splits a page there if needed. */
  #ensurePageStart(key: Uint8Array): number {
    this.#seek(key);
    if (compareBytes(this.#page.from, key) === 0) return this.#pageIndex;
    this.#split(this.#slot, key);
    return this.#pageIndex + 1;
  }

  /** Moves the keys of the cursor's page from `slot` on into a new page, which begins at `from`. */
  #split(slot: number, from: Uint8Array): void {
    const page = this.#page;
    const upperPage = this.#newPage(new Uint8Array(from), page.isComplete);
    moveKeys(page, slot, upperPage);
    this.#pages.splice(this.#pageIndex + 1, 0, upperPage);
  }

  #mergeWithAdjacentPages(): void {
    this.#mergeWithNextPage(this.#pageIndex);
    if (this.#pageIndex > 0) this.#mergeWithNextPage(this.#pageIndex - 1);
  }

  /** Merges a page with the next one if they have few keys, and both are complete or both incomplete. */
  #mergeWithNextPage(pageIndex: number): void {
    const page = this.#pages[pageIndex]!;
    const nextPage = this.#pages[pageIndex + 1];
    if (nextPage?.isComplete !== page.isComplete) return;
    const isEitherEmpty = page.size === 0 || nextPage.size === 0;
    if (!isEitherEmpty && page.size + nextPage.size > (3 * this.pageKeys) / 4) return;
    if (this.#page === nextPage) this.#moveTo(pageIndex, page.size + this.#slot);
    moveKeys(nextPage, 0, page);
    this.#pages.splice(pageIndex + 1, 1);
    this.#bytes -= pageMemoryBytes(nextPage);
  }

  #newPage(from: Uint8Array, isComplete: boolean): Page {
    const memory = new ArrayBuffer(6 * this.pageKeys);
    const addresses = new Int32Array(memory, 0, this.pageKeys);
    const page = {
      from,
      addresses,
      tags: new Uint16Array(memory, addresses.byteLength),
      size: 0,
      isComplete,
    };
    this.#bytes += pageMemoryBytes(page);
    return page;
  }
}

function pageMemoryBytes({ from, addresses }: Page): number {
  return PAGE_OVERHEAD_BYTES + from.length + addresses.buffer.byteLength;
}

function hashTag(key: Uint8Array): number {
  return crc32(key) & 0xffff;
}

/** Shifts the keys of a page, from `slot` on, by one slot. */
function shiftKeys(page: Page, slot: number, slotDelta: 1 | -1): void {
  if (slot < page.size) {
    page.addresses.copyWithin(slot + slotDelta, slot, page.size);
    page.tags.copyWithin(slot + slotDelta, slot, page.size);
  }
  page.size += slotDelta;
}

/** Moves the keys of `source` from `slot` on to the end of `target`. */
function moveKeys(source: Page, slot: number, target: Page): void {
  target.addresses.set(source.addresses.subarray(slot, source.size), target.size);
  target.tags.set(source.tags.subarray(slot, source.size), target.size);
  target.size += source.size - slot;
  source.size = slot;
}
