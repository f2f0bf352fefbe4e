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
import { isInPast, findOwnPastHistories, type OwnPast } from "./own-past";

export interface KeyPage {
  readonly revision: number;
  /**
   * If the user requested a time: the highest revision that may have been written by that time. `undefined`
   * if that revision is unknown.
   */
  readonly latestRevision?: number | undefined;
  readonly keyValues: readonly KeyValue[];
}

type Client = Pick<QuorateClient, "range" | "inspection">;

/**
 * How many live keys are compared with a backup, to check that the backup is from this cluster. This many are
 * sampled from the whole store, and as many from the selected range.
 */
const SAMPLE_SIZE = 50;

/**
 * An opened backup that is expected to be an earlier state of the running cluster. `check` verifies that
 * expectation.
 */
export interface OwnBackup extends AsyncDisposable {
  readonly opened: OpenRestorePoint;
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
  choice: BackupChoice,
  { range, has }: KeySelection,
  client: Client,
): AsyncGenerator<KeyPage, void> {
  try {
    await using ownBackup = await openOwnBackup(choice, range, client);
    const { point, state } = ownBackup.opened;
    using rowProgress = new RowProgress(point);
    const checkOrigin = (lookUp: KeyLookup): void => {
      rowProgress.end();
      ownBackup.check(lookUp);
    };
    const request = {
      ...state,
      scratchDirectory: tmpdir(),
      check: checkOrigin,
      progress: rowProgress.progress,
    };
    for await (const page of rangeInScratchDirectory(request, { key: range.start, rangeEnd: range.end }))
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
  choice: BackupChoice,
  range: KeyRange,
  client: Client,
  onHistories?: (past: readonly OwnPast[]) => void,
): Promise<OwnBackup> {
  const { clusterId } = await currentHeader({ range }, client);
  const pendingOverview = withRetries((options) => client.inspection.overview(options));
  const lineage = (await ignoreErrorCode("UNIMPLEMENTED", pendingOverview))?.lineage; // etcd has no overview
  const findOwnPast = (allHistories: OpenRestorePoint["histories"]): OwnPast[] => {
    const ownPast = findOwnPastHistories(allHistories, clusterId, lineage);
    onHistories?.(ownPast);
    return ownPast;
  };
  // If it is unknown which cluster this cluster was restored from, the backups can't be matched by cluster
  // identity. Only comparing a sample of live keys can then show that a backup is an earlier state of this
  // cluster.
  const hasUnknownSource = lineage === undefined || lineage.hasUnknownSource === true;
  await using stack = new AsyncDisposableStack();
  const restorePoint = stack.use(await openOwnRestorePoint(choice, findOwnPast, hasUnknownSource));
  const ownPastHistories = findOwnPast(restorePoint.histories);
  const unchangedSample = (await liveSample(range, client)).filter(
    ({ modRevision }) => modRevision <= restorePoint.point.revision,
  );
  const checkOrigin = (lookUp: KeyLookup): void => {
    const matchesSample = unchangedSample.every((live) => isSameVersion(live, lookUp(live.key)));
    if (matchesSample && isInPast(ownPastHistories, restorePoint)) return;
    const { id } = restorePoint.history;
    const warning = `These backups are of the history ${id}, which is not known to be this cluster's past`;
    if (
      (choice.history ?? choice.backup) === undefined &&
      !(matchesSample && hasUnknownSource && unchangedSample.length > 0)
    )
      throw new CommandError(
        `${warning}. Nothing was changed. To read them all the same, give --history ${id}.`,
      );
    printWarning(`${warning}. They may have another cluster's keys`);
  };
  tuneForBulkData();
  const resources = stack.move();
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
  hasUnknownSource: boolean,
): Promise<OpenRestorePoint> {
  const open = (pointChoice: BackupChoice) =>
    openRestorePoint(pointChoice, (allHistories) => findOwnPast(allHistories)[0]?.history);
  const restorePoint = await open(choice).catch((error: unknown) => {
    const plannerError = error instanceof CommandError ? error.cause : error;
    // The cluster's own backups may begin after the requested point, so try the backups of other clusters in
    // the store. Don't do that if the newest state was requested: no other cluster's backups can stand in for
    // that state.
    if (
      !(plannerError instanceof NoSuchBackupError) ||
      !hasUnknownSource ||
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
  return await open({ ...choice, toRevision: `${lastOwnRevision}` });
}

/**
 * Returns a sample of live keys: some from the range, some from the whole store, and `extraKeys`. Keys that
 * the user may not read are skipped. A genuine backup of this cluster must contain every sampled key that
 * hasn't changed since the backup. Comparing the sample also detects a rollback that no backup agent has
 * noticed.
 *
 * @param revision 0: the newest.
 */
export async function liveSample(
  range: KeyRange,
  client: Pick<Client, "range">,
  revision = 0,
  extraKeys: readonly Bytes[] = [],
): Promise<KeyValue[]> {
  const readSample = async (sampleRange: KeyRange): Promise<readonly KeyValue[]> =>
    (await withRetries((options) => client.range(sampleRange, { ...options, revision, limit: SAMPLE_SIZE })))
      .keyValues;
  const optionalReads = [everyKey(), ...extraKeys.map(exactly)].map(
    async (sampleRange) => (await ignoreErrorCode("PERMISSION_DENIED", readSample(sampleRange))) ?? [],
  );
  return (await Promise.all([...optionalReads, readSample(range)])).flat();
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
