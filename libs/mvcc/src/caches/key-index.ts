import { compareBytes, crc32, EMPTY_BYTES, equalBytes, successorOf } from "@quorate/base";
import { isBefore } from "../model/key-range";
import type { Address, Slabs } from "./slabs";

/** The cached keys from `from` up to the start of the next page. */
interface Page {
  readonly from: Uint8Array;
  /** The first `size` are used, in the order of their keys. */
  readonly addresses: Int32Array;
  /** For each address, a few bits of its key's hash. */
  readonly tags: Uint16Array;
  size: number;
  /** The store has no other key in the range of the page. */
  isComplete: boolean;
}

/** Neighbouring records, with no key of the store between them. */
export interface Run {
  /** Valid until the index changes. */
  readonly addresses: Int32Array;
  /** Where the rest of the range begins; `undefined` if there is none. */
  readonly next: Uint8Array | undefined;
}

/** The heap memory of a page, without its addresses and its first key. */
const PAGE_BYTES = 500;

/**
 * Finds records by their keys, and in key order. It is a B+-tree with two levels: a sorted list of pages, which together cover all
 * possible keys. A complete page also tells that a key doesn't exist, and answers scans.
 *
 * Records lie all over the memory, and each look at one is likely to miss the processor's caches. So a lookup doesn't search a page by
 * comparing keys, but by its tags.
 *
 * The index has one cursor. `find` sets it, and changes happen there.
 */
export class KeyIndex {
  #pages: Page[] = [];
  #bytes = 0;
  #page!: Page;
  #pageAt = 0;
  #at = 0;
  /** How many first bytes the two keys of the last comparison share. */
  #shared = 0;

