/** Decides which writes are shown, and counts what is left out. */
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
  readonly compare: Pick<CompareOptions, "showNoise" | "showSecrets" | "spansWrites">;
  /** Returns the times at which revisions were written, as far as the cluster knows them. */
  readonly timesOf: (revisions: readonly number[]) => Promise<ReadonlyMap<number, RevisionTime> | undefined>;
}

export interface UndoableKey {
  readonly key: Uint8Array;
  /** The revision of the key's first change. */
  readonly revision: number | undefined;
}

/** Up to this many keys each get an undo command of their own. */
export const SINGLE_KEYS_MAX = 5;

/**
 * Filters the writes for `quorate changes`, and counts what is shown and left out. Its memory doesn't grow
 * with the number of writes.
 */
export class ChangeReport {
  readonly counts = { created: 0, modified: 0, deleted: 0 };
  /** How many changes were left out entirely, by kind of noise. */
  readonly noise: Record<Noise, number> = { lease: 0, event: 0, status: 0 };
  /** How many differences were left out of the changes that were shown. */
  noiseFields = 0;
  hasHidden = false;
  gaps = 0;
  /**
   * True if the first change that was shown is a creation. An undo never deletes, so it begins with a later
   * change.
   */
  beginsWithCreation = false;
  /**
   * The first keys that were modified or deleted, in that order: one more than {@link SINGLE_KEYS_MAX} at
   * most.
   */
  readonly undoableKeys = new Map<string, UndoableKey>();

  constructor(private readonly options: ReportOptions) {}

  /** Returns the changes to show. */
  async add(writes: readonly PastWrite[]): Promise<ShownChange[]> {
    const { selection, compare, timesOf } = this.options;
    const candidates = writes.filter((write) => !this.#countIfNoisyKey(write));
    const revisions = [...new Set(candidates.flatMap(({ revision }) => revision ?? []))];
    const times = revisions.length === 0 ? undefined : await timesOf(revisions);
    const shown: ShownChange[] = [];
    for (const write of candidates) {
      const { key, revision } = write;
      const time = morePrecise(write.time, times?.get(revision ?? 0));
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
      this.#count(write, change);
      shown.push({ ...change, key, revision, time });
    }
    return shown;
  }

  /**
   * Counts a write as noise if its key alone shows that. This filters out most writes of a cluster before
   * their values or times are read.
   */
  #countIfNoisyKey({ key }: PastWrite): boolean {
    const { selection, compare } = this.options;
    const parsed = compare.showNoise ? undefined : parseRegistryKey(key, selection.kubernetesPrefix);
    const noise = parsed && noiseOfKey(parsed);
    if (noise !== undefined) this.noise[noise] += 1;
    return noise !== undefined;
  }

  #mayBeInPeriod({ earliest, latest }: RevisionTime): boolean {
    const { since, until } = this.options.period;
    const isBefore = since !== undefined && "time" in since && latest < since.time;
    return !isBefore && !(until !== undefined && "time" in until && earliest > until.time);
  }

  #count({ key, keyBytes, revision }: PastWrite, { action, noiseCount, differences }: Change): void {
    this.counts[action] += 1;
    this.noiseFields += noiseCount;
    this.hasHidden ||= differences.some(({ isHidden }) => isHidden);
    if (action === "created") this.beginsWithCreation ||= this.undoableKeys.size === 0;
    else if (action === "modified" && this.#isSkippedByUndo(key)) return;
    else if (this.undoableKeys.size <= SINGLE_KEYS_MAX && !this.undoableKeys.has(key))
      this.undoableKeys.set(key, { key: copyBytes(keyBytes), revision });
  }

  /**
   * An undo leaves live Jobs, Pods, Leases and Events alone, so no command is offered for their
   * modifications.
   */
  #isSkippedByUndo(key: string): boolean {
    const parsed = parseRegistryKey(key, this.options.selection.kubernetesPrefix);
    return parsed !== undefined && parsed.group === undefined && ALWAYS_MANAGED.includes(parsed.resource);
  }
}

/**
 * Returns the more precise of two times. The backups know times to the second, and the cluster knows old
 * times only roughly. But only the cluster knows the times within a full backup.
 */
function morePrecise(a: RevisionTime | undefined, b: RevisionTime | undefined): RevisionTime | undefined {
  if (a === undefined || b === undefined) return a ?? b;
  return a.latest - a.earliest < b.latest - b.earliest ? a : b;
}
