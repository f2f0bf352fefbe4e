import { crc32, EMPTY_BYTES } from "@quorate/base";
import type { EtcdChange, EtcdLog } from "@quorate/etcd-data";
import { StateLoader, type AppliedPosition, type RestoringStore } from "@quorate/state-machine";
import { changeOf, type Change, type EtcdDatabase, type EtcdStore } from "./etcd-store";
import { deletedKeys, possiblyDeletedVersions } from "./missed-deletes";

type Revision = AppliedPosition["revision"];

/**
 * How far the copying of etcd's key history has progressed. The progress is stored together with the copied
 * changes.
 */
export interface CopyProgress {
  /**
   * A counter that increases with each update of the progress. If the copy has a lower count than an earlier
   * run has recorded, the copy has lost its last writes.
   */
  readonly step: number;
  /** All changes up to this revision are copied, or etcd had already compacted them. */
  readonly revision: number;
  /** The revision key and checksum of the last row that was copied from etcd's history. */
  readonly last: { readonly main: number; readonly sub: number; readonly checksum: number } | undefined;
  /** The highest consistent index that etcd's database has had during the copying. */
  readonly index: number;
  /** The highest compact revision that etcd's database has had during the copying. */
  readonly compactRevision: number;
  /**
   * The revision up to which etcd had finished deleting compacted history, at the time of the last copy step.
   */
  readonly finishedCompaction: number;
  /**
   * Marks a possible gap in the copy: etcd has compacted changes before they were copied, and these may
   * include deletes. Copied keys whose last change is older than this revision must be checked again. 0 if
   * there is no gap.
   */
  readonly gapBefore: number;
  /**
   * The log index at which the copy was last complete: it has the effects of all entries up to this index.
   * `undefined` if the copy was never complete.
   */
  readonly wholeAt: number | undefined;
  /**
   * Whether the copy has been verified against etcd's database. That is done only once, because it reads the
   * whole database.
   */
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

/**
 * A callback that runs after each step of the copying, with the number of bytes that the step has read. The
 * copying waits for the callback, and stops if the callback throws.
 */
export type AfterStep = (step: {
  readonly phase: CopyPhase;
  readonly bytes: number;
  /** The completed part of the phase, from 0 to 1. 0 if it is unknown. */
  readonly fraction: number;
}) => Promise<void>;
export type CopyPhase = "copying" | "finding deleted keys" | "compacting" | "verifying";

/**
 * Thrown if the data that were converted in advance don't match etcd's data, or can't be trusted. The message
 * says why.
 */
export class UnusableCopyError extends Error {
  override readonly name = "UnusableCopyError";
  readonly code = "unusable-copy";
}

/**
 * How many bytes of etcd's history one step copies, which takes a few milliseconds. A step may exceed this,
 * because a revision is never split.
 */
export const COPY_STEP_BYTES = 512 * 1024;
/** The bytes that are added to each row's size, to account for the fixed cost of handling a row. */
export const ROW_OVERHEAD_BYTES = 128;
const COMPACTION_ROWS_PER_STEP = 2000;
/**
 * A safety margin, in log entries. Some etcd versions store the consistent index of an entry before that
 * entry's effects, so the search for missed deletes starts this many entries earlier.
 */
const CONSISTENT_INDEX_MARGIN = 10;

/**
 * Copies the history of keys from etcd's database into a store, and keeps the copy up to date while etcd
 * runs. The cost of catching up depends on what has changed since the last time, not on the size of the
 * store.
 *
 * etcd only appends to its history, but a compaction may remove changes that aren't copied yet. A missed put
 * does no harm: a compaction removes a put only if the key has a later change, and that change gets copied. A
 * compacted delete leaves no trace, so the copy searches for missed deletes afterwards.
 */
export class HistoryCopy {
  /** Writes the copied changes, and the progress, into Quorate's store. */
  readonly loader: StateLoader<CopyProgress>;
  #progress: CopyProgress;
  /** The view of etcd's database (one bbolt transaction) from which changes were last read. */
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
   * Copies all changes that etcd's database has at the time of the call, and possibly later ones.
   *
   * @param readLog Reads etcd's current log. It is only called if missed deletes must be searched for.
   * @returns The size of the copied changes in bytes.
   * @throws {UnusableCopyError} etcd's history differs from the history that was copied so far.
   */
  async catchUp(readLog: () => Promise<EtcdLog>): Promise<number> {
    const positionToReach = this.database.read(({ revision, consistentIndex }) => ({
      revision,
      consistentIndex,
    }));
    let copiedBytes = 0;
    do {
      const { bytes, share: fraction } = this.#copyStep();
      copiedBytes += bytes;
      await this.afterStep({ phase: "copying", bytes, fraction });
    } while (this.#progress.revision < Math.max(positionToReach.revision, this.#progress.compactRevision));
    if (this.#progress.gapBefore > 0) await this.#applyMissedDeletes(await readLog());
    this.#updateProgress({ gapBefore: 0, wholeAt: positionToReach.consistentIndex });
    return copiedBytes;
  }

  /**
   * Compacts the copy as far as etcd has compacted its own history. Call it only after `catchUp`. A takeover
   * needn't call it, because a running member compacts its store by itself.
   */
  async compact(): Promise<void> {
    const compactUpToRevision = Math.min(this.#progress.compactRevision, this.#progress.revision) as Revision;
    while (this.loader.compactStep(compactUpToRevision, COMPACTION_ROWS_PER_STEP))
      await this.afterStep({
        phase: "compacting",
        bytes: COMPACTION_ROWS_PER_STEP * ROW_OVERHEAD_BYTES,
        fraction: 0,
      });
  }

  /** Makes the copy durable. */
  sync(progressUpdate: Partial<CopyProgress> = {}): void {
    this.#updateProgress(progressUpdate);
    this.loader.sync(this.#progress);
  }

  #copyStep(): { readonly bytes: number; readonly share: number } {
    const changes: Change[] = [];
    let lastCopiedRow: EtcdChange | undefined;
    let bytes = 0;
    const { revision, share: fractionCopied } = this.database.read((store) => {
      const startRevision = lastCopiedRow === undefined ? this.#progress.revision + 1 : lastCopiedRow.main;
      const startSubRevision = lastCopiedRow === undefined ? 0 : lastCopiedRow.sub + 1;
      if (store !== this.#lastReadStore) this.#onNewTransaction(store, startRevision);
      for (const row of store.history.changes(startRevision, startSubRevision)) {
        if (bytes >= COPY_STEP_BYTES && row.main > lastCopiedRow!.main)
          return { revision: lastCopiedRow!.main, share: store.history.fractionBefore(row.main) };
        const change = changeOf(row);
        if (change !== undefined) changes.push(change);
        bytes += row.row.value.length + ROW_OVERHEAD_BYTES;
        lastCopiedRow = row;
      }
      return { revision: store.revision, share: 1 };
    });
    if (lastCopiedRow !== undefined)
      this.#updateProgress({
        last: { main: lastCopiedRow.main, sub: lastCopiedRow.sub, checksum: checksumOf(lastCopiedRow) },
      });
    this.#updateProgress({ revision });
    const { compactRevision, gapBefore } = this.#progress;
    const loadOptions = {
      compactRevision: compactRevision as Revision,
      hasGaps: gapBefore > 0,
      progress: this.#progress,
    };
    this.loader.load(changes, loadOptions);
    return { bytes, share: fractionCopied };
  }

  /**
   * Runs when etcd has committed a new database transaction. Checks that etcd's history still matches the
   * copy, and records how far etcd has compacted.
   *
   * @param nextRevision The revision at which the copying continues.
   */
  #onNewTransaction(store: EtcdStore, nextRevision: number): void {
    const progressSoFar = this.#progress;
    if (compareHistory(progressSoFar, store) === "other") throw new UnusableCopyError(OTHER_HISTORY_REASON);
    const { consistentIndex: index, compactRevision, finishedCompaction } = store;
    const hasMissedCompactedChanges =
      nextRevision > 1 &&
      compactRevision >= nextRevision &&
      compactRevision > progressSoFar.finishedCompaction;
    this.#updateProgress({
      index,
      compactRevision,
      finishedCompaction,
      ...(hasMissedCompactedChanges && { gapBefore: nextRevision + 1 }),
    });
    this.#lastReadStore = store;
  }

