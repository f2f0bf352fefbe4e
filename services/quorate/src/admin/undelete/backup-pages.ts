/** Reads keys from the backups of the running cluster's own history, and from no other unless the user has chosen it. */
import { tmpdir } from "node:os";
import { historyOfCluster, NoSuchBackupError, type History, type Manifest } from "@quorate/backup";
import { equalBytes } from "@quorate/base";
import { KeyValue, prefix, QuorateError, type KeyRange, type QuorateClient } from "@quorate/client";
import { scratchRange, type KeyLookup } from "@quorate/restore";
import { withRetries } from "../../connection/retries";
import { CommandError } from "../../terminal/command-error";
import type { BackupChoice } from "../restore/restore-flags";
import { openRestorePoint, type OpenRestorePoint } from "../restore/restore-point";

export interface KeyPage {
  readonly revision: number;
  /** For a time: no later revision was written by then. `undefined`: unknown. */
  readonly latestRevision?: number | undefined;
  /** Set if the keys are of backups that the user has chosen, and that aren't known to be this cluster's past. */
  readonly isOfOtherCluster?: boolean;
  readonly keyValues: readonly KeyValue[];
}

type Client = Pick<QuorateClient, "range" | "inspection">;

/** So many live keys are compared with the backups. */
const COMPARED_KEYS = 100;
/** Fewer equal keys prove no common past, because a script that sets up two clusters writes the same first keys into both. */
const PROVING_KEYS = 20;

/** Restores a backup into a temporary directory, and reads a range of it. @throws {CommandError} The backup can't be read. */
export async function* backupPages(
  choice: BackupChoice,
  range: KeyRange,
  client: Client,
): AsyncGenerator<KeyPage, void> {
  try {
    const { header } = await withRetries((options) =>
      client.range(range, { ...options, limit: 1, keysOnly: true }),
    );
    const ownIn = (all: readonly History<Manifest>[]) =>
      historyOfCluster(all, { clusterId: header.clusterId });
    // A cluster that an earlier build has restored doesn't know its source.
    await using opened = await openRestorePoint(choice, ownIn).catch((error: unknown) => {
      if (!(error instanceof NoSuchBackupError) || choice.history !== undefined) throw error;
      return openRestorePoint(choice).catch(() => Promise.reject(error));
    });
    const { revision, next, chain } = opened.point;
    const own = ownIn(opened.histories);
    const isChosen =
      (choice.history ?? choice.backup ?? (own ? undefined : choice.givenClusterOf)) !== undefined;
    const old = await unchangedSince(revision, range, client);
    const isLikely =
      own?.backups.includes(chain.at(-1)!) === true ||
      old.length >= PROVING_KEYS ||
      (await areInherited(old, client));
    let isOwn = false;
    const check = (lookUp: KeyLookup): void => {
      isOwn = isLikely && old.every((one) => isIn(lookUp, one));
      if (!isOwn && !isChosen) throw notOwn(opened);
    };
    const request = { ...opened.state, scratchDirectory: tmpdir(), check };
    for await (const page of scratchRange(request, { key: range.start, rangeEnd: range.end })) {
      const keyValues = page.map((fields) => new KeyValue(fields));
      yield { revision, latestRevision: next?.revision, isOfOtherCluster: !isOwn, keyValues };
    }
  } catch (error) {
    // An error without a code is unexpected, and its stack is shown.
    if (error instanceof CommandError || !(error instanceof Error && "code" in error)) throw error;
    throw new CommandError(error.message, 1, { cause: error });
  }
}

/**
 * Returns live keys that have not changed since a revision. A backup of that revision has them too, exactly if it is this cluster's past.
 * That tells more than ids: two clusters may share one, and a restored cluster has no backups of its own at first.
 */
async function unchangedSince(
  revision: number,
  range: KeyRange,
  client: Client,
): Promise<readonly KeyValue[]> {
  const read = async (keys: KeyRange): Promise<readonly KeyValue[]> => {
    const wanted = { maxModRevision: revision, limit: COMPARED_KEYS };
    return (await withRetries((options) => client.range(keys, { ...options, ...wanted }))).keyValues;
  };
  return await read(prefix("")).catch((error: unknown) => {
    if (error instanceof QuorateError && error.code === "PERMISSION_DENIED") return read(range);
    throw error;
  });
}

/** A cluster knows no times of the revisions that it has got from a backup. */
async function areInherited(keyValues: readonly KeyValue[], client: Client): Promise<boolean> {
  if (keyValues.length === 0) return false;
  const revisions = keyValues.map(({ modRevision }) => modRevision);
  try {
    return (await withRetries((options) => client.inspection.revisionTimes(revisions, options))).size === 0;
  } catch (error) {
    if (!(error instanceof QuorateError)) throw error;
    return error.code === "UNIMPLEMENTED";
  }
}

function isIn(lookUp: KeyLookup, { key, value, createRevision, modRevision }: KeyValue): boolean {
  const saved = lookUp(key);
  return (
    saved?.createRevision === createRevision &&
    saved.modRevision === modRevision &&
    equalBytes(saved.value, value)
  );
}

function notOwn({ history }: OpenRestorePoint): CommandError {
  return new CommandError(
    `The backups of that moment are of the history ${history.id}, which is not known to be this cluster's past. Nothing was changed. ` +
      `To read them all the same, give --history ${history.id}.`,
  );
}
