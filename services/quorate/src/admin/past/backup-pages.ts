/** Reads keys from the backups of the running cluster's own history, and from no other unless the user has chosen it. */
import { tmpdir } from "node:os";
import { NoSuchBackupError } from "@quorate/backup";
import { equalBytes } from "@quorate/base";
import { everyKey, exactly, KeyValue, type Bytes, type KeyRange, type QuorateClient } from "@quorate/client";
import { scratchRange, type KeyLookup } from "@quorate/restore";
import { withRetries } from "../../connection/retries";
import { printWarning } from "../../output/print-warning";
import { CommandError } from "../../terminal/command-error";
import { selectionOf, type BackupChoice } from "../restore/restore-flags";
import { openRestorePoint, type OpenRestorePoint } from "../restore/restore-point";
import { expectBulkData } from "../bulk-data";
import { RowProgress } from "../restore/row-progress";
import { currentHeader, unless, type KeySelection } from "./cluster-reads";
import { isInPast, ownPastIn, type OwnPast } from "./own-past";

export interface KeyPage {
  readonly revision: number;
  /** For a time: no later revision was written by then. `undefined`: unknown. */
  readonly latestRevision?: number | undefined;
  readonly keyValues: readonly KeyValue[];
}

type Client = Pick<QuorateClient, "range" | "inspection">;

/** So many live keys of the whole store, and as many of the range, are compared with the backups. */
const COMPARED_KEYS = 50;

/** A state in the backups that is meant to be the running cluster's past. */
export interface OwnBackup extends AsyncDisposable {
  readonly opened: OpenRestorePoint;
  readonly past: readonly OwnPast[];
  /** Must be called with the restored state before it is used. @throws {CommandError} It may be another cluster's. */
  readonly check: (lookUp: KeyLookup) => void;
}

/** Restores a backup into a temporary directory, and reads the selected keys of it. @throws {CommandError} The backup can't be read. */
export async function* backupPages(
  choice: BackupChoice,
  { range, has }: KeySelection,
  client: Client,
): AsyncGenerator<KeyPage, void> {
  try {
    await using own = await openOwnBackup(choice, range, client);
    const { point, state } = own.opened;
    using rows = new RowProgress(point);
    const check = (lookUp: KeyLookup): void => {
      rows.end();
      own.check(lookUp);
    };
    const request = { ...state, scratchDirectory: tmpdir(), check, progress: rows.progress };
    for await (const page of scratchRange(request, { key: range.start, rangeEnd: range.end }))
      yield {
        revision: point.revision,
        latestRevision: point.next?.revision,
        keyValues: page.filter(({ key }) => has?.(key) ?? true).map((fields) => new KeyValue(fields)),
      };
  } catch (error) {
    throw explainedBackupError(error);
  }
}

/** An error without a code is unexpected, and stays as it is, so that its stack is shown. */
export function explainedBackupError(error: unknown): unknown {
  if (error instanceof CommandError || !(error instanceof Error && "code" in error)) return error;
  return new CommandError(error.message, 1, { cause: error });
}

/**
 * Asks the judge of restores for a state of the cluster's own history.
 *
 * @param listed Is told which histories are the cluster's past, also if the judge then refuses.
 * @throws As `openRestorePoint`.
 */
export async function openOwnBackup(
  choice: BackupChoice,
  range: KeyRange,
  client: Client,
  listed?: (past: readonly OwnPast[]) => void,
): Promise<OwnBackup> {
  const { clusterId } = await currentHeader({ range }, client);
  const overview = withRetries((options) => client.inspection.overview(options));
  const facts = (await unless("UNIMPLEMENTED", overview))?.lineage; // etcd has none
  const pastIn = (all: OpenRestorePoint["histories"]): OwnPast[] => {
    const found = ownPastIn(all, clusterId, facts);
    listed?.(found);
    return found;
  };
  // Where the source is unknown, live keys must show whether a backup is the cluster's past.
  const mayHaveSource = facts === undefined || facts.hasUnknownSource === true;
  await using stack = new AsyncDisposableStack();
  const opened = stack.use(await openOwn(choice, pastIn, mayHaveSource));
  const past = pastIn(opened.histories);
  const old = (await liveSample(range, client)).filter(
    ({ modRevision }) => modRevision <= opened.point.revision,
  );
  const check = (lookUp: KeyLookup): void => {
    const fits = old.every((one) => isSameVersion(one, lookUp(one.key)));
    if (fits && isInPast(past, opened)) return;
    const { id } = opened.history;
    const doubt = `These backups are of the history ${id}, which is not known to be this cluster's past`;
    if ((choice.history ?? choice.backup) === undefined && !(fits && mayHaveSource && old.length > 0))
      throw new CommandError(
        `${doubt}. Nothing was changed. To read them all the same, give --history ${id}.`,
      );
    printWarning(`${doubt}. They may have another cluster's keys`);
  };
  expectBulkData();
  const owned = stack.move();
  return { opened, past, check, [Symbol.asyncDispose]: () => owned.disposeAsync() };
}

async function openOwn(
  choice: BackupChoice,
  pastIn: (histories: OpenRestorePoint["histories"]) => readonly OwnPast[],
  mayHaveSource: boolean,
): Promise<OpenRestorePoint> {
  const open = (wanted: BackupChoice) => openRestorePoint(wanted, (all) => pastIn(all)[0]?.history);
  const opened = await open(choice).catch((error: unknown) => {
    const refusal = error instanceof CommandError ? error.cause : error;
    // The own history may begin after the wanted state. One that has a doubt about its newest state has no substitute.
    if (!(refusal instanceof NoSuchBackupError) || !mayHaveSource || selectionOf(choice) === "newest")
      throw error;
    return openRestorePoint(choice).catch(() => Promise.reject(error));
  });
  // The newest state of a cluster without backups of its own is the one from which it was made.
  const { revision = Infinity } = pastIn(opened.histories)[0] ?? {};
  if (selectionOf(choice) !== "newest" || choice.history !== undefined || opened.point.revision <= revision)
    return opened;
  await opened[Symbol.asyncDispose]();
  return await open({ ...choice, toRevision: `${revision}` });
}

/**
 * Returns some live keys of the range and of the whole store, and the `named` ones, as far as the user may read them. A copy of the cluster's past
 * has each that hasn't changed since. That also finds a rollback which no agent has seen.
 *
 * @param revision 0: the newest.
 */
export async function liveSample(
  range: KeyRange,
  client: Pick<Client, "range">,
  revision = 0,
  named: readonly Bytes[] = [],
): Promise<KeyValue[]> {
  const read = async (keys: KeyRange): Promise<readonly KeyValue[]> =>
    (await withRetries((options) => client.range(keys, { ...options, revision, limit: COMPARED_KEYS })))
      .keyValues;
  const others = [everyKey(), ...named.map(exactly)].map(
    async (keys) => (await unless("PERMISSION_DENIED", read(keys))) ?? [],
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
