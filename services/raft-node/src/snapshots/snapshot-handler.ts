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

type Message<Kind> = Extract<SnapshotMessage, { kind: Kind }>;

/** The part of the applier that handles snapshots and backups. */
export class SnapshotHandler {
  readonly #snapshots: OpenSnapshotViews<MemberId>;
  /** By transfer, because a gateway may make several backups at once. */
  readonly #backups: OpenSnapshotViews<number>;
  /**
   * Incremental backups have their own limit of views, so that a continuous backup neither waits for full
   * ones nor blocks them.
   */
  readonly #incrementalBackups: OpenSnapshotViews<number>;
  readonly #staging: SnapshotStaging;
  #installing = false;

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
    const viewDependencies = { ...dependencies, chunkBytes: () => this.#chunkBytes(options) };
    this.#snapshots = new OpenSnapshotViews(
      { ...options, purpose: "snapshot" },
      viewDependencies,
      (to, transfer) => dependencies.reports.tell({ kind: "snapshot-closed", to, transfer }),
    );
    this.#backups = new OpenSnapshotViews({ ...options, purpose: "backup" }, viewDependencies);
    this.#incrementalBackups = new OpenSnapshotViews({ ...options, purpose: "backup" }, viewDependencies);
    this.#staging = new SnapshotStaging(dependencies);
  }

  /** Whether a snapshot is being installed. Then there is no state, and nothing may be read or applied. */
  get installing(): boolean {
    return this.#installing;
  }

  /** @param installed Called when a "snapshot-install" is done, before it is reported. */
  receive(message: SnapshotMessage, installed: () => void): void {
    switch (message.kind) {
      case "snapshot-open":
        return this.#openSnapshot(message);
      case "snapshot-close":
        return this.#snapshots.close(message.to, message.transfer);
      case "snapshot-read":
        return this.#readSnapshot(message);
      case "backup-read":
        return this.#readBackup(message);
      case "backup-close":
        this.#incrementalBackups.close(message.transfer, message.transfer);
        return this.#backups.close(message.transfer, message.transfer);
      case "snapshot-stage":
        return this.#staging.begin(message.transfer, message.snapshot);
      case "snapshot-write":
        return this.#staging.write(message.transfer, message.chunk);
      case "snapshot-discard":
        return this.#staging.discard(message.transfer);
      case "snapshot-install": {
        const { state, reports } = this.dependencies;
        this.#snapshots.abortAll();
        this.#backups.abortAll();
        this.#incrementalBackups.abortAll();
        this.#installing = true;
        return state.install(message.index, () => {
          this.#installing = false;
          installed();
          const { position, membership, condition } = state.stateMachine;
          reports.tell({ kind: "snapshot-installed", position, membership, condition });
        });
      }
      default:
        assertNever(message);
    }
  }

  /**
   * Divides one budget among all open views. The receivers, the main thread and the broker count in chunks
   * too, so their memory follows. Letting a view wait for the budget would keep a joining member out for as
   * long as a slow backup runs.
   */
  #chunkBytes({ chunkBytesMax, windowChunks, transferBytes = Infinity }: ChunkOptions): number {
    const views = this.#snapshots.size + this.#backups.size + this.#incrementalBackups.size;
    return Math.min(chunkBytesMax, transferBytes / windowChunks / views);
  }

  #openSnapshot({ to, transfer }: Message<"snapshot-open">): void {
    const { state, reports } = this.dependencies;
    const { position, membership } = state.stateMachine;
    if (this.#snapshots.open(to, transfer, () => ({ columns: SNAPSHOT_COLUMNS })))
      reports.tell({ kind: "snapshot-opened", to, transfer, position, membership });
    else reports.tell({ kind: "snapshot-closed", to, transfer });
  }

  #readSnapshot({ id, to, transfer, sequence, part }: Message<"snapshot-read">): void {
    const respond = (chunk: Uint8Array | undefined): void =>
      this.dependencies.reports.tell({ kind: "snapshot-chunk", id, chunk });
    const view = this.#snapshots.use(to, transfer);
    if (view === undefined) return respond(encodeSnapshotGone(transfer, sequence));
    const onChunk = (chunk: Uint8Array | undefined): void => {
      if (chunk !== undefined || sequence > 0 || (part?.offset ?? 0) > 0) return respond(chunk);
      // The receiver has begun again after a failure. A view can't go back, so Raft must offer a new one.
      this.#snapshots.abort(to);
      respond(encodeSnapshotGone(transfer, sequence));
    };
    view.request(sequence, onChunk, part);
  }

  #readBackup({ id, transfer, sequence, since, sinceIndex, part }: Message<"backup-read">): void {
    const { state, reports } = this.dependencies;
    const respond = (chunk = encodeSnapshotGone(transfer, sequence)): void =>
      reports.tell({ kind: "backup-chunk", id, chunk });
    const find = (): SnapshotView | undefined =>
      this.#backups.use(transfer, transfer) ?? this.#incrementalBackups.use(transfer, transfer);
    // A request for a later part must not open another view, whose first chunk would have other bytes.
    if (sequence === 0 && (part?.offset ?? 0) === 0 && find() === undefined) {
      const views = since === 0 ? this.#backups : this.#incrementalBackups;
      views.open(transfer, transfer, () => backupRows(state, since, sinceIndex));
    }
    const view = find();
    if (view === undefined) respond();
    else view.request(sequence, respond, part);
  }
}

function backupRows(
  { store, stateMachine }: AppliedState,
  since: number,
  sinceIndex: number | undefined,
): Omit<ChunkReaderOptions, "chunkBytesMax"> {
  if (since === 0) return { columns: FULL_BACKUP_COLUMNS, sentValue: withoutTokenKey };
  const leases = sinceIndex === undefined ? undefined : stateMachine.leasesChangedAfter(sinceIndex);
  return {
    columns: INCREMENTAL_BACKUP_COLUMNS.map((column) => (column === "lease" ? (leases ?? column) : column)),
    sentValue: withoutTokenKey,
    from: { event: firstEventRow(store, (since + 1) as Revision) },
    // The keys of the leases may be most of the store's, and a restore finds them by itself.
    to: { lease: ALL_LEASE_RECORDS.to },
  };
}
