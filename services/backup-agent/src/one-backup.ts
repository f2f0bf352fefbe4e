import { randomBytes } from "node:crypto";
import { hostname } from "node:os";
import { messageOf, systemClock } from "@quorate/base";
import {
  BackupCatalog,
  type BackupKey,
  type BackupKind,
  BackupRepository,
  type BlobStore,
  type RepositoryProgress,
} from "@quorate/backup";
import { parseClusterName } from "@quorate/protocol";
import { NO_TRACER, type Logger } from "@quorate/telemetry";
import type { Transport } from "@quorate/transport";
import { Subjects } from "@quorate/wire";
import { BackupRun, toBackupNotice } from "./actors/backup-run";
import { BackupWriter } from "./actors/backup-writer";
import { HistoryTracker } from "./actors/history-tracker";
import { TargetGuard } from "./actors/target-guard";
import type { BackupNotice } from "./agent-status";
import { BackupEvents } from "./backup-events";
import { SourceError } from "./source/backup-source";
import { MemberSource } from "./source/member-source";
import { systemWallClock } from "./wall-clock";
import { randomTransferId } from "./wiring";

export interface OneBackupOptions {
  readonly cluster: string;
  /** The address of the backup store. */
  readonly target: string;
  readonly kind: BackupKind;
  /** If true, a full backup is made even if the target's earlier backups have vanished. */
  readonly acceptsLoss: boolean;
  readonly key: BackupKey | undefined;
  /** True if `--unencrypted` was given, so no target needs an encryption key. */
  readonly isUnencrypted: boolean;
  /** The rate limit for reading the member's state. The default is the same as the backup agent's. */
  readonly bytesPerSecondMax: number | undefined;
}

/**
 * Makes one backup without an agent, for `quorate backup now --target`.
 *
 * @throws The same errors as {@link BackupRun}.
 */
export async function makeBackup(
  { cluster, target, kind, acceptsLoss, key, isUnencrypted, bytesPerSecondMax }: OneBackupOptions,
  dependencies: { readonly transport: Transport; readonly store: BlobStore; readonly logger: Logger },
  signal: AbortSignal,
  onProgress: (progress: RepositoryProgress) => void,
): Promise<BackupNotice> {
  const { transport, store, logger } = dependencies;
  const subjects = new Subjects(parseClusterName(cluster));
  const repository = new BackupRepository({ cluster, key }, { store });
  const source = new MemberSource(bytesPerSecondMax, {
    transport,
    subjects,
    clock: systemClock,
    randomTransferId,
  });
  const timelineEvents = new BackupEvents(randomBytes(4).toString("hex"), store.location, Date.now);
  const catalog = new BackupCatalog({ repository });
  const guard = new TargetGuard({ target, host: hostname() }, { store, repository, catalog, source });
  using _lossPermit = acceptsLoss ? guard.permitLoss() : undefined;
  const sharedDependencies = {
    repository,
    catalog,
    source,
    guard,
    logger,
    clock: systemClock,
    tracer: NO_TRACER,
  };
  const randomIdSuffix = (): string => randomBytes(4).toString("hex");
  const writer = new BackupWriter(cluster, {
    ...sharedDependencies,
    wall: systemWallClock,
    randomIdSuffix,
    timestampsUpTo: () => [],
  });
  const run = new BackupRun(
    { targetAddress: target, key, isUnencrypted },
    { ...sharedDependencies, writer, tracker: new HistoryTracker(sharedDependencies) },
  );
  const outcome = await run
    .run(acceptsLoss ? "full" : kind, { signal, progress: onProgress })
    .catch(async (error: unknown) => {
      // If no member responds, the failure can't be reported to the timeline.
      if (!signal.aborted && !(error instanceof SourceError))
        await source.addToTimeline(
          timelineEvents.failedEvent(`the ${kind} backup failed: ${messageOf(error)}`),
        );
      throw error;
    });
  if (outcome.kind === "made")
    await source.addToTimeline(
      timelineEvents.madeEvent({ ...outcome.manifest, bytes: outcome.manifest.data.bytes }),
    );
  return toBackupNotice(outcome);
}
