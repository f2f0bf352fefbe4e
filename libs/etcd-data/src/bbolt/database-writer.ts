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
   * Called with the pages in order, except the first two, which come last. The receiver may keep the bytes.
   */
  readonly write: (offset: number, bytes: Uint8Array) => void;
}

/** The usual page size on the systems that etcd supports. */
const PAGE_BYTES = 4096;
/** Pages 0 and 1 are the meta pages. */
const FIRST_PAGE = 2;

/**
 * Writes a bbolt database in one pass, with only a few pages in memory: one bucket after another, the rows of
 * each ordered by key. The file has no free pages. It becomes a valid database only when {@link end} has
 * written the first two pages.
 */
export class DatabaseWriter {
  readonly #pageBytes: number;
  /** The root page of each bucket; `undefined` for an empty one. */
  readonly #roots = new Map<string, number | undefined>();
  #nextPage = FIRST_PAGE;
  #currentBucket: { readonly name: string; readonly tree: TreeWriter } | undefined;

  constructor(
    private readonly dependencies: DatabaseWriterDependencies,
    options: DatabaseWriterOptions = { pageBytes: PAGE_BYTES },
  ) {
    this.#pageBytes = options.pageBytes;
  }

  /** Starts a bucket, and ends the one before. */
  beginBucket(name: Uint8Array): void {
    this.#endBucket();
    const text = binaryString(name);
    invariant(!this.#roots.has(text), "each bucket is written once", { name: text });
    this.#currentBucket = { name: text, tree: this.#createTreeWriter() };
  }

  /**
   * Adds a row to the current bucket. Keys must ascend. The bytes must not change until their page is
   * written.
   */
  put(key: Uint8Array, value: Uint8Array): void {
    invariant(this.#currentBucket !== undefined, "rows are in a bucket");
    this.#currentBucket.tree.put(key, value);
  }

  /** @returns The size of the file in bytes. */
  end(): number {
    this.#endBucket();
    const root = this.#writeRoot();
    const freelist = this.#append(emptyPage(PageFlag.FREELIST, this.#pageBytes));
    const meta = { pageBytes: this.#pageBytes, root, freelist, highWater: this.#nextPage };
    for (const page of [0, 1])
      this.dependencies.write(page * this.#pageBytes, encodeMetaPage(page, { ...meta, transaction: page }));
    return this.#nextPage * this.#pageBytes;
  }

  #endBucket(): void {
    if (this.#currentBucket === undefined) return;
    this.#roots.set(this.#currentBucket.name, this.#currentBucket.tree.end());
    this.#currentBucket = undefined;
  }

  #writeRoot(): number {
    const tree = this.#createTreeWriter();
    const names = [...this.#roots.keys()].sort((a, b) => (a < b ? -1 : 1));
    for (const name of names)
      tree.put(binaryStringToBytes(name), bucketValue(this.#roots.get(name)), BUCKET_FLAG);
    return tree.end() ?? this.#append(emptyPage(PageFlag.LEAF, this.#pageBytes));
  }

  #createTreeWriter(): TreeWriter {
    return new TreeWriter({ sink: { pageBytes: this.#pageBytes, append: (page) => this.#append(page) } });
  }

  #append(page: Uint8Array): number {
    const id = this.#nextPage;
    writeUint64LE(toDataView(page), 0, id);
    this.#nextPage += page.length / this.#pageBytes;
    this.dependencies.write(id * this.#pageBytes, page);
    return id;
  }
}

function emptyPage(flags: number, bytes: number): Uint8Array {
  const page = new Uint8Array(bytes);
  toDataView(page).setUint16(8, flags, true);
  return page;
}

/** Encodes the value that points to a bucket's root page. An empty bucket is stored inline, as in bbolt. */
function bucketValue(root: number | undefined): Uint8Array {
  const value = new Uint8Array(BUCKET_HEADER_BYTES + (root === undefined ? PAGE_HEADER_BYTES : 0));
  const view = toDataView(value);
  if (root === undefined) view.setUint16(BUCKET_HEADER_BYTES + 8, PageFlag.LEAF, true);
  else writeUint64LE(view, 0, root);
  return value;
}
