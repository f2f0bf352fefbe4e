import { compareBytes, copyBytes, EMPTY_BYTES, invariant } from "@quorate/base";
import { ELEMENT_BYTES, PAGE_HEADER_BYTES, PageFlag, toDataView, writeUint64LE } from "./page-layout";

/** Receives the pages that a `TreeWriter` produces, and assigns consecutive page ids to them. */
export interface PageSink {
  readonly pageBytes: number;
  /**
   * Appends a page to the file.
   *
   * @param page A page with its overflow pages. The page id in its header is not filled in yet.
   * @returns The id that was assigned to the page.
   */
  append(page: Uint8Array): number;
}

interface PageElement {
  readonly flags: number;
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  /** The id of the child page. Only branch elements use it. */
  readonly child: number;
}

/** One level of the tree, with its unfinished page. Level 0 has the leaves. */
interface TreeLevel {
  elements: PageElement[];
  /** The size of the unfinished page so far, including its header. */
  bytes: number;
  writtenPageCount: number;
}

/**
 * A branch page with fewer elements than this is not split, even if it exceeds the usual page size. bbolt
 * does the same.
 */
const BRANCH_ELEMENTS_MIN = 4;
/**
 * The maximum fraction of a leaf page that may stay unused. A leaf is extended with overflow pages until it
 * wastes no more than this fraction. Otherwise rows that are slightly larger than a page would double the
 * file size.
 */
const UNUSED_FRACTION_MAX = 1 / 12;

/**
 * Writes a bbolt B+tree bottom-up from rows that are sorted by key. Each leaf or branch page is written as
 * soon as it is full. So only one page per level is kept in memory, and no written page is changed later.
 */
export class TreeWriter {
  readonly #levels: TreeLevel[] = [];
  #lastKey: Uint8Array | undefined;

  constructor(private readonly dependencies: { readonly sink: PageSink }) {}

  /**
   * Adds a row. `key` and `value` are not copied, so the caller must not modify them until their page is
   * written.
   */
  put(key: Uint8Array, value: Uint8Array, flags = 0): void {
    invariant(key.length > 0, "a key has at least one byte");
    invariant(
      this.#lastKey === undefined || compareBytes(this.#lastKey, key) < 0,
      "rows come in the order of their keys",
    );
    this.#lastKey = key;
    this.#add(0, { flags, key, value, child: 0 });
  }

  /**
   * Writes the unfinished page of each level.
   *
   * @returns The id of the root page, or `undefined` if the tree has no rows.
   */
  end(): number | undefined {
    for (let height = 0; ; height += 1) {
      const level = this.#levels[height];
      if (level === undefined) return undefined;
      const { child, key } = this.#writePage(height, level.elements);
      if (level.writtenPageCount === 1) return child;
      this.#add(height + 1, { flags: 0, key, value: EMPTY_BYTES, child });
    }
  }

  #add(height: number, element: PageElement): void {
    const level = (this.#levels[height] ??= { elements: [], bytes: PAGE_HEADER_BYTES, writtenPageCount: 0 });
    const elementBytes = elementSize(element);
    const { pageBytes } = this.dependencies.sink;
    const freeBytes = Math.ceil(level.bytes / pageBytes) * pageBytes - level.bytes;
    const isBranch = height > 0;
    const isFull = isBranch
      ? level.bytes + elementBytes > pageBytes
      : elementBytes > freeBytes && freeBytes <= UNUSED_FRACTION_MAX * level.bytes;
    if (level.elements.length > 0 && isFull) this.#writeFullPage(height, level);
    level.elements.push(element);
    level.bytes += elementBytes;
  }

  /**
   * Writes the full page of a level, and adds a reference to that page to the parent level. A branch level
   * keeps its last element for its next page, so that the next page never has only one child.
   */
  #writeFullPage(height: number, level: TreeLevel): void {
    const retainedCount = height > 0 ? 1 : 0;
    if (retainedCount > 0 && level.elements.length < BRANCH_ELEMENTS_MIN) return;
    const elementsToWrite = level.elements.slice(0, level.elements.length - retainedCount);
    level.elements = level.elements.slice(elementsToWrite.length);
    level.bytes = PAGE_HEADER_BYTES + level.elements.reduce((sum, element) => sum + elementSize(element), 0);
    const { child, key } = this.#writePage(height, elementsToWrite);
    this.#add(height + 1, { flags: 0, key, value: EMPTY_BYTES, child });
  }

  #writePage(
    height: number,
    elements: readonly PageElement[],
  ): { readonly child: number; readonly key: Uint8Array } {
    const { sink } = this.dependencies;
    const level = this.#levels[height]!;
    level.writtenPageCount += 1;
    const pageId = sink.append(encodePage(elements, height === 0, sink.pageBytes));
    return { child: pageId, key: copyBytes(elements[0]!.key) };
  }
}

function elementSize({ key, value }: PageElement): number {
  return ELEMENT_BYTES + key.length + value.length;
}

function encodePage(elements: readonly PageElement[], isLeaf: boolean, pageBytes: number): Uint8Array {
  const usedBytes = elements.reduce((sum, element) => sum + elementSize(element), PAGE_HEADER_BYTES);
  const pageCount = Math.ceil(usedBytes / pageBytes);
  const page = new Uint8Array(pageCount * pageBytes);
  const view = toDataView(page);
  view.setUint16(8, isLeaf ? PageFlag.LEAF : PageFlag.BRANCH, true);
  view.setUint16(10, elements.length, true);
  view.setUint32(12, pageCount - 1, true);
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
