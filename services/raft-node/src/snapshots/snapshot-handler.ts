import { type ActorRef, assertNever, type Clock } from "@quorate/base";
import { firstEventRow, type Revision } from "@quorate/mvcc";
import type { MemberId } from "@quorate/raft";
import { encodeSnapshotGone } from "@quorate/wire";
import {
  ALL_LEASE_RECORDS,
  FULL_BACKUP_COLUMNS,
  INCREMENTAL_BACKUP_COLUMNS,
  SNAPSHOT_COLUMNS,
  withoutTokenKey,
} from "@quorate/state-machine";
import type { ResponseFailedReport } from "../messages/applier-messages";
import type { BackgroundPace } from "../disk/background-pace";
import type { AppliedState } from "../disk/applied-state";
import type { SnapshotMessage, SnapshotReport } from "../messages/snapshot-messages";
import { SnapshotStaging } from "./snapshot-staging";
import { OpenSnapshotViews, type ChunkOptions } from "./open-snapshot-views";
import type { ChunkReaderOptions } from "./chunk-reader";
import type { SnapshotView } from "./snapshot-view";

type SnapshotMessageOfKind<Kind> = Extract<SnapshotMessage, { kind: Kind }>;

/** The part of the applier that handles snapshots and backups. */
export class SnapshotHandler {
  readonly #snapshotViews: OpenSnapshotViews<MemberId>;
  /**
   * The views of full backups. They are keyed by transfer id, because one gateway may make several backups at
   * once.
   */
  readonly #fullBackupViews: OpenSnapshotViews<number>;
  /**
   * The views of incremental backups. They have a separate limit, so that a continuous backup and full
   * backups don't block each other.
   */
  readonly #incrementalBackupViews: OpenSnapshotViews<number>;
  readonly #staging: SnapshotStaging;
  #isInstalling = false;

  constructor(
    options: ChunkOptions,
    private readonly dependencies: {
      readonly state: AppliedState;
      readonly reports: ActorRef<SnapshotReport | ResponseFailedReport>;
      readonly clock: Clock;
      /** Default: chunks are made as fast as they are requested. */
      readonly background?: BackgroundPace;
    },
  ) {
    const viewDependencies = { ...dependencies, chunkBytes: () => this.#computeChunkBytes(options) };
    this.#snapshotViews = new OpenSnapshotViews(
      { ...options, purpose: "snapshot" },
      viewDependencies,
      (to, transfer) => dependencies.reports.tell({ kind: "snapshot-closed", to, transfer }),
    );
    this.#fullBackupViews = new OpenSnapshotViews({ ...options, purpose: "backup" }, viewDependencies);
    this.#incrementalBackupViews = new OpenSnapshotViews({ ...options, purpose: "backup" }, viewDependencies);
    this.#staging = new SnapshotStaging(dependencies);
  }

  /** Whether a snapshot is being installed. Then there is no state, and nothing may be read or applied. */
  get installing(): boolean {
    return this.#isInstalling;
  }

  /**
   * @param onInstalled Called when a "snapshot-install" has finished, before the result is reported.
   */
  receive(message: SnapshotMessage, onInstalled: () => void): void {
    switch (message.kind) {
      case "snapshot-open":
        return this.#openSnapshot(message);
      case "snapshot-close":
        return this.#snapshotViews.close(message.to, message.transfer);
      case "snapshot-read":
        return this.#readSnapshot(message);
      case "backup-read":
        return this.#readBackup(message);
      case "backup-close":
        this.#incrementalBackupViews.close(message.transfer, message.transfer);
        return this.#fullBackupViews.close(message.transfer, message.transfer);
      case "snapshot-stage":
        return this.#staging.begin(message.transfer, message.snapshot);
      case "snapshot-write":
        return this.#staging.write(message.transfer, message.chunk);
      case "snapshot-discard":
        return this.#staging.discard(message.transfer);
      case "snapshot-install": {
        const { state, reports } = this.dependencies;
        this.#snapshotViews.abortAll();
        this.#fullBackupViews.abortAll();
        this.#incrementalBackupViews.abortAll();
        this.#isInstalling = true;
        return state.install(message.index, () => {
          this.#isInstalling = false;
          onInstalled();
          const { position, membership, condition } = state.stateMachine;
          reports.tell({ kind: "snapshot-installed", position, membership, condition });
        });
      }
      default:
        assertNever(message);
    }
  }

