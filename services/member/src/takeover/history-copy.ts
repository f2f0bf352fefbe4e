import { crc32, EMPTY_BYTES } from "@quorate/base";
import type { EtcdChange, EtcdLog } from "@quorate/etcd-data";
import { StateLoader, type AppliedPosition, type RestoringStore } from "@quorate/state-machine";
import { changeOf, type Change, type EtcdDatabase, type EtcdStore } from "./etcd-store";
import { deletedKeys, possiblyDeletedVersions } from "./missed-deletes";

type Revision = AppliedPosition["revision"];

/** How far a copy has come. It is stored with the changes. */
export interface CopyProgress {
  /** Rises with each step. */
  readonly step: number;
  /** All changes up to here are copied, or etcd had compacted them. */
  readonly revision: number;
  /** The last row that was copied. */
  readonly last: { readonly main: number; readonly sub: number; readonly checksum: number } | undefined;
  /** The highest consistent index and compact revision that etcd has had. */
  readonly index: number;
  readonly compactRevision: number;
  /** The revision up to which etcd had finished compacting, when changes were last read. */
  readonly finishedCompaction: number;
  /**
   * Versions before this revision may have ended by deletes that were compacted before they were copied. 0:
   * none.
   */
  readonly gapBefore: number;
  /** The copy has all effects of the entries up to this log index. `undefined` if it was never complete. */
  readonly wholeAt: number | undefined;
  /** The copy is compared with etcd's database only once, because that reads all of it. */
  readonly wasCompared: boolean;
}

const NOTHING_COPIED: CopyProgress = {
  step: 0,
  revision: 0,
  last: undefined,
  index: 0,
  compactRevision: -1,
  finishedCompaction: -1,
  gapBefore: 0,
  wholeAt: undefined,
  wasCompared: false,
};

/** Called after each step with the bytes that it has read. The work waits for it, and ends if it throws. */
export type AfterStep = (step: {
  readonly phase: CopyPhase;
  readonly bytes: number;
  readonly fraction: number;
}) => Promise<void>;
export type CopyPhase = "copying" | "finding deleted keys" | "compacting" | "verifying";

/** A prepared copy doesn't belong to the data of etcd, or can't be trusted. The message says why. */
export class UnusableCopyError extends Error {
  override readonly name = "UnusableCopyError";
  readonly code = "unusable-copy";
}

/** A step takes some milliseconds. A single revision may be larger. */
export const STEP_BYTES = 512 * 1024;
/** What a row costs besides its bytes. */
export const ROW_OVERHEAD_BYTES = 128;
const COMPACTION_BUDGET = 2000;
/** Some versions of etcd store the consistent index an entry before its effects. */
const INDEX_AHEAD_MAX = 10;

/**
 * Copies the history of keys from etcd's database into a store, and keeps the copy up to date while etcd
 * runs. The cost of catching up depends on what has changed since, not on the size of the store.
 *
 * etcd only appends to its history, but a compaction may delete changes that aren't copied yet. That does no
 * harm with puts, because a later change follows. A delete may leave no trace, so missed deletes are searched
 * for afterwards.
 */
export class HistoryCopy {
  readonly loader: StateLoader<CopyProgress>;
  #progress: CopyProgress;
  /** The transaction of etcd from which changes were read last. */
  #lastReadStore: EtcdStore | undefined;

  constructor(
    readonly store: RestoringStore,
    readonly database: EtcdDatabase,
    readonly afterStep: AfterStep,
  ) {
    this.loader = new StateLoader({}, { store });
    this.#progress = this.loader.progress ?? NOTHING_COPIED;
  }

  get progress(): CopyProgress {
    return this.#progress;
  }

