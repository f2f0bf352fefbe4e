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
  /** The address of the store. */
  readonly target: string;
  readonly kind: BackupKind;
  /** A full backup is made, even if the target has lost the earlier ones. */
  readonly acceptsLoss: boolean;
  readonly key: BackupKey | undefined;
  /** A new target in S3 needs no key. */
  readonly isUnencrypted: boolean;
  /** Default: that of the agent. */
  readonly bytesPerSecondMax: number | undefined;
}

/**
 * Makes one backup without an agent, for `quorate backup now --target`.
 *
 * @throws As {@link BackupRun} does.
 */
export async function makeBackup(
  { cluster, target, kind, acceptsLoss: beginsAnew, key, isUnencrypted, bytesPerSecondMax }: OneBackupOptions,
  dependencies: { readonly transport: Transport; readonly store: BlobStore; readonly logger: Logger },
  signal: AbortSignal,
  progress: (progress: RepositoryProgress) => void,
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
  const events = new BackupEvents(randomBytes(4).toString("hex"), store.location, Date.now);
  const catalog = new BackupCatalog({ repository });
  const guard = new TargetGuard({ target, host: hostname() }, { store, repository, catalog, source });
  using _permit = beginsAnew ? guard.permitLoss() : undefined;
  const shared = { repository, catalog, source, guard, logger, clock: systemClock, tracer: NO_TRACER };
  const randomIdSuffix = (): string => randomBytes(4).toString("hex");
  const writer = new BackupWriter(cluster, {
    ...shared,
    wall: systemWallClock,
    randomIdSuffix,
    timestampsUpTo: () => [],
  });
  const run = new BackupRun(
    { targetAddress: target, key, isUnencrypted },
    { ...shared, writer, tracker: new HistoryTracker(shared) },
  );
  const outcome = await run
    .run(beginsAnew ? "full" : kind, { signal, progress })
    .catch(async (error: unknown) => {
      // If no member responds, the failure can't be reported to the timeline.
      if (!signal.aborted && !(error instanceof SourceError))
        await source.addToTimeline(events.failedEvent(`the ${kind} backup failed: ${messageOf(error)}`));
      throw error;
    });
  if (outcome.kind === "made")
    await source.addToTimeline(events.madeEvent({ ...outcome.manifest, bytes: outcome.manifest.data.bytes }));
  return toBackupNotice(outcome);
}
