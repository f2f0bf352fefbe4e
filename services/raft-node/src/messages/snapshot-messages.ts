import type { LogIndex, MemberId, SnapshotHead } from "@quorate/raft";
import type { AppliedPosition, Membership, StoreCondition } from "@quorate/state-machine";
import type { PartRange } from "@quorate/wire";

/**
 * Messages to the applier about snapshots. The applier sends its own state to other members, and installs the
 * state of another member. In all messages, `transfer` is the id of one snapshot or backup transfer.
 */
export type SnapshotMessage =
  | { readonly kind: "snapshot-open"; readonly to: MemberId; readonly transfer: number }
  | { readonly kind: "snapshot-close"; readonly to: MemberId; readonly transfer: number }
  /**
   * Asks for chunk number `sequence` of the snapshot that is open for the member `to`. The applier reports
   * the chunk under `id`.
   */
  | {
      readonly kind: "snapshot-read";
      readonly id: number;
      readonly to: MemberId;
      readonly transfer: number;
      readonly sequence: number;
      /** If set, only this byte range of the encoded chunk is wanted. */
      readonly part?: PartRange;
    }
  /** Starts receiving a snapshot into a staging database. The snapshot's chunks follow, in order. */
  | { readonly kind: "snapshot-stage"; readonly transfer: number; readonly snapshot: SnapshotHead }
  /** The next encoded SnapshotChunk. It must not share memory with the receive buffer. */
  | { readonly kind: "snapshot-write"; readonly transfer: number; readonly chunk: Uint8Array }
  | { readonly kind: "snapshot-discard"; readonly transfer: number }
  | { readonly kind: "snapshot-install"; readonly index: LogIndex }
  /**
   * Asks for chunk number `sequence` of a backup. The applier reports the chunk under `id`. Asking for the
   * first chunk starts the backup.
   */
  | {
      readonly kind: "backup-read";
      readonly id: number;
      readonly transfer: number;
      readonly sequence: number;
      /** If set, only this byte range of the encoded chunk is wanted. */
      readonly part?: PartRange;
      /**
       * The backup holds only changes after this revision; 0 means a full backup. Used only with the first
       * chunk.
       */
      readonly since: number;
      /** For an incremental backup: only the leases that have changed after this log index are included. */
      readonly sinceIndex?: number | undefined;
    }
  | { readonly kind: "backup-close"; readonly transfer: number };

export type SnapshotReport =
  | {
      readonly kind: "snapshot-opened";
      readonly to: MemberId;
      readonly transfer: number;
      readonly position: AppliedPosition;
      /** The membership at `position`, consistent with the rest of the snapshot. */
      readonly membership: Membership;
    }
  | { readonly kind: "snapshot-closed"; readonly to: MemberId; readonly transfer: number }
  /** An encoded SnapshotChunk. `undefined` if there is none to send. */
  | { readonly kind: "snapshot-chunk"; readonly id: number; readonly chunk: Uint8Array | undefined }
  /** An encoded SnapshotChunk of a backup, or an encoded notice that no such chunk is available. */
  | { readonly kind: "backup-chunk"; readonly id: number; readonly chunk: Uint8Array }
  /** The first `chunks` chunks are in the staging database. */
  | { readonly kind: "snapshot-written"; readonly transfer: number; readonly chunks: number }
  | { readonly kind: "snapshot-staged"; readonly transfer: number }
  /** A received snapshot chunk failed validation. */
  | { readonly kind: "snapshot-rejected"; readonly transfer: number; readonly why: string }
  /** A snapshot has replaced the state. The fields describe the new state. */
  | {
      readonly kind: "snapshot-installed";
      readonly position: AppliedPosition;
      readonly membership: Membership;
      readonly condition: StoreCondition;
    };
