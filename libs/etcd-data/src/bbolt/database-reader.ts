import { compareBytes, equalBytes } from "@quorate/base";
import { DamagedDatabaseError } from "../file/errors";
import { readMeta, type Meta } from "./meta-page";
import { Page } from "./page";
import { BUCKET_FLAG, BUCKET_HEADER_BYTES, PAGE_HEADER_BYTES, readWord, viewOf } from "./page-layout";
import type { ReadAt } from "../file/read-at";

export interface DatabaseReaderOptions {
  /** The largest page that is read into memory, including its overflow pages. A larger one counts as corruption. */
  readonly largestPageBytes: number;
}

export interface Row {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
}

/** No tree of 2^48 pages with two children each is deeper. */
const DEPTH_MAX = 48;
/** By default etcd accepts requests of up to 1.5 MiB, and a row isn't much larger than its request. */
const LARGEST_PAGE_BYTES = 256 * 1024 * 1024;

/** Branch pages that stay in memory, so that looking up a key reads only its leaf. */
const BRANCHES_KEPT = 8192;

/**
 * Reads a bbolt database. Keeps only some branch pages and one leaf in memory, whatever the size of the file. Any
 * corruption ends in a {@link DamagedDatabaseError}, never in an endless loop.
 */
export class DatabaseReader {
  readonly meta: Meta;
  readonly #root: BucketReader;

  /** @throws {DamagedDatabaseError} There is no valid meta page. */
  constructor(
    dependencies: { readonly readAt: ReadAt },
    options: DatabaseReaderOptions = { largestPageBytes: LARGEST_PAGE_BYTES },
  ) {
    const { readAt } = dependencies;
    this.meta = readMeta(readAt);
    const pages = new Pages(options, { readAt, meta: this.meta });
    this.#root = new BucketReader({ pages, root: this.meta.root });
  }

  /** The names of all buckets, in order. */
  bucketNames(): Generator<Uint8Array> {
    return this.#root.bucketNames();
  }

  /** `undefined` if there is no such bucket. */
  bucket(name: Uint8Array): BucketReader | undefined {
    return this.#root.bucket(name);
  }

  /** Reads all rows of a small bucket; none if there is no such bucket. */
  rowsOf(name: Uint8Array): Row[] {
    return [...(this.bucket(name)?.rows() ?? [])];
  }
}

/** The root of a bucket's tree: a page of the file, or a page inside the bucket's value. */
type Root =
  { readonly pages: Pages; readonly root: number } | { readonly pages: Pages; readonly inline: Page };

/** A map of keys to values. Buckets may contain other buckets. */
export class BucketReader {
  constructor(private readonly place: Root) {}

  /**
   * The rows from the key `from` on, ordered by key. Their bytes are views into a page that was read for them.
   *
   * @throws {DamagedDatabaseError}
   */
  *rows(from?: Uint8Array): Generator<Row> {
    for (const { key, value, flags } of this.#elements(from))
      if ((flags & BUCKET_FLAG) === 0) yield { key, value };
  }

  /** `undefined` if the bucket is empty. */
  lastKey(): Uint8Array | undefined {
    const { page } = this.#pathTo(({ count }) => count - 1).at(-1)!;
    return page.count === 0 ? undefined : page.leafElement(page.count - 1).key;
  }

  /** Estimates which share of the bucket's pages comes before `key`, from 0 to 1. */
  shareBefore(key: Uint8Array): number {
    const path = this.#pathTo((page) => childWith(page, key));
    const { page: leaf } = path.pop()!;
    const inLeaf = leaf.count === 0 ? 1 : countBelow(leaf, key) / leaf.count;
    return path.reduceRight((share, { page, next }) => (next - 1 + share) / page.count, inLeaf);
  }

  *bucketNames(): Generator<Uint8Array> {
    for (const { key, flags } of this.#elements()) if ((flags & BUCKET_FLAG) !== 0) yield key;
  }

  bucket(name: Uint8Array): BucketReader | undefined {
    for (const { key, value, flags } of this.#elements()) {
      if ((flags & BUCKET_FLAG) === 0 || !equalBytes(key, name)) continue;
      return bucketIn(this.place.pages, value);
    }
    return undefined;
  }

  *#elements(from?: Uint8Array): Generator<Row & { readonly flags: number }> {
    let last: Uint8Array | undefined;
    for (const leaf of this.#leaves(from)) {
      const first = from === undefined || last !== undefined ? 0 : countBelow(leaf, from);
      for (let index = first; index < leaf.count; index += 1) {
        const element = leaf.leafElement(index);
        if (last !== undefined && compareBytes(last, element.key) >= 0)
          throw new DamagedDatabaseError("a bucket", "its keys are not in order");
        last = element.key;
        yield element;
      }
    }
  }

  *#leaves(from: Uint8Array | undefined): Generator<Page> {
    const { pages } = this.place;
    // Visiting more pages than the file has means that some are visited twice.
    let left = pages.count;
    const path = this.#pathTo((page) => (from === undefined ? 0 : childWith(page, from)));
    for (let at = path.at(-1); at !== undefined; at = path.at(-1)) {
      if (at.page.kind === "leaf") yield at.page;
      if (at.page.kind === "leaf" || at.next === at.page.count) {
        path.pop();
        continue;
      }
      const { child } = at.page.branchElement(at.next);
      at.next += 1;
      left -= 1;
      if (left < 0 || path.length === DEPTH_MAX) throw noTree();
      path.push({ page: pages.read(child), next: 0 });
    }
  }

