import { binaryString, copyBytes, EMPTY_BYTES, invariant } from "@quorate/base";
import { encodeEtcdChange, UnreadValue, type KeyValue, type StoredVersion } from "@quorate/mvcc";
import { revisionKey } from "../rows/revision-key";
import { VersionSorter, type SortedVersion, type VersionSorterOptions } from "./version-sorter";

/**
 * Writes the key versions that are still readable at the compact revision. They are written in etcd's order:
 * by main revision, with sub revisions assigned in key order. The methods are called in this sequence:
 *
 * `add(version)` for each version, then `addValue(kv)` for each large value, then `end()`.
 *
 * The versions arrive in key order, so this class must sort them by revision. Large values are stored apart
 * from their versions, and arrive afterwards in revision order. So large values need no sorting, and only
 * those of one revision are buffered.
 */
export class RetainedVersionWriter implements AsyncDisposable {
  readonly #sorter: VersionSorter;
  #sortedBatches: AsyncIterator<readonly SortedVersion[]> | undefined;
  #batch: readonly SortedVersion[] = [];
  #batchIndex = 0;
  /** The large values of the revision `#largeValuesRevision`, as encoded etcd rows by key. */
  readonly #largeValuesByKey = new Map<string, Uint8Array>();
  #largeValuesRevision = 0;
  #lastWrittenRevision = { main: 0, sub: 0 };

  constructor(
    options: VersionSorterOptions,
    private readonly output: {
      readonly put: (key: Uint8Array, value: Uint8Array) => void;
      /**
       * Flushes the output if its buffer is full. Called between rows, so that written rows don't pile up in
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
    const encodedChange =
      value instanceof UnreadValue
        ? EMPTY_BYTES
        : encodeEtcdChange({ kind: "put", kv: { ...version, value } });
    // The key is copied, because a view would keep the whole buffer of received rows in memory.
    this.#sorter.add({ main, key: copyBytes(key), value: encodedChange });
  }

  async spillIfFull(): Promise<void> {
    await this.#sorter.spillIfFull();
  }

  /**
   * Supplies the large value of a version that `add` received without its value. The value is ignored if no
   * such version was added.
   */
  async addValue(kv: KeyValue): Promise<void> {
    if (kv.modRevision > this.#largeValuesRevision) await this.#writeVersionsBefore(kv.modRevision);
    this.#largeValuesByKey.set(binaryString(kv.key), encodeEtcdChange({ kind: "put", kv }));
  }

  end(): Promise<void> {
    return this.#writeVersionsBefore(Infinity);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#sorter[Symbol.asyncDispose]();
  }

  async #writeVersionsBefore(revision: number): Promise<void> {
    this.#sortedBatches ??= this.#sorter.sorted();
    for (;;) {
      const version = this.#batch[this.#batchIndex];
      if (version === undefined) {
        await this.output.flushIfFull();
        const batch = await this.#sortedBatches.next();
        if (batch.done === true) break;
        this.#batch = batch.value;
        this.#batchIndex = 0;
      } else if (version.main < revision) {
        this.#write(version);
        this.#batchIndex += 1;
      } else break;
    }
    this.#largeValuesByKey.clear();
    this.#largeValuesRevision = revision;
  }

  #write({ main, key, value }: SortedVersion): void {
    const largeValueRow =
      main === this.#largeValuesRevision ? this.#largeValuesByKey.get(binaryString(key)) : undefined;
    const encodedChange = value.length > 0 ? value : largeValueRow;
    invariant(encodedChange !== undefined, "each large value is in the snapshot", { main });
    this.#lastWrittenRevision = {
      main,
      sub: main === this.#lastWrittenRevision.main ? this.#lastWrittenRevision.sub + 1 : 0,
    };
    this.output.put(revisionKey({ ...this.#lastWrittenRevision, isTombstone: false }), encodedChange);
  }
}
