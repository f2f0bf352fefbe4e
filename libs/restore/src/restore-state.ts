import { setImmediate as yieldToOthers } from "node:timers/promises";
import {
  RESTORED_REVISION_MAX,
  StateRestorer,
  type AuthAndQuotas,
  type AppliedPosition,
  type RestoreBootstrap,
} from "@quorate/state-machine";
import { decodeSnapshotRows } from "@quorate/wire";
import { openState } from "./open-state";

/** One backup of the chain that a state is restored from. */
export interface RestoredBackup {
  readonly kind: "full" | "incremental";
  /**
   * The backup's chunks, each an encoded `SnapshotRows`. The data is valid only if all chunks can be read
   * without an error. The stream may hold several incremental backups, separated by an empty chunk.
   */
  readonly chunks: AsyncIterable<Uint8Array>;
}

/** The HashKV result of the cluster that was backed up. */
export interface ExpectedHash {
  readonly hash: number;
  readonly revision: number;
  readonly compactRevision: number;
}

export interface StateRestoreRequest {
  /** The member's data directory. The state is written to `state/` in it. */
  readonly directory: string;
  /** The full backup comes first. */
  readonly backups: readonly RestoredBackup[];
  /** The store revision to restore. */
  readonly revision: number;
  /**
   * The hash to check the restored state against. The check is skipped unless this hash was taken at the
   * requested revision.
   */
  readonly expected?: ExpectedHash | undefined;
  /** The users, roles and quotas to restore. Default: those of the last backup. */
  readonly access?: AuthAndQuotas | undefined;
  /**
   * The new cluster to bootstrap from the restored state. If this is missing, the state keeps the identity of
   * the original cluster.
   */
  readonly bootstrap?: RestoreBootstrap | undefined;
  /**
   * True if the restore shares its thread with other work. The restore then blocks the thread for only a few
   * milliseconds at a time.
   */
  readonly sharesThread?: boolean;
  /** Called after each chunk with the number of rows that have been read so far. */
  readonly progress?: (rows: number) => void;
}

/**
 * The operator has asked to raise the restored revision so far that the cluster could run out of revisions.
 */
export class RevisionLimitError extends Error {
  override readonly name = "RevisionLimitError";
  readonly code = "revision-limit";

  constructor(revision: number, bumpRevision: number) {
    const bumpMax = Math.max(0, RESTORED_REVISION_MAX - revision);
    super(
      `Cannot raise revision ${revision} by ${bumpRevision}: the maximum is ${bumpMax}, so that the cluster never runs out of revisions`,
    );
  }
}

/** The restored data differs from the data that was backed up. */
export class HashMismatchError extends Error {
  override readonly name = "HashMismatchError";
  readonly code = "hash-mismatch";

  constructor(
    readonly hash: number,
    readonly expected: ExpectedHash,
  ) {
    super(
      `The restored data differs from the backed up data: HashKV at revision ${expected.revision} is ${hash} instead of ${expected.hash}`,
    );
  }
}

/**
 * The number of rows that are hashed in one step, before yielding to the event loop: at most 1 MiB for rows
 * of ordinary size. Steps are short because the backup agent may be writing a backup segment on the same
 * thread. That write takes dozens of event loop turns, and each turn waits for one step.
 */
const HASH_ROWS_PER_STEP = 250;
/**
 * How much history compaction runs before yielding to the event loop, if the restore has its thread to
 * itself. One step covers 16 MiB at most.
 */
const COMPACTION_WORK_PER_STEP = 4000;

/**
 * Restores a state from backups into its own database, with a few chunks in memory at a time.
 *
 * @returns The position of the state, and its HashKV at `revision`.
 * @throws {RevisionLimitError} Nothing was written.
 * @throws {RestoreError | ReplayMismatchError | HashMismatchError} The backups don't make up that state.
 * @throws {UnsupportedVersionError} A newer build made them.
 * @throws Also the errors of `chunks`. After any error except RevisionLimitError, delete `directory`.
 */
export async function restoreState(
  request: StateRestoreRequest,
): Promise<{ readonly position: AppliedPosition; readonly hash: number }> {
  const { directory, revision, expected, bootstrap } = request;
  const bumpRevision = bootstrap?.bumpRevision ?? 0;
  if (bumpRevision > 0 && revision + bumpRevision > RESTORED_REVISION_MAX)
    throw new RevisionLimitError(revision, bumpRevision);
  await using storage = await openState(directory);
  const restorer = new StateRestorer({ target: revision, access: request.access }, { store: storage.store });
  await readBackups(restorer, request);
  const hasExpectedHashAtRevision = expected?.revision === revision;
  const hash = await computeHashKv(
    restorer,
    hasExpectedHashAtRevision ? expected.compactRevision : undefined,
  );
  if (hasExpectedHashAtRevision && hash !== expected.hash) throw new HashMismatchError(hash, expected);
  const finishSteps = restorer.finish(
    bootstrap,
    request.sharesThread === true ? undefined : COMPACTION_WORK_PER_STEP,
  );
  return { position: await runYielding(finishSteps), hash };
}

/** Gives the rows of all backups to a restorer. */
export async function readBackups(
  restorer: StateRestorer,
  { backups, progress }: Pick<StateRestoreRequest, "backups" | "progress">,
): Promise<void> {
  let rowCount = 0;
  for (const { kind, chunks } of backups) {
    restorer.begin(kind);
    for await (const chunk of chunks) {
      if (chunk.length === 0 && kind === "incremental") {
        restorer.end();
        restorer.begin(kind);
      }
      for (const columnRows of decodeSnapshotRows(chunk)) {
        restorer.rows(columnRows);
        rowCount += columnRows.keys.length;
      }
      progress?.(rowCount);
    }
    restorer.end();
  }
}

async function runYielding<T>(steps: Generator<void, T>): Promise<T> {
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
    await yieldToOthers();
  }
}

async function computeHashKv(restorer: StateRestorer, compactRevision: number | undefined): Promise<number> {
  using hashComputation = restorer.hashKv(compactRevision);
  for (;;) {
    const hash = hashComputation.step(HASH_ROWS_PER_STEP);
    if (hash !== undefined) return hash;
    await yieldToOthers();
  }
}