  /** Returns the pages from the root to a leaf, each with the number of its next child. */
  #pathTo(childOf: (branch: Page) => number): { readonly page: Page; next: number }[] {
    if ("inline" in this.place) {
      if (this.place.inline.kind !== "leaf")
        throw new DamagedDatabaseError("an inline bucket", "it is not a leaf page");
      return [{ page: this.place.inline, next: 0 }];
    }
    const { pages, root } = this.place;
    const path = [{ page: pages.read(root), next: 0 }];
    for (let at = path[0]!; at.page.kind === "branch"; at = path.at(-1)!) {
      if (at.page.count === 0 || path.length === DEPTH_MAX) throw noTree();
      at.next = childOf(at.page) + 1;
      path.push({ page: pages.read(at.page.branchElement(at.next - 1).child), next: 0 });
    }
    return path;
  }
}

function noTree(): DamagedDatabaseError {
  return new DamagedDatabaseError("a bucket", "its pages don't form a tree");
}

/** The number of the page's keys that are less than `key`. */
function countBelow(page: Page, key: Uint8Array): number {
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

/** The last child that begins at or before `key`, or else the first one. */
function childWith(branch: Page, key: Uint8Array): number {
  const below = countBelow(branch, key);
  const isFirstKey = below < branch.count && equalBytes(branch.branchElement(below).key, key);
  return isFirstKey ? below : Math.max(below - 1, 0);
}

function bucketIn(pages: Pages, value: Uint8Array): BucketReader {
  const root = value.length < BUCKET_HEADER_BYTES ? undefined : readWord(viewOf(value), 0);
  if (root === undefined) throw new DamagedDatabaseError("a bucket", "its root page number is invalid");
  if (root !== 0) return new BucketReader({ pages, root });
  return new BucketReader({
    pages,
    inline: new Page(value.subarray(BUCKET_HEADER_BYTES), "an inline bucket"),
  });
}

/** Reads pages by their ids. */
class Pages {
  readonly #branches = new Map<number, Page>();

  constructor(
    private readonly options: DatabaseReaderOptions,
    private readonly dependencies: { readonly readAt: ReadAt; readonly meta: Meta },
  ) {}

  get count(): number {
    return this.dependencies.meta.highWater;
  }

  /** Reads a page together with its overflow pages. */
  read(id: number): Page {
    const page = this.#branches.get(id) ?? this.#read(id);
    if (page.kind === "branch" && this.#branches.size < BRANCHES_KEPT) this.#branches.set(id, page);
    return page;
  }

  #read(id: number): Page {
    const { readAt, meta } = this.dependencies;
    const where = `page ${id}`;
    if (id < 2 || id >= meta.highWater) throw new DamagedDatabaseError(where, "there is no such page");
    const offset = id * meta.pageBytes;
    const first = readAt(offset, meta.pageBytes);
    if (first.length < PAGE_HEADER_BYTES) throw new DamagedDatabaseError(where, "the file ends before it");
    const header = viewOf(first);
    if (readWord(header, 0) !== id)
      throw new DamagedDatabaseError(where, "it contains the number of another page");
    const bytes = (1 + header.getUint32(12, true)) * meta.pageBytes;
    if (bytes > this.options.largestPageBytes || offset + bytes > meta.highWater * meta.pageBytes)
      throw new DamagedDatabaseError(where, `its size of ${bytes} bytes is impossible`);
    const whole = bytes === meta.pageBytes ? first : readAt(offset, bytes);
    if (whole.length < bytes) throw new DamagedDatabaseError(where, "the file ends in it");
    return new Page(whole, where);
  }
}
