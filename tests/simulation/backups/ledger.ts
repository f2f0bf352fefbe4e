/**
 * The ground truth about backups: what each really contains, and which can be restored. It shares no code
 * with the product's search for chains.
 */
import { decodeManifest, parseBackupName, type BackupKey, type Manifest } from "@quorate/backup";
import type { AgentView } from "./participants";
import { directoryOf, type Target } from "./target";
import type { State } from "./truth";

export interface TrueBackup {
  readonly id: string;
  /** The directory that contains the backup's blobs. */
  readonly directory: string;
  readonly manifest: Manifest;
  /** The state with which it ends. */
  readonly state: State;
  /** The branch to which its agent has assigned it. */
  readonly rollbacks: number;
  /** The simulated time at which the backup was complete, without skipped time. */
  readonly completedAt: number;
  /** The id of the agent that made the backup. */
  readonly agentId: string;
  /** How far its agent's clock was ahead, in milliseconds. */
  readonly clockErrorMs: number;
  /** True if retention removed the backup while it was intact. */
  isExpired: boolean;
  /** The sizes with which its blobs were written, by their names. */
  readonly sizes: ReadonlyMap<string, number>;
}

/** Records every backup that agents write, with the true state that it contains. */
export class Ledger {
  /** All backups that were ever made, oldest first. */
  readonly backups = new Map<string, TrueBackup>();
  /** The states at which segments end. A merged backup ends where its last segment does. */
  readonly #segmentEnds = new Map<string, State>();
  readonly #written = new Map<string, Uint8Array>();

  constructor(private readonly world: { readonly target: Target; readonly key: BackupKey | undefined }) {}

  private get target(): Target {
    return this.world.target;
  }

  /**
   * Records a blob that an agent has written.
   *
   * @returns The backup that this blob completes, if any.
   */
  recordBlob({ site, id: agentId }: AgentView, name: string, at: number): TrueBackup | undefined {
    this.#written.set(name, this.target.blobs.get(name)!.bytes);
    const { id = "", part } = parseBackupName(name) ?? {};
    if (part !== "manifest") return undefined;
    const manifest = decodeManifest(id, this.#written.get(name)!, undefined);
    const { stream, revision, appliedIndex, branch } = manifest;
    const end = `${stream?.id} ${appliedIndex}`;
    const state =
      (stream?.pieces ?? 1) > 1
        ? this.#segmentEnds.get(end)!
        : site.sentStates.get(`${revision} ${appliedIndex}`)!;
    if (manifest.kind === "incremental") this.#segmentEnds.set(end, state);
    const { rollbacks } = branch!;
    const sizes = new Map<string, number>();
    for (const blob of ["data", "manifest"].map((suffix) => `${directoryOf(name)}/${suffix}`)) {
      if (this.#written.has(blob)) sizes.set(blob, this.#written.get(blob)!.length);
      this.#written.delete(blob);
    }
    const backup = {
      id,
      directory: directoryOf(name),
      manifest,
      state,
      rollbacks,
      completedAt: at,
      agentId,
      sizes,
      clockErrorMs: site.clockErrorMs,
      isExpired: false,
    };
    this.backups.set(id, backup);
    return backup;
  }

  /** The backups that have a manifest, intact or not. */
  get stored(): TrueBackup[] {
    return [...this.backups.values()].filter((backup) => this.target.blobs.has(blobName(backup, "manifest")));
  }

  /** The backups whose manifests and data can be read. */
  get usable(): TrueBackup[] {
    return this.stored.filter((backup) => this.isIntact(backup, "manifest") && this.isIntact(backup, "data"));
  }

  /** True if all blobs of all stored backups can be read. */
  get isAllIntact(): boolean {
    if ([...this.target.blobs.keys()].some((name) => this.target.isRefused(name))) return false;
    return this.stored.every((backup) => ["manifest", "data"].every((part) => this.isIntact(backup, part)));
  }

  /** Whether a blob can be read with the agents' key file. */
  isIntact(backup: TrueBackup, part: string): boolean {
    const name = blobName(backup, part);
    const keyId = backup.manifest.encryption?.keyId;
    const blob = this.target.blobs.get(name);
    const hasKey =
      this.world.key?.findById(keyId ?? "") !== undefined || (keyId ?? this.world.key) === undefined;
    return (
      hasKey &&
      blob?.bytes.length === backup.sizes.get(name) &&
      blob?.rottedAt === undefined &&
      !this.target.isRefused(name)
    );
  }

  hasBitRot({ blobs }: Target): boolean {
    return blobs.values().some(({ rottedAt }) => rottedAt !== undefined);
  }
}

export function blobName({ directory }: TrueBackup, part: string): string {
  return `${directory}/${part}`;
}

/** Returns those of `backups` that can be restored, because their whole chain is in `backups`. */
export function findRestorable(backups: readonly TrueBackup[]): Set<TrueBackup> {
  const restorable = new Map<string, TrueBackup>();
  /** For each stream, the last log entry that is reached so far. */
  const reached = new Map<string, number>();
  const isFull = ({ manifest }: TrueBackup): number => Number(manifest.kind === "full");
  for (const backup of backups.toSorted(
    (a, b) => a.state.index - b.state.index || isFull(b) - isFull(a) || a.completedAt - b.completedAt,
  )) {
    const { kind, parent, stream, appliedIndex } = backup.manifest;
    const isReached = stream
      ? (reached.get(stream.id) ?? -1) >= stream.sinceIndex
      : restorable.has(parent?.id ?? "");
    if (kind !== "full" && !isReached) continue;
    restorable.set(backup.id, backup);
    if (stream) reached.set(stream.id, appliedIndex);
  }
  return new Set(restorable.values());
}

/**
 * Whether another of `backups` has all log entries of this segment. Of two with the same entries, the lower
 * id counts.
 */
export function isMerged({ manifest: segment }: TrueBackup, backups: readonly TrueBackup[]): boolean {
  const { stream: own } = segment;
  if (own === undefined || segment.kind === "full") return false;
  return backups.some(({ manifest: { id, kind, stream, appliedIndex } }) => {
    if (kind === "full" || stream?.id !== own.id) return false;
    if (stream.sinceIndex === own.sinceIndex && appliedIndex === segment.appliedIndex) return id < segment.id;
    return stream.sinceIndex <= own.sinceIndex && appliedIndex >= segment.appliedIndex;
  });
}

export function newestRevisionOf(backups: Iterable<TrueBackup>): number {
  return [...backups].reduce((newest, { state }) => Math.max(newest, state.last.revision), 0);
}
