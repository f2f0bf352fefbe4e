import { binaryString, copyBytes, EMPTY_BYTES, invariant } from "@quorate/base";
import { encodeEtcdChange, UnreadValue, type KeyValue, type StoredVersion } from "@quorate/mvcc";
import { revisionKey } from "../rows/revision-key";
import { VersionSorter, type SortedVersion, type VersionSorterOptions } from "./version-sorter";

/**
 * Writes the versions that compaction retains (those readable at the compact revision) as etcd stores them:
 * by revision, and numbered by key within each revision.
 *
 * ```text
 *   add(version) …      addValue(kv) …      end()
 * ```
 *
 * The versions arrive in key order, so they are sorted. Their large values arrive afterwards in revision
 * order, so they need no sorting, and only the values of one revision are buffered.
 */
export class RetainedVersionWriter implements AsyncDisposable {
  readonly #sorter: VersionSorter;
  #batches: AsyncIterator<readonly SortedVersion[]> | undefined;
  #batch: readonly SortedVersion[] = [];
  #batchIndex = 0;
  /** The large values of the revision `#valuesRevision`, as encoded etcd rows by key. */
  readonly #values = new Map<string, Uint8Array>();
  #valuesRevision = 0;
  #lastWritten = { main: 0, sub: 0 };

  constructor(
    options: VersionSorterOptions,
    private readonly output: {
      readonly put: (key: Uint8Array, value: Uint8Array) => void;
      /**
       * Flushes the output if much is buffered. It is called between rows, so that they don't pile up in
       * memory.
       */
      readonly flushIfFull: () => Promise<void>;
    },
  ) {
    this.#sorter = new VersionSorter(options);
  }

  /** Adds a version. Call {@link spillIfFull} regularly, to bound the memory. */
  add(version: StoredVersion): void {
    const { modRevision: main, key, value } = version;
    // Empty bytes stand for a large value that arrives later. This is unambiguous, because no encoded change
    // is empty.
    const change =
      value instanceof UnreadValue
        ? EMPTY_BYTES
        : encodeEtcdChange({ kind: "put", kv: { ...version, value } });
    // Copied, because a view would keep the whole chunk in memory.
    this.#sorter.add({ main, key: copyBytes(key), value: change });
  }

  async spillIfFull(): Promise<void> {
    await this.#sorter.spillIfFull();
  }

  /** Adds the large value of a version. A value whose version was not added is ignored. */
  async addValue(kv: KeyValue): Promise<void> {
    if (kv.modRevision > this.#valuesRevision) await this.#writeBefore(kv.modRevision);
    this.#values.set(binaryString(kv.key), encodeEtcdChange({ kind: "put", kv }));
  }

  end(): Promise<void> {
    return this.#writeBefore(Infinity);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#sorter[Symbol.asyncDispose]();
  }

  async #writeBefore(main: number): Promise<void> {
    this.#batches ??= this.#sorter.sorted();
    for (;;) {
      const version = this.#batch[this.#batchIndex];
      if (version === undefined) {
        await this.output.flushIfFull();
        const batch = await this.#batches.next();
        if (batch.done === true) break;
        this.#batch = batch.value;
        this.#batchIndex = 0;
      } else if (version.main < main) {
        this.#write(version);
        this.#batchIndex += 1;
      } else break;
    }
    this.#values.clear();
    this.#valuesRevision = main;
  }

  #write({ main, key, value }: SortedVersion): void {
    const large = main === this.#valuesRevision ? this.#values.get(binaryString(key)) : undefined;
    const change = value.length > 0 ? value : large;
    invariant(change !== undefined, "each large value is in the snapshot", { main });
    this.#lastWritten = { main, sub: main === this.#lastWritten.main ? this.#lastWritten.sub + 1 : 0 };
    this.output.put(revisionKey({ ...this.#lastWritten, isTombstone: false }), change);
  }
}
