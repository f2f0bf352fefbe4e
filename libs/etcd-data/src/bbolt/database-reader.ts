import { compareBytes, equalBytes } from "@quorate/base";
import { CorruptDatabaseError } from "../file/errors";
import { readMeta, type Meta } from "./meta-page";
import { Page } from "./page";
import { BUCKET_FLAG, BUCKET_HEADER_BYTES, PAGE_HEADER_BYTES, readUint64LE, toDataView } from "./page-layout";
import type { ReadAt } from "../file/read-at";

export interface DatabaseReaderOptions {
  /**
   * The maximum size of a page, including its overflow pages. A larger page is not read into memory, and
   * counts as corruption.
   */
  readonly largestPageBytes: number;
}

export interface Row {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
}

/**
 * The maximum depth of a bucket's B+tree. This is enough for 2^48 pages, even if each branch has only two
 * children.
 */
const DEPTH_MAX = 48;
/**
 * The default limit for the size of a page. By default etcd accepts requests of up to 1.5 MiB, and a row
 * isn't much larger than its request.
 */
const DEFAULT_LARGEST_PAGE_BYTES = 256 * 1024 * 1024;

/** How many branch pages are cached, so that looking up a key reads only its leaf. */
const CACHED_BRANCHES_MAX = 8192;

/**
 * Reads a bbolt database. Keeps only some branch pages and one leaf in memory, whatever the size of the file.
 * Any corruption ends in a {@link CorruptDatabaseError}, never in an endless loop.
 */
export class DatabaseReader {
  readonly meta: Meta;
  readonly #rootBucket: BucketReader;

  /** @throws {CorruptDatabaseError} There is no valid meta page. */
  constructor(
    dependencies: { readonly readAt: ReadAt },
    options: DatabaseReaderOptions = { largestPageBytes: DEFAULT_LARGEST_PAGE_BYTES },
  ) {
    const { readAt } = dependencies;
    this.meta = readMeta(readAt);
    const pages = new PageReader(options, { readAt, meta: this.meta });
    this.#rootBucket = new BucketReader({ pages, root: this.meta.root });
  }

  /** The names of all buckets, in order. */
  bucketNames(): Generator<Uint8Array> {
    return this.#rootBucket.bucketNames();
  }

  /** Returns the bucket with this name, or `undefined` if there is none. */
  bucket(name: Uint8Array): BucketReader | undefined {
    return this.#rootBucket.bucket(name);
  }

  /** Reads all rows of a small bucket. Returns an empty array if the bucket doesn't exist. */
  readAllRows(name: Uint8Array): Row[] {
    return [...(this.bucket(name)?.rows() ?? [])];
  }
}

/** The root of a bucket's tree: a page of the file, or a page inside the bucket's value. */
type BucketRoot =
  | { readonly pages: PageReader; readonly root: number }
  | { readonly pages: PageReader; readonly inline: Page };

/** Reads a bbolt bucket, which is a sorted map of keys to values. Buckets may contain other buckets. */
export class BucketReader {
  constructor(private readonly treeRoot: BucketRoot) {}

  /**
   * Yields the rows in key order, starting at the key `from`. Keys and values are not copied: they are views
   * into the page buffers.
   *
   * @throws {CorruptDatabaseError}
   */
  *rows(from?: Uint8Array): Generator<Row> {
    for (const { key, value, flags } of this.#elements(from))
      if ((flags & BUCKET_FLAG) === 0) yield { key, value };
  }

  /** Returns the highest key, or `undefined` if the bucket is empty. */
  lastKey(): Uint8Array | undefined {
    const { page } = this.#pathTo(({ count }) => count - 1).at(-1)!;
    return page.count === 0 ? undefined : page.leafElement(page.count - 1).key;
  }

  /** Estimates the fraction of the bucket's pages that come before `key`, from 0 to 1. */
  fractionBefore(key: Uint8Array): number {
    const pagesToLeaf = this.#pathTo((page) => findChildIndex(page, key));
    const { page: leaf } = pagesToLeaf.pop()!;
    const leafFraction = leaf.count === 0 ? 1 : countKeysBelow(leaf, key) / leaf.count;
    return pagesToLeaf.reduceRight(
      (fraction, { page, next: nextChildIndex }) => (nextChildIndex - 1 + fraction) / page.count,
      leafFraction,
    );
  }

  *bucketNames(): Generator<Uint8Array> {
    for (const { key, flags } of this.#elements()) if ((flags & BUCKET_FLAG) !== 0) yield key;
  }

  bucket(name: Uint8Array): BucketReader | undefined {
    for (const { key, value, flags } of this.#elements()) {
      if ((flags & BUCKET_FLAG) === 0 || !equalBytes(key, name)) continue;
      return openBucket(this.treeRoot.pages, value);
    }
    return undefined;
  }

  *#elements(from?: Uint8Array): Generator<Row & { readonly flags: number }> {
    let previousKey: Uint8Array | undefined;
    for (const leaf of this.#leaves(from)) {
      const firstIndex = from === undefined || previousKey !== undefined ? 0 : countKeysBelow(leaf, from);
      for (let index = firstIndex; index < leaf.count; index += 1) {
        const element = leaf.leafElement(index);
        if (previousKey !== undefined && compareBytes(previousKey, element.key) >= 0)
          throw new CorruptDatabaseError("a bucket", "its keys are not in order");
        previousKey = element.key;
        yield element;
      }
    }
  }

  *#leaves(from: Uint8Array | undefined): Generator<Page> {
    const { pages } = this.treeRoot;
    // Detects cycles in a corrupt tree: visiting more pages than the file has means that some pages are
    // visited twice.
    let pagesLeft = pages.count;
    const pageStack = this.#pathTo((page) => (from === undefined ? 0 : findChildIndex(page, from)));
    for (let node = pageStack.at(-1); node !== undefined; node = pageStack.at(-1)) {
      if (node.page.kind === "leaf") yield node.page;
      if (node.page.kind === "leaf" || node.next === node.page.count) {
        pageStack.pop();
        continue;
      }
      const { child } = node.page.branchElement(node.next);
      node.next += 1;
      pagesLeft -= 1;
      if (pagesLeft < 0 || pageStack.length === DEPTH_MAX) throw notATreeError();
      pageStack.push({ page: pages.read(child), next: 0 });
    }
  }

