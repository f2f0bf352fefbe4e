/** Finds the keys of an earlier time or revision: in the cluster's history if that still has them, and otherwise in the backups. */
import { QuorateError, type KeyRange, type QuorateClient, type ResponseHeader } from "@quorate/client";
import { CALL_TIMEOUT_MS, withRetries } from "../../connection/retries";
import { CommandError } from "../../terminal/command-error";
import { timeText } from "../restore/point-notes";
import type { BackupChoice } from "../restore/restore-flags";
import { backupPages, type KeyPage } from "./backup-pages";

export type Moment = { readonly revision: number } | { readonly time: number };

export interface KeySelection {
  readonly range: KeyRange;
  /** Chooses among the keys of the range. Default: all. */
  readonly has?: (key: Uint8Array) => boolean;
}

export interface PastKeys {
  readonly source: "history" | "backups";
  /** There is at least one page. */
  readonly pages: AsyncIterable<KeyPage>;
  readonly notes: readonly string[];
}

export interface PastRequest {
  readonly moment: Moment;
  readonly selection: KeySelection;
  /** True if the user has named the backups. They are then preferred to a history that knows the time only roughly. */
  readonly hasBackups: boolean;
  /** Leaves the history out. */
  readonly needsBackups: boolean;
  /** @throws {CommandError} It is not known where they are. */
  readonly findBackups: (why: string) => Promise<BackupChoice>;
}

type Client = Pick<QuorateClient, "get" | "range" | "pages" | "inspection">;

/** The backups know a time no better than this, in milliseconds. */
const EXACT_MS = 2000;

/** @throws {CommandError} Neither source has that moment. */
export async function pastKeys(request: PastRequest, client: Client): Promise<PastKeys> {
  const { moment, selection, hasBackups, needsBackups, findBackups } = request;
  const found = needsBackups ? undefined : await inHistory(moment, selection, client);
  const isRough = found?.knownUntil !== undefined;
  if (
    found !== undefined &&
    !(isRough && hasBackups) &&
    (await isReadable(found.revision, selection, client))
  ) {
    const notes =
      found.knownUntil === undefined
        ? []
        : [
            `The history knows that time only roughly, so this is the state of ${timeText(found.knownUntil)}. ` +
              "For a later one, give a revision, or give --from: backups know each second.",
          ];
    return { source: "history", pages: historyPages(found.revision, selection, client), notes };
  }
  const store = await findBackups(
    found === undefined
      ? `The history doesn't reach back to ${"time" in moment ? timeText(moment.time) : "that revision"}`
      : `Revision ${found.revision} is compacted`,
  );
  const point = "time" in moment ? { toTime: timeText(moment.time) } : { toRevision: `${moment.revision}` };
  const { clusterId } = await currentHeader(selection, client);
  return { source: "backups", pages: chosenPages({ ...store, ...point }, selection, clusterId), notes: [] };
}

export async function currentHeader(
  { range }: KeySelection,
  client: Pick<Client, "range">,
): Promise<ResponseHeader> {
  return (await withRetries((options) => client.range(range, { ...options, limit: 1, keysOnly: true })))
    .header;
}

/** False if the revision is compacted. */
export async function isReadable(
  revision: number,
  { range }: KeySelection,
  client: Pick<Client, "range">,
): Promise<boolean> {
  try {
    await withRetries((options) => client.range(range, { ...options, revision, limit: 1, keysOnly: true }));
    return true;
  } catch (error) {
    if (error instanceof QuorateError && error.code === "OUT_OF_RANGE") return false;
    throw error;
  }
}

/**
 * Returns the revision of a moment: for a time, the last one that was certainly written by then. `undefined` if the cluster can't tell.
 *
 * `knownUntil` is set if later revisions may also be from before that time.
 */
async function inHistory(
  moment: Moment,
  selection: KeySelection,
  client: Client,
): Promise<{ readonly revision: number; readonly knownUntil?: number } | undefined> {
  const { revision: newest } = await currentHeader(selection, client);
  if ("revision" in moment) {
    if (moment.revision <= newest) return moment;
    throw new CommandError(`There is no revision ${moment.revision} yet: the cluster is at ${newest}.`);
  }
  const timeOf = async (revision: number) => {
    const asked = withRetries((options) => client.inspection.revisionTimes([revision], options));
    // etcd and earlier builds tell no times. Any other failure would lead the search to a wrong revision.
    const times = await asked.catch((error: unknown) => {
      if (!(error instanceof QuorateError) || error.code !== "UNIMPLEMENTED") throw error;
    });
    return times?.get(revision);
  };
  // The oldest revisions may have no time, and the very newest may not have one yet.
  let [before, after, isTimed] = [0, newest + 1, false];
  while (after - before > 1) {
    const middle = Math.floor((before + after) / 2);
    const time = await timeOf(middle);
    if (time === undefined ? isTimed : time.latest > moment.time) after = middle;
    else [before, isTimed] = [middle, time !== undefined];
  }
  if (!isTimed) return undefined;
  const until = after > newest ? moment.time : ((await timeOf(after))?.earliest ?? moment.time);
  return moment.time - until > EXACT_MS ? { revision: before, knownUntil: until } : { revision: before };
}

async function* historyPages(
  revision: number,
  { range, has }: KeySelection,
  client: Client,
): AsyncGenerator<KeyPage> {
  // One namespace is a small part of a Kubernetes, so only its own values are fetched.
  const keysOnly = has !== undefined;
  for await (const page of client.pages(range, { revision, keysOnly, timeoutMs: CALL_TIMEOUT_MS })) {
    const reads = page.keyValues
      .filter(({ key }) => has?.(key) ?? true)
      .map(async (found) =>
        keysOnly ? (await withRetries((options) => client.get(found.key, { ...options, revision })))! : found,
      );
    yield { revision, keyValues: await Promise.all(reads) };
  }
}

async function* chosenPages(
  choice: BackupChoice,
  { range, has }: KeySelection,
  ownId: bigint,
): AsyncGenerator<KeyPage> {
  for await (const page of backupPages(choice, range, ownId))
    yield { ...page, keyValues: page.keyValues.filter(({ key }) => has?.(key) ?? true) };
}