  /**
   * Removes keys from the copy whose deletion was missed. A delete is missed if etcd compacts it before it is
   * copied. Only keys that the log entries may have deleted are checked. If the log doesn't reach back far
   * enough, all keys are checked.
   */
  async #applyMissedDeletes(log: EtcdLog): Promise<void> {
    const { wholeAt: lastCompleteIndex, index, gapBefore: gapBeforeRevision } = this.#progress;
    const scanAfterIndex = [CONSISTENT_INDEX_MARGIN, 0]
      .flatMap((margin) => (lastCompleteIndex === undefined ? [] : [Math.max(lastCompleteIndex - margin, 0)]))
      .find((from) => log.covers(from, Math.max(index, from + 1)));
    const versionsToCheck =
      scanAfterIndex === undefined
        ? this.loader.versionsIn(EMPTY_BYTES, undefined)
        : possiblyDeletedVersions(log.changes(log.entriesAfter(scanAfterIndex)), this.loader);
    for (const { keys, bytes, compactRevision } of deletedKeys(
      versionsToCheck,
      gapBeforeRevision,
      this.database,
    )) {
      if (compactRevision > this.#progress.compactRevision) this.sync({ compactRevision });
      this.loader.removeKeys(keys);
      await this.afterStep({ phase: "finding deleted keys", bytes, fraction: 0 });
    }
  }

  #updateProgress(progressUpdate: Partial<CopyProgress>): void {
    this.#progress = { ...this.#progress, ...progressUpdate, step: this.#progress.step + 1 };
  }
}

export const OTHER_HISTORY_REASON =
  "they are of another history: etcd's data were restored or set back since";

/**
 * Checks whether etcd's database still continues the history that was copied.
 *
 * @returns "same" if etcd has the last copied row, and "other" if the histories differ. "possible" if nothing
 *   contradicts the copy, but there is no row to compare, as when etcd has compacted the last copied row.
 */
export function compareHistory(copyProgress: CopyProgress, store: EtcdStore): "same" | "possible" | "other" {
  const { last: lastCopiedRow } = copyProgress;
  if (store.consistentIndex < copyProgress.index || store.compactRevision < copyProgress.compactRevision)
    return "other";
  if (store.revision < copyProgress.revision) return "other";
  if (lastCopiedRow === undefined) return "possible";
  const [row] = store.history.changes(lastCopiedRow.main, lastCopiedRow.sub);
  if (row?.main === lastCopiedRow.main && row.sub === lastCopiedRow.sub)
    return checksumOf(row) === lastCopiedRow.checksum ? "same" : "other";
  return lastCopiedRow.main <= store.compactRevision ? "possible" : "other";
}

function checksumOf({ row }: EtcdChange): number {
  return crc32(row.value, crc32(row.key));
}
