/**
 * One page of keys as they were at a past revision, read from the cluster's history, a backup or a snapshot.
 */
import { tmpdir } from "node:os";
import { NoSuchBackupError } from "@quorate/backup";
import { equalBytes } from "@quorate/base";
import { everyKey, exactly, KeyValue, type Bytes, type KeyRange, type QuorateClient } from "@quorate/client";
import { rangeInScratchDirectory, type KeyLookup } from "@quorate/restore";
import { withRetries } from "../../connection/retries";
import { printWarning } from "../../output/print-warning";
import { CommandError } from "../../terminal/command-error";
import { parseRestoreTarget, type BackupChoice } from "../restore/restore-flags";
import { openRestorePoint, type OpenRestorePoint } from "../restore/restore-point";
import { tuneForBulkData } from "../bulk-data";
import { RowProgress } from "../restore/row-progress";
import { currentHeader, ignoreErrorCode, type KeySelection } from "./cluster-reads";
import { isOwnPastState, findOwnPastHistories, type OwnPast } from "./own-past";

/** The revision at which the keys were read. */
export interface KeyPage {
  readonly revision: number;
  /**
   * Set if the user asked for the keys at a time instead of a revision: the highest revision that may have
   * been written by that time. `undefined` if that revision is unknown.
   */
  readonly latestRevision?: number | undefined;
  readonly keyValues: readonly KeyValue[];
}

type Client = Pick<QuorateClient, "range" | "inspection">;

/**
 * The size of a sample of live keys. The sample is compared with a backup, to check that the backup is from
 * this cluster. One sample is taken from the whole store, and another from the key range that the user
 * selected.
 */
const LIVE_KEY_SAMPLE_SIZE = 50;

/**
 * An opened backup that is expected to be an earlier state of the running cluster. `check` verifies that
 * expectation.
 */
export interface OwnBackup extends AsyncDisposable {
  /** The restore point (the state in the backups) that was opened for reading. */
  readonly opened: OpenRestorePoint;
  /** The backup histories of this cluster, and of the clusters that it was restored from. */
  readonly past: readonly OwnPast[];
  /**
   * Verifies that the restored state is an earlier state of this cluster. Call this before the restored state
   * is used.
   *
   * @throws {CommandError} The state may be another cluster's.
   */
  readonly check: (lookUp: KeyLookup) => void;
}

/**
 * Restores a backup into a temporary directory, and yields its selected keys.
 *
 * @throws {CommandError} The backup can't be read.
 */
export async function* backupPages(
  backupChoice: BackupChoice,
  { range, has }: KeySelection,
  client: Client,
): AsyncGenerator<KeyPage, void> {
  try {
    await using ownBackup = await openOwnBackup(backupChoice, range, client);
    const { point, state } = ownBackup.opened;
    using rowProgress = new RowProgress(point);
    const checkOrigin = (lookUp: KeyLookup): void => {
      rowProgress.end();
      ownBackup.check(lookUp);
    };
    const restoreRequest = {
      ...state,
      scratchDirectory: tmpdir(),
      check: checkOrigin,
      progress: rowProgress.progress,
    };
    for await (const page of rangeInScratchDirectory(restoreRequest, {
      key: range.start,
      rangeEnd: range.end,
    }))
      yield {
        revision: point.revision,
        latestRevision: point.next?.revision,
        keyValues: page.filter(({ key }) => has?.(key) ?? true).map((fields) => new KeyValue(fields)),
      };
  } catch (error) {
    throw explainedBackupError(error);
  }
}

/**
 * Turns a backup error into a `CommandError`. An error without a code is unexpected. Such an error is
 * returned unchanged, so that its stack trace is shown.
 */
export function explainedBackupError(error: unknown): unknown {
  if (error instanceof CommandError || !(error instanceof Error && "code" in error)) return error;
  return new CommandError(error.message, 1, { cause: error });
}

/**
 * Opens a restore point in the running cluster's own backups.
 *
 * @param onHistories Called with the backup histories of this cluster and of the clusters that it was
 *   restored from, even if no restore point is found afterwards.
 * @throws The errors of `openRestorePoint`.
 */
