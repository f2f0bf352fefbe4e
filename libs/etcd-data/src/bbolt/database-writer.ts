import { binaryString, binaryStringToBytes, invariant } from "@quorate/base";
import { encodeMetaPage } from "./meta-page";
import {
  BUCKET_FLAG,
  BUCKET_HEADER_BYTES,
  PAGE_HEADER_BYTES,
  PageFlag,
  toDataView,
  writeUint64LE,
} from "./page-layout";
import { TreeWriter } from "./tree-writer";

export interface DatabaseWriterOptions {
  /** The page size: a power of two from 1024 to 65,536. It is stored in the file. */
  readonly pageBytes: number;
}

export interface DatabaseWriterDependencies {
  /**
   * Writes a page to the file. Pages come in ascending order, except that the two meta pages (0 and 1) come
   * last. The callee may keep the bytes.
   */
  readonly write: (offset: number, bytes: Uint8Array) => void;
}

/** The usual page size on the systems that etcd supports. */
const DEFAULT_PAGE_BYTES = 4096;
/** Pages 0 and 1 are the meta pages. */
const FIRST_DATA_PAGE_ID = 2;

/**
 * Writes a bbolt database in one pass, with only a few pages in memory. Buckets are written one after
 * another, and the rows of a bucket in key order. The file has no free pages, and becomes a valid database
 * only when {@link end} has written the two meta pages.
 */
export class DatabaseWriter {
  readonly #pageBytes: number;
  /** The root page id of each finished bucket, by bucket name. The id is `undefined` for an empty bucket. */
  readonly #rootPageByBucket = new Map<string, number | undefined>();
  #nextPageId = FIRST_DATA_PAGE_ID;
  #currentBucket: { readonly name: string; readonly tree: TreeWriter } | undefined;

  constructor(
    private readonly dependencies: DatabaseWriterDependencies,
    options: DatabaseWriterOptions = { pageBytes: DEFAULT_PAGE_BYTES },
  ) {
    this.#pageBytes = options.pageBytes;
  }

  /** Ends the current bucket, if any, and starts a new bucket. */
  beginBucket(name: Uint8Array): void {
    this.#endBucket();
    const bucketName = binaryString(name);
    invariant(!this.#rootPageByBucket.has(bucketName), "each bucket is written once", { name: bucketName });
    this.#currentBucket = { name: bucketName, tree: this.#createTreeWriter() };
  }

  /**
   * Adds a row to the current bucket. Keys must be added in ascending order. `key` and `value` are not
   * copied, so the caller must not modify them until their page is written.
   */
  put(key: Uint8Array, value: Uint8Array): void {
    invariant(this.#currentBucket !== undefined, "rows are in a bucket");
    this.#currentBucket.tree.put(key, value);
  }

  /**
   * Finishes the database by writing the root bucket, the freelist and the meta pages.
   *
   * @returns The size of the file in bytes.
   */
  end(): number {
    this.#endBucket();
    const rootPageId = this.#writeRootBucket();
    const freelistPageId = this.#appendPage(emptyPage(PageFlag.FREELIST, this.#pageBytes));
    const meta = {
      pageBytes: this.#pageBytes,
      root: rootPageId,
      freelist: freelistPageId,
      highWater: this.#nextPageId,
    };
    for (const pageId of [0, 1])
      this.dependencies.write(
        pageId * this.#pageBytes,
        encodeMetaPage(pageId, { ...meta, transaction: pageId }),
      );
    return this.#nextPageId * this.#pageBytes;
  }

  #endBucket(): void {
    if (this.#currentBucket === undefined) return;
    this.#rootPageByBucket.set(this.#currentBucket.name, this.#currentBucket.tree.end());
    this.#currentBucket = undefined;
  }

  #writeRootBucket(): number {
    const tree = this.#createTreeWriter();
    const names = [...this.#rootPageByBucket.keys()].sort((a, b) => (a < b ? -1 : 1));
    for (const name of names)
      tree.put(binaryStringToBytes(name), encodeBucketValue(this.#rootPageByBucket.get(name)), BUCKET_FLAG);
    return tree.end() ?? this.#appendPage(emptyPage(PageFlag.LEAF, this.#pageBytes));
  }

  #createTreeWriter(): TreeWriter {
    return new TreeWriter({ sink: { pageBytes: this.#pageBytes, append: (page) => this.#appendPage(page) } });
  }

  #appendPage(page: Uint8Array): number {
    const id = this.#nextPageId;
    writeUint64LE(toDataView(page), 0, id);
    this.#nextPageId += page.length / this.#pageBytes;
    this.dependencies.write(id * this.#pageBytes, page);
    return id;
  }
}

function emptyPage(flags: number, pageBytes: number): Uint8Array {
  const page = new Uint8Array(pageBytes);
  toDataView(page).setUint16(8, flags, true);
  return page;
}

/** Encodes the value that points to a bucket's root page. An empty bucket is stored inline, as in bbolt. */
function encodeBucketValue(rootPageId: number | undefined): Uint8Array {
  const value = new Uint8Array(BUCKET_HEADER_BYTES + (rootPageId === undefined ? PAGE_HEADER_BYTES : 0));
  const view = toDataView(value);
  if (rootPageId === undefined) view.setUint16(BUCKET_HEADER_BYTES + 8, PageFlag.LEAF, true);
  else writeUint64LE(view, 0, rootPageId);
  return value;
}
