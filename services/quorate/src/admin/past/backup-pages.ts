/**
 * Reads keys from the backups of the running cluster's own history, and from no other unless the user has
 * chosen it.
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
   * If a time was requested: the last revision that may have been written by then. `undefined` if that is
   * unknown.
   */
  readonly latestRevision?: number | undefined;
  readonly keyValues: readonly KeyValue[];
}

type Client = Pick<QuorateClient, "range" | "inspection">;

/**
 * How many live keys of the whole store, and how many of the selected range, are compared with the backups.
 */
const SAMPLE_SIZE = 50;

/** A restore point that should be from the running cluster's own past. `check` verifies that. */
export interface OwnBackup extends AsyncDisposable {
  readonly opened: OpenRestorePoint;
  readonly past: readonly OwnPast[];
  /**
   * Verifies that the restored state is this cluster's past. It must be called before that state is used.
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
    using rows = new RowProgress(point);
    const check = (lookUp: KeyLookup): void => {
      rows.end();
      ownBackup.check(lookUp);
    };
    const request = { ...state, scratchDirectory: tmpdir(), check, progress: rows.progress };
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
 * Turns a backup error into a `CommandError`. An error without a code is unexpected, and is returned
 * unchanged, so that its stack is shown.
 */
export function explainedBackupError(error: unknown): unknown {
  if (error instanceof CommandError || !(error instanceof Error && "code" in error)) return error;
  return new CommandError(error.message, 1, { cause: error });
}

/**
 * Opens a restore point in the cluster's own backup history.
 *
 * @param onHistories Called with the histories that are the cluster's past, even if no restore point is found
 *   then.
 * @throws The errors of `openRestorePoint`.
 */
export async function openOwnBackup(
  choice: BackupChoice,
  range: KeyRange,
  client: Client,
  onHistories?: (past: readonly OwnPast[]) => void,
): Promise<OwnBackup> {
  const { clusterId } = await currentHeader({ range }, client);
  const overview = withRetries((options) => client.inspection.overview(options));
  const lineage = (await ignoreErrorCode("UNIMPLEMENTED", overview))?.lineage; // etcd has none
  const findOwnPast = (all: OpenRestorePoint["histories"]): OwnPast[] => {
    const ownPast = findOwnPastHistories(all, clusterId, lineage);
    onHistories?.(ownPast);
    return ownPast;
  };
  // If it is unknown which cluster this one was restored from, only a sample of live keys can show whether a
  // backup is its past.
  const hasUnknownSource = lineage === undefined || lineage.hasUnknownSource === true;
  await using stack = new AsyncDisposableStack();
  const opened = stack.use(await openOwnRestorePoint(choice, findOwnPast, hasUnknownSource));
  const past = findOwnPast(opened.histories);
  const unchangedSample = (await liveSample(range, client)).filter(
    ({ modRevision }) => modRevision <= opened.point.revision,
  );
  const check = (lookUp: KeyLookup): void => {
    const matchesSample = unchangedSample.every((live) => isSameVersion(live, lookUp(live.key)));
    if (matchesSample && isInPast(past, opened)) return;
    const { id } = opened.history;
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
  const owned = stack.move();
  return { opened, past, check, [Symbol.asyncDispose]: () => owned.disposeAsync() };
}

async function openOwnRestorePoint(
  choice: BackupChoice,
  findOwnPast: (histories: OpenRestorePoint["histories"]) => readonly OwnPast[],
  hasUnknownSource: boolean,
): Promise<OpenRestorePoint> {
  const open = (pointChoice: BackupChoice) =>
    openRestorePoint(pointChoice, (all) => findOwnPast(all)[0]?.history);
  const opened = await open(choice).catch((error: unknown) => {
    const refusal = error instanceof CommandError ? error.cause : error;
    // The cluster's own history may begin after the requested point, so the other histories are tried. That
    // isn't done for the newest state: if that is in doubt, no other history can replace it.
    if (
      !(refusal instanceof NoSuchBackupError) ||
      !hasUnknownSource ||
      parseRestoreTarget(choice) === "newest"
    )
      throw error;
    return openRestorePoint(choice).catch(() => Promise.reject(error));
  });
  // For a cluster without backups of its own, the newest state is the one that it was restored from.
  const { revision = Infinity } = findOwnPast(opened.histories)[0] ?? {};
  if (
    parseRestoreTarget(choice) !== "newest" ||
    choice.history !== undefined ||
    opened.point.revision <= revision
  )
    return opened;
  await opened[Symbol.asyncDispose]();
  return await open({ ...choice, toRevision: `${revision}` });
}

/**
 * Returns a sample of live keys: some of the range, some of the whole store, and `extraKeys`, as far as the
 * user may read them. A true copy of the cluster's past has each of them that hasn't changed since. This
 * comparison also detects a rollback that no agent has noticed.
 *
 * @param revision 0: the newest.
 */
export async function liveSample(
  range: KeyRange,
  client: Pick<Client, "range">,
  revision = 0,
  extraKeys: readonly Bytes[] = [],
): Promise<KeyValue[]> {
  const read = async (keys: KeyRange): Promise<readonly KeyValue[]> =>
    (await withRetries((options) => client.range(keys, { ...options, revision, limit: SAMPLE_SIZE })))
      .keyValues;
  const others = [everyKey(), ...extraKeys.map(exactly)].map(
    async (keys) => (await ignoreErrorCode("PERMISSION_DENIED", read(keys))) ?? [],
  );
  return (await Promise.all([...others, read(range)])).flat();
}

export function isSameVersion(live: KeyValue, saved: ReturnType<KeyLookup> | KeyValue): boolean {
  return (
    saved?.createRevision === live.createRevision &&
    saved.modRevision === live.modRevision &&
    equalBytes(saved.value, live.value)
  );
}