export async function openOwnBackup(
  backupChoice: BackupChoice,
  range: KeyRange,
  client: Client,
  onHistories?: (ownHistories: readonly OwnPast[]) => void,
): Promise<OwnBackup> {
  const { clusterId } = await currentHeader({ range }, client);
  const pendingOverview = withRetries((options) => client.inspection.overview(options));
  const lineage = (await ignoreErrorCode("UNIMPLEMENTED", pendingOverview))?.lineage; // etcd has no overview
  const findOwnPast = (allHistories: OpenRestorePoint["histories"]): OwnPast[] => {
    const ownPast = findOwnPastHistories(allHistories, clusterId, lineage);
    onHistories?.(ownPast);
    return ownPast;
  };
  // It may be unknown which cluster this one was restored from. Then a backup can't be matched by its cluster
  // id. The only evidence left is whether the backup agrees with a sample of the live keys.
  const isRestoreSourceUnknown = lineage === undefined || lineage.hasUnknownSource === true;
  await using cleanupStack = new AsyncDisposableStack();
  const restorePoint = cleanupStack.use(
    await openOwnRestorePoint(backupChoice, findOwnPast, isRestoreSourceUnknown),
  );
  const ownPastHistories = findOwnPast(restorePoint.histories);
  const sampleUnchangedSinceBackup = (await sampleLiveKeys(range, client)).filter(
    ({ modRevision }) => modRevision <= restorePoint.point.revision,
  );
  const checkOrigin = (lookUp: KeyLookup): void => {
    const matchesSample = sampleUnchangedSinceBackup.every((live) => isSameVersion(live, lookUp(live.key)));
    if (matchesSample && isOwnPastState(ownPastHistories, restorePoint)) return;
    const { id } = restorePoint.history;
    const warning = `These backups are of the history ${id}, which is not known to be this cluster's past`;
    if (
      (backupChoice.history ?? backupChoice.backup) === undefined &&
      !(matchesSample && isRestoreSourceUnknown && sampleUnchangedSinceBackup.length > 0)
    )
      throw new CommandError(
        `${warning}. Nothing was changed. To read them all the same, give --history ${id}.`,
      );
    printWarning(`${warning}. They may have another cluster's keys`);
  };
  tuneForBulkData();
  const resources = cleanupStack.move();
  return {
    opened: restorePoint,
    past: ownPastHistories,
    check: checkOrigin,
    [Symbol.asyncDispose]: () => resources.disposeAsync(),
  };
}

async function openOwnRestorePoint(
  choice: BackupChoice,
  findOwnPast: (histories: OpenRestorePoint["histories"]) => readonly OwnPast[],
  isRestoreSourceUnknown: boolean,
): Promise<OpenRestorePoint> {
  const openInOwnHistory = (pointChoice: BackupChoice) =>
    openRestorePoint(pointChoice, (allHistories) => findOwnPast(allHistories)[0]?.history);
  const restorePoint = await openInOwnHistory(choice).catch((error: unknown) => {
    const plannerError = error instanceof CommandError ? error.cause : error;
    // The cluster's own backups may begin after the requested point, so try the backups of other clusters in
    // the store. Don't do that if the newest state was requested: no other cluster's backups can stand in for
    // that state.
    if (
      !(plannerError instanceof NoSuchBackupError) ||
      !isRestoreSourceUnknown ||
      parseRestoreTarget(choice) === "newest"
    )
      throw error;
    return openRestorePoint(choice).catch(() => Promise.reject(error));
  });
  // If the cluster has no backups of its own, its newest backed-up state is the revision that it was restored
  // from.
  const { revision: lastOwnRevision = Infinity } = findOwnPast(restorePoint.histories)[0] ?? {};
  if (
    parseRestoreTarget(choice) !== "newest" ||
    choice.history !== undefined ||
    restorePoint.point.revision <= lastOwnRevision
  )
    return restorePoint;
  await restorePoint[Symbol.asyncDispose]();
  return await openInOwnHistory({ ...choice, toRevision: `${lastOwnRevision}` });
}

/**
 * Returns a sample of live keys: some from the range, some from the whole store, and `extraKeys`. Keys that
 * the user may not read are skipped.
 *
 * The sample shows whether a backup is from this cluster: such a backup contains every sampled key that
 * hasn't changed since the backup. The comparison also detects a rollback of the cluster that no backup agent
 * has noticed.
 *
 * @param revision The revision at which the keys are read. 0 means the newest.
 */
export async function sampleLiveKeys(
  range: KeyRange,
  client: Pick<Client, "range">,
  revision = 0,
  extraKeys: readonly Bytes[] = [],
): Promise<KeyValue[]> {
  const readSample = async (sampleRange: KeyRange): Promise<readonly KeyValue[]> =>
    (
      await withRetries((options) =>
        client.range(sampleRange, { ...options, revision, limit: LIVE_KEY_SAMPLE_SIZE }),
      )
    ).keyValues;
  const readsThatMayBeDenied = [everyKey(), ...extraKeys.map(exactly)].map(
    async (sampleRange) => (await ignoreErrorCode("PERMISSION_DENIED", readSample(sampleRange))) ?? [],
  );
  return (await Promise.all([...readsThatMayBeDenied, readSample(range)])).flat();
}

export function isSameVersion(
  liveKeyValue: KeyValue,
  savedKeyValue: ReturnType<KeyLookup> | KeyValue,
): boolean {
  return (
    savedKeyValue?.createRevision === liveKeyValue.createRevision &&
    savedKeyValue.modRevision === liveKeyValue.modRevision &&
    equalBytes(savedKeyValue.value, liveKeyValue.value)
  );
}
