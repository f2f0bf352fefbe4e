/**
 * Decides whether the cluster counts as backed up, and tells the age of the oldest write that no restorable backup has.
 *
 * To have seen nothing wrong is not enough. It takes a recent view with a leader and all acknowledged writes, and a recent listing that shows a complete chain
 * of this cluster's history. Writes carry no time, but an unsaved one came after the last such view whose revision that chain has.
 */
import type { BackupCatalog, BackupRecord } from "@quorate/backup";
import type { Clock } from "@quorate/base";
import { isSameCluster } from "@quorate/lineage";
import type { Doubt } from "../agent-status";
import type { ClusterView } from "../source/backup-source";
import type { WallClock } from "../wall-clock";

export interface BackupEvidenceDependencies {
  readonly catalog: BackupCatalog;
  readonly clock: Clock;
  readonly wall: WallClock;
  /** Why no recent listing of the target is known; `undefined` if one is. */
  readonly listingFault: () => string | undefined;
  /** Why the last backup couldn't be written. */
  readonly targetFault: () => string | undefined;
}

type End = Pick<BackupRecord, "revision" | "appliedIndex">;

/** An agent that has seen no leader for so many milliseconds must assume that the cluster takes writes without it. */
const BLIND_MS = 10_000;
/** Five hours of views, at one a second. Beyond that they are thinned out. */
const SIGHTINGS_MAX = 18_000;

/** All times are monotonic. */
export class BackupEvidence {
  #begunAt: number;
  #answeredAt = -Infinity;
  #ledAt = -Infinity;
  /** The views that count, oldest first. At most one of them is of a state that a backup has. */
  #sightings: { readonly at: number; readonly revision: number }[] = [];
  /** The history of the sightings, and how far it could once be restored. */
  #history: { readonly id: string | undefined; reached: End | undefined } | undefined;
  #fits = false;
  #knowsLeader = false;

  constructor(private readonly dependencies: BackupEvidenceDependencies) {
    this.#begunAt = dependencies.clock.now();
  }

  /** Forgets the cluster, while another agent looks after it. */
  reset(): void {
    this.#begunAt = this.dependencies.clock.now();
    this.#answeredAt = this.#ledAt = -Infinity;
    this.#sightings = [];
    this.#history = undefined;
    this.#fits = false;
  }

  /** True if the last view with a leader may be of another history than the one that the catalog follows. */
  get isMisfit(): boolean {
    return this.#ledAt > -Infinity && !this.#fits;
  }

  /** True if the own history could once be restored, or has backups that can't. */
  get hasLoss(): boolean {
    return this.#followed().reached !== undefined || (this.dependencies.catalog.own?.made.length ?? 0) > 0;
  }

  /** @param last The newest backup of the own history before the view was taken. */
  saw(view: ClusterView, last: BackupRecord | undefined): void {
    const { catalog, clock, listingFault } = this.dependencies;
    const { running, newestRestorable } = catalog;
    const at = (this.#answeredAt = clock.now());
    this.#knowsLeader = view.hasLeader;
    if (!view.hasLeader || !view.isCurrent) return;
    this.#ledAt = at;
    const history = this.#followed();
    if (newestRestorable && !isBefore(newestRestorable, history.reached)) history.reached = newestRestorable;
    this.#fits =
      running !== undefined && isSameCluster(running.lineage, view.lineage) && !isBefore(view, last);
    if (!this.#fits || listingFault() !== undefined) return;
    this.#sightings.push({ at, revision: view.revision });
    this.#sightings.splice(0, Math.max(0, this.#lastSaved()));
    if (this.#sightings.length > SIGHTINGS_MAX)
      this.#sightings = this.#sightings.filter((_, place) => place % 2 === 0);
  }

  get doubt(): Doubt | undefined {
    const { clock, listingFault, targetFault } = this.dependencies;
    const since = clock.now() - BLIND_MS;
    if (this.#answeredAt <= since) return { reason: "no-member", text: "no member answers" };
    if (this.#ledAt <= since) {
      const text = this.#knowsLeader
        ? "the members that answer lag, or are no quorum"
        : "no member that answers has a leader";
      return { reason: "no-leader", text };
    }
    const fault = listingFault() ?? (this.#isSaved ? undefined : targetFault());
    if (fault !== undefined) return { reason: "target", text: fault };
    const unbounded = this.isLagUnknown
      ? "the last backup is from a member that was cut off, and lacks writes"
      : undefined;
    const text = this.#fits
      ? (this.chainFault ?? unbounded)
      : "the cluster is not yet known to continue its backups";
    return text === undefined ? undefined : { reason: "chain", text };
  }

  /** True if writes are unsaved that may be of any age, because the date of the last backup says nothing about its state. */
  get isLagUnknown(): boolean {
    const { newestRestorable } = this.dependencies.catalog;
    return newestRestorable?.isLeaderless === true && this.#lastSaved() < 0 && this.#sightings.length > 0;
  }

  /** Says why the own history can't be restored as far as it was backed up; `undefined` if it can. */
  get chainFault(): string | undefined {
    const { own, newestRestorable, problems } = this.dependencies.catalog;
    const ends = [own?.made.at(-1), this.#followed().reached];
    if (newestRestorable && !ends.some((end) => isBefore(newestRestorable, end))) return undefined;
    const spoiled = problems.findLast(
      ({ manifest }) => manifest !== undefined && own?.made.includes(manifest),
    );
    if (spoiled !== undefined) return spoiled.error.message;
    return newestRestorable === undefined && this.#followed().reached === undefined
      ? "there is no complete backup of this cluster yet"
      : "a backup that the newest state needs is missing from the target, or can't be read";
  }

  /** `undefined` in the seconds before a member with a leader has answered. */
  get lagMs(): number | undefined {
    const { catalog, clock, wall } = this.dependencies;
    const now = clock.now();
    if (this.#ledAt === -Infinity && now - this.#begunAt < BLIND_MS) return undefined;
    if (this.doubt === undefined && this.#isSaved) return 0;
    const ageMs = wall.wallNow() - (catalog.newestRestorable?.createdAt ?? Infinity);
    const savedAt = this.#sightings[this.#lastSaved()]?.at;
    const firstAt = this.#sightings[0]?.at ?? this.#begunAt;
    return Math.max(1, Math.round(savedAt === undefined ? Math.max(ageMs, now - firstAt) : now - savedAt));
  }

  get #isSaved(): boolean {
    const last = this.#lastSaved();
    return last >= 0 && last === this.#sightings.length - 1;
  }

  /** The place of the last sighting whose revision a restore would have; -1: none. */
  #lastSaved(): number {
    const saved = this.dependencies.catalog.newestRestorable?.revision ?? 0;
    this.#followed();
    return this.#sightings.findLastIndex(({ revision }) => revision <= saved);
  }

  /** Revisions of another history tell nothing about this one. */
  #followed(): { reached: End | undefined } {
    const id = this.dependencies.catalog.own?.id;
    if (this.#history !== undefined && this.#history.id === id) return this.#history;
    this.#sightings = [];
    this.#history = { id, reached: undefined };
    return this.#history;
  }
}

function isBefore(one: End, other: End | undefined): boolean {
  return other !== undefined && (one.revision < other.revision || one.appliedIndex < other.appliedIndex);
}