  /**
   * Returns the chunk size that divides the memory budget among all open views. Smaller chunks also save
   * memory at the receivers, the main thread and the broker, because each of them buffers a fixed number of
   * chunks.
   *
   * A new view doesn't wait for free budget, because one slow backup could then block a joining member.
   */
  #computeChunkBytes({ chunkBytesMax, windowChunks, transferBytes = Infinity }: ChunkOptions): number {
    const openViewCount =
      this.#snapshotViews.size + this.#fullBackupViews.size + this.#incrementalBackupViews.size;
    return Math.min(chunkBytesMax, transferBytes / windowChunks / openViewCount);
  }

  #openSnapshot({ to, transfer }: SnapshotMessageOfKind<"snapshot-open">): void {
    const { state, reports } = this.dependencies;
    const { position, membership } = state.stateMachine;
    if (this.#snapshotViews.open(to, transfer, () => ({ columns: SNAPSHOT_COLUMNS })))
      reports.tell({ kind: "snapshot-opened", to, transfer, position, membership });
    else reports.tell({ kind: "snapshot-closed", to, transfer });
  }

  #readSnapshot({ id, to, transfer, sequence, part }: SnapshotMessageOfKind<"snapshot-read">): void {
    const respond = (chunk: Uint8Array | undefined): void =>
      this.dependencies.reports.tell({ kind: "snapshot-chunk", id, chunk });
    const view = this.#snapshotViews.use(to, transfer);
    if (view === undefined) return respond(encodeSnapshotGone(transfer, sequence));
    const onChunk = (chunk: Uint8Array | undefined): void => {
      if (chunk !== undefined || sequence > 0 || (part?.offset ?? 0) > 0) return respond(chunk);
      // The receiver has restarted at the first chunk after a failure. A view can't rewind, so Raft must
      // offer a new snapshot.
      this.#snapshotViews.abort(to);
      respond(encodeSnapshotGone(transfer, sequence));
    };
    view.request(sequence, onChunk, part);
  }

  #readBackup({
    id,
    transfer,
    sequence,
    since,
    sinceIndex,
    part,
  }: SnapshotMessageOfKind<"backup-read">): void {
    const { state, reports } = this.dependencies;
    const respond = (chunk = encodeSnapshotGone(transfer, sequence)): void =>
      reports.tell({ kind: "backup-chunk", id, chunk });
    const findBackupView = (): SnapshotView | undefined =>
      this.#fullBackupViews.use(transfer, transfer) ?? this.#incrementalBackupViews.use(transfer, transfer);
    // A request for a later part of the first chunk must not open a new view, because the new view's first
    // chunk would have different bytes.
    if (sequence === 0 && (part?.offset ?? 0) === 0 && findBackupView() === undefined) {
      const views = since === 0 ? this.#fullBackupViews : this.#incrementalBackupViews;
      views.open(transfer, transfer, () => selectBackupRows(state, since, sinceIndex));
    }
    const view = findBackupView();
    if (view === undefined) respond();
    else view.request(sequence, respond, part);
  }
}

/**
 * Selects the rows that a backup contains. With `sinceRevision` 0 it is a full backup, and otherwise an
 * incremental one.
 */
function selectBackupRows(
  { store, stateMachine }: AppliedState,
  sinceRevision: number,
  sinceIndex: number | undefined,
): Omit<ChunkReaderOptions, "chunkBytesMax"> {
  if (sinceRevision === 0) return { columns: FULL_BACKUP_COLUMNS, sentValue: withoutTokenKey };
  const changedLeases = sinceIndex === undefined ? undefined : stateMachine.leasesChangedAfter(sinceIndex);
  return {
    columns: INCREMENTAL_BACKUP_COLUMNS.map((column) =>
      column === "lease" ? (changedLeases ?? column) : column,
    ),
    sentValue: withoutTokenKey,
    from: { event: firstEventRow(store, (sinceRevision + 1) as Revision) },
    // Leave out the index of each lease's keys: it may list most keys of the store, and a restore rebuilds
    // it.
    to: { lease: ALL_LEASE_RECORDS.to },
  };
}