  /**
   * Copies at least what etcd has now.
   *
   * @param log Returns etcd's log as it is then.
   * @returns The bytes of the new changes.
   * @throws {UnusableCopyError} etcd has another history than the copy.
   */
  async catchUp(log: () => Promise<EtcdLog>): Promise<number> {
    const goal = this.database.read(({ revision, consistentIndex }) => ({ revision, consistentIndex }));
    let copied = 0;
    do {
      const { bytes, share } = this.#copyStep();
      copied += bytes;
      await this.afterStep({ phase: "copying", bytes, fraction: share });
    } while (this.#progress.revision < Math.max(goal.revision, this.#progress.compactRevision));
    if (this.#progress.gapBefore > 0) await this.#forgetDeleted(await log());
    this.#updateProgress({ gapBefore: 0, wholeAt: goal.consistentIndex });
    return copied;
  }

  /**
   * Deletes the versions that etcd has compacted. Must follow `catchUp`. A member does that by itself while
   * it serves.
   */
  async compact(): Promise<void> {
    const upTo = Math.min(this.#progress.compactRevision, this.#progress.revision) as Revision;
    while (this.loader.compactStep(upTo, COMPACTION_BUDGET))
      await this.afterStep({
        phase: "compacting",
        bytes: COMPACTION_BUDGET * ROW_OVERHEAD_BYTES,
        fraction: 0,
      });
  }

  /** Makes the copy durable. */
  sync(change: Partial<CopyProgress> = {}): void {
    this.#updateProgress(change);
    this.loader.sync(this.#progress);
  }

  #copyStep(): { readonly bytes: number; readonly share: number } {
    const changes: Change[] = [];
    let last: EtcdChange | undefined;
    let bytes = 0;
    const { revision, share } = this.database.read((store) => {
      const main = last === undefined ? this.#progress.revision + 1 : last.main;
      const sub = last === undefined ? 0 : last.sub + 1;
      if (store !== this.#lastReadStore) this.#onNewTransaction(store, main);
      for (const row of store.history.changes(main, sub)) {
        if (bytes >= STEP_BYTES && row.main > last!.main)
          return { revision: last!.main, share: store.history.fractionBefore(row.main) };
        const change = changeOf(row);
        if (change !== undefined) changes.push(change);
        bytes += row.row.value.length + ROW_OVERHEAD_BYTES;
        last = row;
      }
      return { revision: store.revision, share: 1 };
    });
    if (last !== undefined)
      this.#updateProgress({ last: { main: last.main, sub: last.sub, checksum: checksumOf(last) } });
    this.#updateProgress({ revision });
    const { compactRevision, gapBefore } = this.#progress;
    const options = {
      compactRevision: compactRevision as Revision,
      hasGaps: gapBefore > 0,
      progress: this.#progress,
    };
    this.loader.load(changes, options);
    return { bytes, share };
  }

  /**
   * Checks a new transaction of etcd against the copy, and records how far etcd has compacted.
   *
   * @param next The revision at which reading continues.
   */
  #onNewTransaction(store: EtcdStore, next: number): void {
    const before = this.#progress;
    if (compareHistory(before, store) === "other") throw new UnusableCopyError(OTHER_HISTORY_REASON);
    const { consistentIndex: index, compactRevision, finishedCompaction } = store;
    const isNextCompacted =
      next > 1 && compactRevision >= next && compactRevision > before.finishedCompaction;
    this.#updateProgress({
      index,
      compactRevision,
      finishedCompaction,
      ...(isNextCompacted && { gapBefore: next + 1 }),
    });
    this.#lastReadStore = store;
  }

  /**
   * Removes the keys whose deletes were compacted before they were copied. It checks the keys that the log
   * names, or all keys if the log doesn't reach back far enough.
   */
  async #forgetDeleted(log: EtcdLog): Promise<void> {
    const { wholeAt, index, gapBefore } = this.#progress;
    const after = [INDEX_AHEAD_MAX, 0]
      .flatMap((margin) => (wholeAt === undefined ? [] : [Math.max(wholeAt - margin, 0)]))
      .find((from) => log.covers(from, Math.max(index, from + 1)));
    const versions =
      after === undefined
        ? this.loader.versionsIn(EMPTY_BYTES, undefined)
        : possiblyDeletedVersions(log.changes(log.after(after)), this.loader);
    for (const { keys, bytes, compactRevision } of deletedKeys(versions, gapBefore, this.database)) {
      if (compactRevision > this.#progress.compactRevision) this.sync({ compactRevision });
      this.loader.removeKeys(keys);
      await this.afterStep({ phase: "finding deleted keys", bytes, fraction: 0 });
    }
  }

  #updateProgress(change: Partial<CopyProgress>): void {
    this.#progress = { ...this.#progress, ...change, step: this.#progress.step + 1 };
  }
}

export const OTHER_HISTORY_REASON =
  "they are of another history: etcd's data were restored or set back since";

/**
 * Compares etcd's database with a copy.
 *
 * @returns "same" if etcd has the last row of the copy; "possible" if nothing speaks against it, but the row
 *   is compacted.
 */
export function compareHistory(copy: CopyProgress, store: EtcdStore): "same" | "possible" | "other" {
  const { last } = copy;
  if (store.consistentIndex < copy.index || store.compactRevision < copy.compactRevision) return "other";
  if (store.revision < copy.revision) return "other";
  if (last === undefined) return "possible";
  const [row] = store.history.changes(last.main, last.sub);
  if (row?.main === last.main && row.sub === last.sub)
    return checksumOf(row) === last.checksum ? "same" : "other";
  return last.main <= store.compactRevision ? "possible" : "other";
}

function checksumOf({ row }: EtcdChange): number {
  return crc32(row.value, crc32(row.key));
}