  /** @param pageKeys The most keys in a page. At least 4. */
  constructor(
    private readonly slabs: Slabs,
    private readonly pageKeys: number,
  ) {
    this.clear();
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** The record at the cursor, after `find` has found its key. */
  get address(): Address {
    return this.#page.addresses[this.#at]!;
  }

  set address(address: Address) {
    this.#page.addresses[this.#at] = address;
  }

  /** True if the index has all keys of the store around the cursor. */
  get isComplete(): boolean {
    return this.#page.isComplete;
  }

  /** Forgets all keys. @returns Their records. */
  clear(): Int32Array[] {
    const records = this.#pages.map(({ addresses, size }) => addresses.subarray(0, size));
    this.#bytes = this.#pageAt = this.#at = 0;
    this.#page = this.#newPage(EMPTY_BYTES, false);
    this.#pages = [this.#page];
    return records;
  }

  /** Moves the cursor to the key, or at least to its page. @returns True if the index has the key. */
  find(key: Uint8Array): boolean {
    const tag = tagOf(key);
    // Keys are often asked for twice, or in their order.
    if (this.#movesTo(this.#at, key, tag) || this.#movesTo(this.#at + 1, key, tag)) return true;
    this.#searchPages(key);
    for (let at = this.#page.tags.indexOf(tag); at >= 0; at = this.#page.tags.indexOf(tag, at + 1))
      if (this.#movesTo(at, key, tag)) return true;
    return false;
  }

  /** Adds a record whose key `find` has just missed. */
  insert(key: Uint8Array, address: Address): void {
    this.#searchPage(key);
    if (this.#page.size === this.pageKeys) {
      // Keys that come in order leave full pages behind.
      const at = this.#at === this.pageKeys ? this.pageKeys - 1 : this.pageKeys >>> 1;
      this.#split(at, this.slabs.key(this.#page.addresses[at]!));
      this.#search(key);
    }
    const page = this.#page;
    shift(page, this.#at, 1);
    page.addresses[this.#at] = address;
    page.tags[this.#at] = tagOf(key);
  }

  /** Removes the key that `find` has just found. */
  delete(): void {
    shift(this.#page, this.#at + 1, -1);
    if (this.#page.size <= this.pageKeys / 4) this.#joinNeighbours();
  }

  /** Notes that the store has a key at the cursor that the index lacks, or is about to lose. */
  markIncomplete(): void {
    this.#page.isComplete = false;
  }

  /** Notes that the index has all keys of the store from `from` (included) to `to` (excluded). */
  markComplete(from: Uint8Array, to: Uint8Array | undefined): void {
    if (!isBefore(from, to)) return;
    const first = this.#pageFrom(from);
    const last = (to === undefined ? this.#pages.length : this.#pageFrom(to)) - 1;
    for (let at = first; at <= last; at += 1) this.#pages[at]!.isComplete = true;
    for (const at of [last, first]) {
      this.#moveTo(Math.min(at, this.#pages.length - 1), 0);
      this.#joinNeighbours();
    }
  }

  /** The first records of a range that isn't empty. @returns `undefined` if the index may lack some. */
  runFrom(from: Uint8Array, to: Uint8Array | undefined, keysMax: number): Run | undefined {
    this.#searchPages(from);
    const { addresses, size, isComplete } = this.#page;
    if (!isComplete) return undefined;
    if (!equalBytes(from, this.#page.from)) this.#searchPage(from);
    const start = this.#at;
    let end = size;
    let next = this.#pages[this.#pageAt + 1]?.from;
    if (next !== undefined && to !== undefined && equalBytes(to, next)) next = undefined;
    else if (to !== undefined && isBefore(to, next)) {
      this.#searchPage(to);
      end = this.#at;
      next = undefined;
    }
    if (end - start > keysMax) {
      end = start + keysMax;
      next = successorOf(this.slabs.key(addresses[end - 1]!));
    }
    return { addresses: addresses.subarray(start, end), next };
  }

  /** Returns the start of the first complete page after `from`, or `to` if that comes first. */
  gapEnd(from: Uint8Array, to: Uint8Array | undefined): Uint8Array | undefined {
    this.#searchPages(from);
    for (let at = this.#pageAt + 1; ; at += 1) {
      const page = this.#pages[at];
      if (page === undefined || !isBefore(page.from, to)) return to;
      if (page.isComplete) return page.from;
    }
  }

  #movesTo(at: number, key: Uint8Array, tag: number): boolean {
    const { addresses, tags, size } = this.#page;
    if (at >= size || tags[at] !== tag || this.#compareWithRecord(key, addresses[at]!) !== 0) return false;
    this.#at = at;
    return true;
  }

  #search(key: Uint8Array): void {
    this.#searchPages(key);
    this.#searchPage(key);
  }

  /**
   * Moves the cursor to the start of the key's page. Keys of a store have long common prefixes. The bytes that the key shares with both
   * bounds of the search are in all keys between them, so they aren't compared again.
   */
  #searchPages(key: Uint8Array): void {
    const pages = this.#pages;
    let sharedBelow = 0;
    let sharedAbove = 0;
    let low = 1;
    for (let high = pages.length; low < high;) {
      const middle = (low + high) >>> 1;
      const { from } = pages[middle]!;
      if (this.#compare(key, from, 0, from.length, Math.min(sharedBelow, sharedAbove)) >= 0) {
        low = middle + 1;
        sharedBelow = this.#shared;
      } else {
        high = middle;
        sharedAbove = this.#shared;
      }
    }
    this.#moveTo(low - 1, 0);
  }

  /** Moves the cursor to the first key of its page that isn't before `key`. The last key is tried first, because keys often come in order. */
  #searchPage(key: Uint8Array): void {
    const { addresses, size } = this.#page;
    let low = 0;
    for (let high = size, middle = size - 1; low < high; middle = (low + high) >>> 1) {
      if (this.#compareWithRecord(key, addresses[middle]!) > 0) low = middle + 1;
      else high = middle;
    }
    this.#at = low;
  }

  #compareWithRecord(key: Uint8Array, address: Address): number {
    const { slabs } = this;
    return this.#compare(key, slabs.bytesOf(address), slabs.keyStart(address), slabs.keyLength(address), 0);
  }

  /** Compares the key with `length` bytes of `other` from `start` on. The first `known` bytes of both are equal. */
  #compare(key: Uint8Array, other: Uint8Array, start: number, length: number, known: number): number {
    const end = Math.min(key.length, length);
    let at = known;
    while (at < end && key[at] === other[start + at]) at += 1;
    this.#shared = at;
    return at < end ? key[at]! - other[start + at]! : key.length - length;
  }

  #moveTo(pageAt: number, at: number): void {
    this.#pageAt = pageAt;
    this.#page = this.#pages[pageAt]!;
    this.#at = at;
  }

  /** Returns the place of the page that begins exactly at `key`, and divides a page for that if needed. */
  #pageFrom(key: Uint8Array): number {
    this.#search(key);
    if (compareBytes(this.#page.from, key) === 0) return this.#pageAt;
    this.#split(this.#at, key);
    return this.#pageAt + 1;
  }

  /** Moves the keys of the cursor's page from `at` on into a new page, which begins at `from`. */
  #split(at: number, from: Uint8Array): void {
    const page = this.#page;
    const upper = this.#newPage(new Uint8Array(from), page.isComplete);
    moveKeys(page, at, upper);
    this.#pages.splice(this.#pageAt + 1, 0, upper);
  }

  #joinNeighbours(): void {
    this.#join(this.#pageAt);
    if (this.#pageAt > 0) this.#join(this.#pageAt - 1);
  }

  /** Joins a page and the next one, if they have few keys and neither knows more than the other. */
  #join(pageAt: number): void {
    const page = this.#pages[pageAt]!;
    const next = this.#pages[pageAt + 1];
    if (next?.isComplete !== page.isComplete) return;
    const isEitherEmpty = page.size === 0 || next.size === 0;
    if (!isEitherEmpty && page.size + next.size > (3 * this.pageKeys) / 4) return;
    if (this.#page === next) this.#moveTo(pageAt, page.size + this.#at);
    moveKeys(next, 0, page);
    this.#pages.splice(pageAt + 1, 1);
    this.#bytes -= bytesOf(next);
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
    this.#bytes += bytesOf(page);
    return page;
  }
}

function bytesOf({ from, addresses }: Page): number {
  return PAGE_BYTES + from.length + addresses.buffer.byteLength;
}

function tagOf(key: Uint8Array): number {
  return crc32(key) & 0xffff;
}

/** Moves the keys of a page from `at` on by one place. */
function shift(page: Page, at: number, by: 1 | -1): void {
  if (at < page.size) {
    page.addresses.copyWithin(at + by, at, page.size);
    page.tags.copyWithin(at + by, at, page.size);
  }
  page.size += by;
}

/** Moves the keys of `source` from `at` on to the end of `target`. */
function moveKeys(source: Page, at: number, target: Page): void {
  target.addresses.set(source.addresses.subarray(at, source.size), target.size);
  target.tags.set(source.tags.subarray(at, source.size), target.size);
  target.size += source.size - at;
  source.size = at;
}
