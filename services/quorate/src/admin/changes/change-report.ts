/** A change that `quorate changes` prints, with its key, revision and time. */
import { copyBytes } from "@quorate/base";
import type { RevisionTime } from "@quorate/inspection";
import {
  ALWAYS_MANAGED,
  describeChange,
  noiseOfKey,
  parseRegistryKey,
  type Change,
  type CompareOptions,
  type Noise,
} from "@quorate/kubernetes";
import type { ChangeSelection } from "./change-selection";
import type { PastWrite } from "./past-item";
import type { Period } from "./past-writes";

export interface ShownChange extends Change, Pick<PastWrite, "key" | "revision" | "time"> {}

export interface ReportOptions {
  readonly selection: ChangeSelection;
  readonly period: Period;
  /** How the old and the new value of a key are compared. */
  readonly compare: Pick<CompareOptions, "showNoise" | "showSecrets" | "spansWrites">;
  /** Returns the times at which revisions were written, as far as the cluster knows them. */
  readonly timesOf: (revisions: readonly number[]) => Promise<ReadonlyMap<number, RevisionTime> | undefined>;
}

/** A changed key for which an undo command can be suggested. */
export interface UndoableKey {
  readonly key: Uint8Array;
  /** The revision of the key's first change. */
  readonly revision: number | undefined;
}

/** If no more than this many keys have changed, a separate undo command is suggested for each key. */
export const SEPARATE_UNDO_KEYS_MAX = 5;

/**
 * Filters the writes for `quorate changes`, and counts the shown and the omitted ones. Memory use doesn't
 * grow with the number of writes.
 */
export class ChangeReport {
  readonly counts = { created: 0, modified: 0, deleted: 0 };
  /** How many routine Kubernetes changes (leases, events, status updates) were omitted, by kind. */
  readonly noise: Record<Noise, number> = { lease: 0, event: 0, status: 0 };
  /** How many changed status or bookkeeping fields were omitted from the changes that were shown. */
  noiseFields = 0;
  /** True if a shown change has Kubernetes Secret data that were hidden. */
  hasHidden = false;
  /** The number of revision ranges whose writes are unknown. */
  gaps = 0;
  /**
   * True if the first shown change creates a key. An undo never deletes keys, so the suggested undo starts at
   * a later change.
   */
  beginsWithCreation = false;
  /**
   * The first keys that were modified or deleted, in the order of their changes. Holds at most
   * {@link SEPARATE_UNDO_KEYS_MAX} + 1 keys, which is enough to tell whether that limit is exceeded.
   */
  readonly undoableKeys = new Map<string, UndoableKey>();

  constructor(private readonly options: ReportOptions) {}

  /** Returns the changes to show. */
  async add(writes: readonly PastWrite[]): Promise<ShownChange[]> {
    const { selection, compare, timesOf } = this.options;
    const writesWithoutNoisyKeys = writes.filter((write) => !this.#countIfNoisyKey(write));
    const revisions = [...new Set(writesWithoutNoisyKeys.flatMap(({ revision }) => revision ?? []))];
    const timesByRevision = revisions.length === 0 ? undefined : await timesOf(revisions);
    const shownChanges: ShownChange[] = [];
    for (const write of writesWithoutNoisyKeys) {
      const { key, revision } = write;
      const time = morePrecise(write.time, timesByRevision?.get(revision ?? 0));
      if (time !== undefined && !this.#mayBeInPeriod(time)) continue;
      const change = describeChange(write, {
        ...compare,
        prefix: selection.kubernetesPrefix,
        earliest: time?.earliest,
      });
      if (selection.hasKind?.(key, change.kind) === false) continue;
      if (change.noise !== undefined) {
        this.noise[change.noise] += 1;
        continue;
      }
      this.#countShownChange(write, change);
      shownChanges.push({ ...change, key, revision, time });
    }
    return shownChanges;
  }

  /**
   * Returns true if the write is to a Kubernetes Lease or Event, and counts it as omitted noise. This check
   * filters out most writes before their values are decoded or their times fetched.
   */
  #countIfNoisyKey({ key }: PastWrite): boolean {
    const { selection, compare } = this.options;
    const registryKey = compare.showNoise ? undefined : parseRegistryKey(key, selection.kubernetesPrefix);
    const noiseKind = registryKey && noiseOfKey(registryKey);
    if (noiseKind !== undefined) this.noise[noiseKind] += 1;
    return noiseKind !== undefined;
  }

  #mayBeInPeriod({ earliest, latest }: RevisionTime): boolean {
    const { since, until } = this.options.period;
    const isBeforePeriod = since !== undefined && "time" in since && latest < since.time;
    return !isBeforePeriod && !(until !== undefined && "time" in until && earliest > until.time);
  }

  #countShownChange(
    { key, keyBytes, revision }: PastWrite,
    { action, noiseCount, differences }: Change,
  ): void {
    this.counts[action] += 1;
    this.noiseFields += noiseCount;
    this.hasHidden ||= differences.some(({ isHidden }) => isHidden);
    if (action === "created") this.beginsWithCreation ||= this.undoableKeys.size === 0;
    else if (action === "modified" && this.#isSkippedByUndo(key)) return;
    else if (this.undoableKeys.size <= SEPARATE_UNDO_KEYS_MAX && !this.undoableKeys.has(key))
      this.undoableKeys.set(key, { key: copyBytes(keyBytes), revision });
  }

  /**
   * Returns true for Kubernetes Jobs, Pods, Leases and Events. An undo doesn't change such objects while they
   * exist, so no undo command is suggested for their modifications.
   */
  #isSkippedByUndo(key: string): boolean {
    const registryKey = parseRegistryKey(key, this.options.selection.kubernetesPrefix);
    return (
      registryKey !== undefined &&
      registryKey.group === undefined &&
      ALWAYS_MANAGED.includes(registryKey.resource)
    );
  }
}

/**
 * Returns the more precise of two estimates of a write's time. Backups record times to the second, whereas
 * the cluster keeps only rough times for old revisions. But only the cluster has times for the revisions
 * inside a full backup.
 */
function morePrecise(a: RevisionTime | undefined, b: RevisionTime | undefined): RevisionTime | undefined {
  if (a === undefined || b === undefined) return a ?? b;
  return a.latest - a.earliest < b.latest - b.earliest ? a : b;
}
