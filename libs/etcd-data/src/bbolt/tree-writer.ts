import { compareBytes, copyBytes, EMPTY_BYTES, invariant } from "@quorate/base";
import { ELEMENT_BYTES, PAGE_HEADER_BYTES, PageFlag, toDataView, writeUint64LE } from "./page-layout";

/** Receives the pages and numbers them in order. */
export interface PageSink {
  readonly pageBytes: number;
  /**
   * Appends a page to the file.
   *
   * @param page A page with its overflow pages. Its number is not filled in yet.
   * @returns The number of the first page.
   */
  append(page: Uint8Array): number;
}

interface Element {
  readonly flags: number;
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  /** The id of the child page. Only branch elements use it. */
  readonly child: number;
}

/** One level of the tree, with its unfinished page. Level 0 has the leaves. */
interface Level {
  elements: Element[];
  bytes: number;
  pages: number;
}

/**
 * A branch with fewer elements is not split, even if its page exceeds the usual size. bbolt does the same.
 */
const BRANCH_ELEMENTS_MIN = 4;
/**
 * The largest fraction of a leaf that may stay unused. A leaf grows by overflow pages until it wastes no more
 * than this. Otherwise rows of a little more than a page would double the file.
 */
const UNUSED_FRACTION_MAX = 1 / 12;

/**
 * Writes a tree from rows that are ordered by key. Leaves are written when they are full, and so are the
 * branches above them. So only one page per level is kept in memory, and no page is changed later.
 */
export class TreeWriter {
  readonly #levels: Level[] = [];
  #lastKey: Uint8Array | undefined;

  constructor(private readonly dependencies: { readonly sink: PageSink }) {}

  /** The bytes must not change until their page is written. */
  put(key: Uint8Array, value: Uint8Array, flags = 0): void {
    invariant(key.length > 0, "a key has at least one byte");
    invariant(
      this.#lastKey === undefined || compareBytes(this.#lastKey, key) < 0,
      "rows come in the order of their keys",
    );
    this.#lastKey = key;
    this.#add(0, { flags, key, value, child: 0 });
  }

  /** @returns The root page; `undefined` if there are no rows. */
  end(): number | undefined {
    for (let height = 0; ; height += 1) {
      const level = this.#levels[height];
      if (level === undefined) return undefined;
      const { child, key } = this.#write(height, level.elements);
      if (level.pages === 1) return child;
      this.#add(height + 1, { flags: 0, key, value: EMPTY_BYTES, child });
    }
  }

  #add(height: number, element: Element): void {
    const level = (this.#levels[height] ??= { elements: [], bytes: PAGE_HEADER_BYTES, pages: 0 });
    const bytes = elementSize(element);
    const { pageBytes } = this.dependencies.sink;
    const freeBytes = Math.ceil(level.bytes / pageBytes) * pageBytes - level.bytes;
    const isBranch = height > 0;
    const isFull = isBranch
      ? level.bytes + bytes > pageBytes
      : bytes > freeBytes && freeBytes <= UNUSED_FRACTION_MAX * level.bytes;
    if (level.elements.length > 0 && isFull) this.#spill(height, level);
    level.elements.push(element);
    level.bytes += bytes;
  }

  /**
   * Writes the level's full page, and adds it to the level above. A branch retains its last element, so that
   * its next page doesn't end up with a single child.
   */
  #spill(height: number, level: Level): void {
    const retainedCount = height > 0 ? 1 : 0;
    if (retainedCount > 0 && level.elements.length < BRANCH_ELEMENTS_MIN) return;
    const written = level.elements.slice(0, level.elements.length - retainedCount);
    level.elements = level.elements.slice(written.length);
    level.bytes = PAGE_HEADER_BYTES + level.elements.reduce((sum, element) => sum + elementSize(element), 0);
    const { child, key } = this.#write(height, written);
    this.#add(height + 1, { flags: 0, key, value: EMPTY_BYTES, child });
  }

  #write(height: number, elements: readonly Element[]): { readonly child: number; readonly key: Uint8Array } {
    const { sink } = this.dependencies;
    const level = this.#levels[height]!;
    level.pages += 1;
    const child = sink.append(encodePage(elements, height === 0, sink.pageBytes));
    return { child, key: copyBytes(elements[0]!.key) };
  }
}

function elementSize({ key, value }: Element): number {
  return ELEMENT_BYTES + key.length + value.length;
}

function encodePage(elements: readonly Element[], isLeaf: boolean, pageBytes: number): Uint8Array {
  const usedBytes = elements.reduce((sum, element) => sum + elementSize(element), PAGE_HEADER_BYTES);
  const pages = Math.ceil(usedBytes / pageBytes);
  const page = new Uint8Array(pages * pageBytes);
  const view = toDataView(page);
  view.setUint16(8, isLeaf ? PageFlag.LEAF : PageFlag.BRANCH, true);
  view.setUint16(10, elements.length, true);
  view.setUint32(12, pages - 1, true);
  let elementOffset = PAGE_HEADER_BYTES;
  let dataOffset = PAGE_HEADER_BYTES + elements.length * ELEMENT_BYTES;
  for (const { flags, key, value, child } of elements) {
    if (isLeaf) {
      view.setUint32(elementOffset, flags, true);
      view.setUint32(elementOffset + 4, dataOffset - elementOffset, true);
      view.setUint32(elementOffset + 8, key.length, true);
      view.setUint32(elementOffset + 12, value.length, true);
    } else {
      view.setUint32(elementOffset, dataOffset - elementOffset, true);
      view.setUint32(elementOffset + 4, key.length, true);
      writeUint64LE(view, elementOffset + 8, child);
    }
    page.set(key, dataOffset);
    page.set(value, dataOffset + key.length);
    dataOffset += key.length + value.length;
    elementOffset += ELEMENT_BYTES;
  }
  return page;
}
