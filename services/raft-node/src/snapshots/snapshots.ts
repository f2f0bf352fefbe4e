import type { ActorRef, Clock } from "@quorate/base";
import type { MemberId } from "@quorate/raft";
import type { Logger } from "@quorate/service";
import type { Transport } from "@quorate/transport";
import type { Subjects } from "@quorate/wire";
import { BackupServer } from "./backup-server";
import { SnapshotFetcher, type SnapshotFetcherDependencies } from "./snapshot-fetcher";
import type { SnapshotMessage } from "../messages/snapshot-messages";
import { SnapshotServer } from "./snapshot-server";

export interface SnapshotsOptions {
  readonly clusterId: bigint;
  readonly memberId: MemberId;
  /** How fast a snapshot is fetched. */
  readonly snapshotBytesPerSecondMax: number;
  readonly snapshotWindowChunks: number;
}

export interface SnapshotsDependencies {
  readonly transport: Transport;
  readonly subjects: Subjects;
  readonly applier: ActorRef<SnapshotMessage>;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly raft: SnapshotFetcherDependencies["raft"];
}

export interface Snapshots {
  /** Sends this member's state to other members. */
  readonly server: SnapshotServer;
  /** Sends it to gateways and backup agents. */
  readonly backups: BackupServer;
  /** Gets the state of another member. */
  readonly fetcher: SnapshotFetcher;
}

/** Enough for the windows of a few receivers. */
const SNAPSHOT_REQUESTS_MAX = 64;
const BACKUP_REQUESTS_MAX = 32;
const SNAPSHOT_ANSWER_MS = 2000;
const SNAPSHOT_GIVE_UP_MS = 15_000;

export function createSnapshots(options: SnapshotsOptions, dependencies: SnapshotsDependencies): Snapshots {
  const { clusterId, memberId, snapshotWindowChunks, snapshotBytesPerSecondMax } = options;
  return {
    server: new SnapshotServer({ clusterId, memberId, requestsMax: SNAPSHOT_REQUESTS_MAX }, dependencies),
    backups: new BackupServer({ memberId, requestsMax: BACKUP_REQUESTS_MAX }, dependencies),
    fetcher: new SnapshotFetcher(
      {
        clusterId,
        memberId,
        windowChunks: snapshotWindowChunks,
        bytesPerSecondMax: snapshotBytesPerSecondMax,
        answerMs: SNAPSHOT_ANSWER_MS,
        giveUpMs: SNAPSHOT_GIVE_UP_MS,
      },
      dependencies,
    ),
  };
}
