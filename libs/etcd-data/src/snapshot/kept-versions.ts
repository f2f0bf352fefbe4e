import { binaryString, copyOf, EMPTY_BYTES, invariant } from "@quorate/base";
import { storedChange, UnreadValue, type KeyValue, type StoredVersion } from "@quorate/mvcc";
import { revisionKey } from "../rows/revision-key";
import { VersionSorter, type SortedVersion, type VersionSorterOptions } from "./version-sorter";

/**
 * Writes the versions that were readable at the compact revision as etcd stores them: by revision, and numbered by key within each.
 *
 * ```text
 *   add(version) …      addValue(kv) …      end()
 * ```
 *
 * The versions come by key, and are sorted. Their large values come afterwards and by revision, so they need no sorting. Only those of one
 * revision wait in memory.
 */
export class KeptVersions implements AsyncDisposable {
  readonly #sorter: VersionSorter;
  #batches: AsyncIterator<readonly SortedVersion[]> | undefined;
  #batch: readonly SortedVersion[] = [];
  #next = 0;
  /** The large values of the revision `#valuesMain`, as stored changes by key. */
  readonly #values = new Map<string, Uint8Array>();
  #valuesMain = 0;
  #written = { main: 0, sub: 0 };

  constructor(
    options: VersionSorterOptions,
    private readonly output: {
      readonly put: (key: Uint8Array, value: Uint8Array) => void;
      /** Called between rows, so that they don't pile up in memory. */
      readonly relieve: () => Promise<void>;
    },
  ) {
    this.#sorter = new VersionSorter(options);
  }

  /** Call {@link relieve} after some of these calls. */
  add(version: StoredVersion): void {
    const { modRevision: main, key, value } = version;
    // No stored change is empty.
    const change =
      value instanceof UnreadValue ? EMPTY_BYTES : storedChange({ kind: "put", kv: { ...version, value } });
    // Copied, because a view would keep the whole chunk in memory.
    this.#sorter.add({ main, key: copyOf(key), value: change });
  }

  async relieve(): Promise<void> {
    await this.#sorter.relieve();
  }

  /** A value whose version was not added is ignored. */
  async addValue(kv: KeyValue): Promise<void> {
    if (kv.modRevision > this.#valuesMain) await this.#writeBefore(kv.modRevision);
    this.#values.set(binaryString(kv.key), storedChange({ kind: "put", kv }));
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
      const version = this.#batch[this.#next];
      if (version === undefined) {
        await this.output.relieve();
        const batch = await this.#batches.next();
        if (batch.done === true) break;
        this.#batch = batch.value;
        this.#next = 0;
      } else if (version.main < main) {
        this.#write(version);
        this.#next += 1;
      } else break;
    }
    this.#values.clear();
    this.#valuesMain = main;
  }

  #write({ main, key, value }: SortedVersion): void {
    const large = main === this.#valuesMain ? this.#values.get(binaryString(key)) : undefined;
    const change = value.length > 0 ? value : large;
    invariant(change !== undefined, "each large value is in the snapshot", { main });
    this.#written = { main, sub: main === this.#written.main ? this.#written.sub + 1 : 0 };
    this.output.put(revisionKey({ ...this.#written, isTombstone: false }), change);
  }
}