  /**
   * Returns the pages from the root to a leaf. `next` is the index of the next child to visit in each page.
   */
  #pathTo(chooseChild: (branch: Page) => number): { readonly page: Page; next: number }[] {
    if ("inline" in this.treeRoot) {
      if (this.treeRoot.inline.kind !== "leaf")
        throw new CorruptDatabaseError("an inline bucket", "it is not a leaf page");
      return [{ page: this.treeRoot.inline, next: 0 }];
    }
    const { pages, root } = this.treeRoot;
    const pagesToLeaf = [{ page: pages.read(root), next: 0 }];
    for (let node = pagesToLeaf[0]!; node.page.kind === "branch"; node = pagesToLeaf.at(-1)!) {
      if (node.page.count === 0 || pagesToLeaf.length === DEPTH_MAX) throw notATreeError();
      node.next = chooseChild(node.page) + 1;
      pagesToLeaf.push({ page: pages.read(node.page.branchElement(node.next - 1).child), next: 0 });
    }
    return pagesToLeaf;
  }
}

function notATreeError(): CorruptDatabaseError {
  return new CorruptDatabaseError("a bucket", "its pages don't form a tree");
}

/** The number of the page's keys that are less than `key`. */
function countKeysBelow(page: Page, key: Uint8Array): number {
  let low = 0;
  let high = page.count;
  while (low < high) {
    const middle = (low + high) >>> 1;
    const element = page.kind === "leaf" ? page.leafElement(middle) : page.branchElement(middle);
    if (compareBytes(element.key, key) < 0) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** Returns the index of the last child that begins at or before `key`, or 0 if there is none. */
function findChildIndex(branch: Page, key: Uint8Array): number {
  const keysBelow = countKeysBelow(branch, key);
  const isFirstKeyOfChild = keysBelow < branch.count && equalBytes(branch.branchElement(keysBelow).key, key);
  return isFirstKeyOfChild ? keysBelow : Math.max(keysBelow - 1, 0);
}

function openBucket(pages: PageReader, value: Uint8Array): BucketReader {
  const rootPageId = value.length < BUCKET_HEADER_BYTES ? undefined : readUint64LE(toDataView(value), 0);
  if (rootPageId === undefined) throw new CorruptDatabaseError("a bucket", "its root page number is invalid");
  if (rootPageId !== 0) return new BucketReader({ pages, root: rootPageId });
  return new BucketReader({
    pages,
    inline: new Page(value.subarray(BUCKET_HEADER_BYTES), "an inline bucket"),
  });
}

/** Reads pages by their ids. */
class PageReader {
  readonly #cachedBranchPages = new Map<number, Page>();

  constructor(
    private readonly options: DatabaseReaderOptions,
    private readonly dependencies: { readonly readAt: ReadAt; readonly meta: Meta },
  ) {}

  /** The number of pages that the file uses. */
  get count(): number {
    return this.dependencies.meta.highWater;
  }

  /** Reads a page together with its overflow pages. */
  read(id: number): Page {
    const page = this.#cachedBranchPages.get(id) ?? this.#readFromFile(id);
    if (page.kind === "branch" && this.#cachedBranchPages.size < CACHED_BRANCHES_MAX)
      this.#cachedBranchPages.set(id, page);
    return page;
  }

  #readFromFile(id: number): Page {
    const { readAt, meta } = this.dependencies;
    const location = `page ${id}`;
    if (id < 2 || id >= meta.highWater) throw new CorruptDatabaseError(location, "there is no such page");
    const offset = id * meta.pageBytes;
    const firstPage = readAt(offset, meta.pageBytes);
    if (firstPage.length < PAGE_HEADER_BYTES)
      throw new CorruptDatabaseError(location, "the file ends before it");
    const header = toDataView(firstPage);
    if (readUint64LE(header, 0) !== id)
      throw new CorruptDatabaseError(location, "it contains the number of another page");
    const totalBytes = (1 + header.getUint32(12, true)) * meta.pageBytes;
    if (totalBytes > this.options.largestPageBytes || offset + totalBytes > meta.highWater * meta.pageBytes)
      throw new CorruptDatabaseError(location, `its size of ${totalBytes} bytes is impossible`);
    const pageWithOverflow = totalBytes === meta.pageBytes ? firstPage : readAt(offset, totalBytes);
    if (pageWithOverflow.length < totalBytes) throw new CorruptDatabaseError(location, "the file ends in it");
    return new Page(pageWithOverflow, location);
  }
}
