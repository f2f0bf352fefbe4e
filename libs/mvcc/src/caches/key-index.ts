import { compareBytes, crc32, EMPTY_BYTES, equalBytes, successorOf } from "@quorate/base";
import { isBefore } from "../model/key-range";
import type { Address, Slabs } from "./slabs";

/** A leaf of the index's B+-tree. A page has the cached keys from `from` up to the start of the next page. */
interface Page {
  readonly from: Uint8Array;
  /** The addresses of the page's records, in key order. Only the first `size` are in use. */
  readonly addresses: Int32Array;
  /**
   * For each address, a few bits of its key's hash. Lookups search these tags before they compare any keys.
   */
  readonly tags: Uint16Array;
  /** The number of keys in the page. */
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
  #memoryBytes = 0;
  #cursorPage!: Page;
  #cursorPageIndex = 0;
  #cursorSlot = 0;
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
    return this.#memoryBytes;
  }

  /** The address of the record at the cursor. Valid only after `find` has returned true. */
  get address(): Address {
    return this.#cursorPage.addresses[this.#cursorSlot]!;
  }

  set address(address: Address) {
    this.#cursorPage.addresses[this.#cursorSlot] = address;
  }

  /** True if the cursor's page has every key that the store has in the page's key range. */
  get isComplete(): boolean {
    return this.#cursorPage.isComplete;
  }

  /**
   * Removes all keys from the index.
   *
   * @returns The addresses of their records.
   */
  clear(): Int32Array[] {
    const recordAddresses = this.#pages.map(({ addresses, size }) => addresses.subarray(0, size));
    this.#cursorSlot = 0;
    this.#cursorPageIndex = 0;
    this.#memoryBytes = 0;
    this.#cursorPage = this.#newPage(EMPTY_BYTES, false);
    this.#pages = [this.#cursorPage];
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
    if (this.#trySlot(this.#cursorSlot, key, tag) || this.#trySlot(this.#cursorSlot + 1, key, tag))
      return true;
    this.#seekPage(key);
    for (
      let slot = this.#cursorPage.tags.indexOf(tag);
      slot >= 0;
      slot = this.#cursorPage.tags.indexOf(tag, slot + 1)
    )
      if (this.#trySlot(slot, key, tag)) return true;
    return false;
  }

  /** Adds a record to the index. `find` must just have been called for this key, and have returned false. */
  insert(key: Uint8Array, address: Address): void {
    this.#seekInPage(key);
    if (this.#cursorPage.size === this.pageKeys) {
      // An append moves only the last key to the new page, so that keys inserted in order produce full pages.
      const splitSlot = this.#cursorSlot === this.pageKeys ? this.pageKeys - 1 : this.pageKeys >>> 1;
      this.#split(splitSlot, this.slabs.key(this.#cursorPage.addresses[splitSlot]!));
      this.#seek(key);
    }
    const page = this.#cursorPage;
    shiftKeys(page, this.#cursorSlot, 1);
    page.addresses[this.#cursorSlot] = address;
    page.tags[this.#cursorSlot] = hashTag(key);
  }

  /** Removes the key that `find` has just found. */
  delete(): void {
    shiftKeys(this.#cursorPage, this.#cursorSlot + 1, -1);
    if (this.#cursorPage.size <= this.pageKeys / 4) this.#mergeWithAdjacentPages();
  }

  /**
   * Marks the cursor's page as incomplete: the store has a key in the page's range that the index lacks or is
   * about to evict.
   */
  markIncomplete(): void {
    this.#cursorPage.isComplete = false;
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
    const { addresses, size, isComplete } = this.#cursorPage;
    if (!isComplete) return undefined;
    if (!equalBytes(from, this.#cursorPage.from)) this.#seekInPage(from);
    const startSlot = this.#cursorSlot;
    let endSlot = size;
    let restOfRangeStart = this.#pages[this.#cursorPageIndex + 1]?.from;
    if (restOfRangeStart !== undefined && to !== undefined && equalBytes(to, restOfRangeStart))
      restOfRangeStart = undefined;
    else if (to !== undefined && isBefore(to, restOfRangeStart)) {
      this.#seekInPage(to);
      endSlot = this.#cursorSlot;
      restOfRangeStart = undefined;
    }
    if (endSlot - startSlot > keysMax) {
      endSlot = startSlot + keysMax;
      restOfRangeStart = successorOf(this.slabs.key(addresses[endSlot - 1]!));
    }
    return { addresses: addresses.subarray(startSlot, endSlot), next: restOfRangeStart };
  }

  /** Returns the start of the first complete page after `from`, or `to` if that comes first. */
  gapEnd(from: Uint8Array, to: Uint8Array | undefined): Uint8Array | undefined {
    this.#seekPage(from);
    for (let pageIndex = this.#cursorPageIndex + 1; ; pageIndex += 1) {
      const page = this.#pages[pageIndex];
      if (page === undefined || !isBefore(page.from, to)) return to;
      if (page.isComplete) return page.from;
    }
  }

  /** Moves the cursor to a slot of its page if that slot has the key, and returns whether it did. */
  #trySlot(slot: number, key: Uint8Array, tag: number): boolean {
    const { addresses, tags, size } = this.#cursorPage;
    if (slot >= size || tags[slot] !== tag || this.#compareWithRecord(key, addresses[slot]!) !== 0)
      return false;
    this.#cursorSlot = slot;
    return true;
  }

  #seek(key: Uint8Array): void {
    this.#seekPage(key);
    this.#seekInPage(key);
  }

  /**
   * Moves the cursor to the start of the key's page, by binary search.
   *
   * Keys often have long common prefixes, which the comparisons skip. That is safe: if the key shares a
   * prefix with the lower and the upper bound of the search, then all keys between them have that prefix too.
   */
  #seekPage(key: Uint8Array): void {
    const pages = this.#pages;
    let lowPrefixLength = 0;
    let highPrefixLength = 0;
    let lowIndex = 1;
    for (let high = pages.length; lowIndex < high;) {
      const middle = (lowIndex + high) >>> 1;
      const { from } = pages[middle]!;
      if (this.#compare(key, from, 0, from.length, Math.min(lowPrefixLength, highPrefixLength)) >= 0) {
        lowIndex = middle + 1;
        lowPrefixLength = this.#commonPrefixLength;
      } else {
        high = middle;
        highPrefixLength = this.#commonPrefixLength;
      }
    }
    this.#moveTo(lowIndex - 1, 0);
  }

  /**
   * Moves the cursor to the first key of its page that isn't before `key`. The last key is tried first,
   * because keys often come in order.
   */
  #seekInPage(key: Uint8Array): void {
    const { addresses, size } = this.#cursorPage;
    let low = 0;
    for (let high = size, middle = size - 1; low < high; middle = (low + high) >>> 1) {
      if (this.#compareWithRecord(key, addresses[middle]!) > 0) low = middle + 1;
      else high = middle;
    }
    this.#cursorSlot = low;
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
    this.#cursorPageIndex = pageIndex;
    this.#cursorPage = this.#pages[pageIndex]!;
    this.#cursorSlot = slot;
  }

  /** Returns the index of the page that begins exactly at `key`, and splits a page there if needed. */
  #ensurePageStart(key: Uint8Array): number {
    this.#seek(key);
    if (compareBytes(this.#cursorPage.from, key) === 0) return this.#cursorPageIndex;
    this.#split(this.#cursorSlot, key);
    return this.#cursorPageIndex + 1;
  }

  /** Moves the keys of the cursor's page from `slot` on into a new page, which begins at `from`. */
  #split(slot: number, from: Uint8Array): void {
    const page = this.#cursorPage;
    const upperPage = this.#newPage(new Uint8Array(from), page.isComplete);
    moveKeys(page, slot, upperPage);
    this.#pages.splice(this.#cursorPageIndex + 1, 0, upperPage);
  }

  #mergeWithAdjacentPages(): void {
    this.#mergeWithNextPage(this.#cursorPageIndex);
    if (this.#cursorPageIndex > 0) this.#mergeWithNextPage(this.#cursorPageIndex - 1);
  }

  /** Merges a page with the next one if they have few keys, and both are complete or both incomplete. */
  #mergeWithNextPage(pageIndex: number): void {
    const page = this.#pages[pageIndex]!;
    const nextPage = this.#pages[pageIndex + 1];
    if (nextPage?.isComplete !== page.isComplete) return;
    const isEitherEmpty = page.size === 0 || nextPage.size === 0;
    if (!isEitherEmpty && page.size + nextPage.size > (3 * this.pageKeys) / 4) return;
    if (this.#cursorPage === nextPage) this.#moveTo(pageIndex, page.size + this.#cursorSlot);
    moveKeys(nextPage, 0, page);
    this.#pages.splice(pageIndex + 1, 1);
    this.#memoryBytes -= pageMemoryBytes(nextPage);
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
    this.#memoryBytes += pageMemoryBytes(page);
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
