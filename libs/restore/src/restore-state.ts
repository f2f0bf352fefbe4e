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

/** One of the backups that make up a state. */
export interface RestoredBackup {
  readonly kind: "full" | "incremental";
  /**
   * Its chunks, each an encoded `SnapshotRows`. They are valid only if all can be read without an error.
   * Several incremental backups may follow each other here, with an empty chunk between them.
   */
  readonly chunks: AsyncIterable<Uint8Array>;
}

/** HashKV of the source. */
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
  readonly revision: number;
  /** The hash to check the result against. It is compared only if it is of the requested revision. */
  readonly expected?: ExpectedHash | undefined;
  /** Default: the users, roles and quotas of the last backup. */
  readonly access?: AuthAndQuotas | undefined;
  /** The new cluster that the state bootstraps. If it is missing, the state stays in its cluster. */
  readonly bootstrap?: RestoreBootstrap | undefined;
  /** Set if the thread has other work, which must not wait for more than a few milliseconds. */
  readonly sharesThread?: boolean;
  readonly progress?: (rows: number) => void;
}

/** The revision would be so high that the cluster could run out of revisions. */
export class RevisionLimitError extends Error {
  override readonly name = "RevisionLimitError";
  readonly code = "revision-limit";

  constructor(revision: number, bumpRevision: number) {
    const most = Math.max(0, RESTORED_REVISION_MAX - revision);
    super(
      `Cannot raise revision ${revision} by ${bumpRevision}: the maximum is ${most}, so that the cluster never runs out of revisions`,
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
 * The number of rows of ordinary size that are hashed in one step before yielding: 1 MiB at most. Writing a
 * segment takes the agent dozens of event loop turns, and each waits for one step.
 */
const HASH_ROWS_PER_STEP = 250;
/** The compaction work per step for a restore that has its thread to itself: 16 MiB at most. */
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
  const isComparable = expected?.revision === revision;
  const hash = await computeHashKv(restorer, isComparable ? expected.compactRevision : undefined);
  if (isComparable && hash !== expected.hash) throw new HashMismatchError(hash, expected);
  const finishing = restorer.finish(
    bootstrap,
    request.sharesThread === true ? undefined : COMPACTION_WORK_PER_STEP,
  );
  return { position: await runYielding(finishing), hash };
}

/** Gives the rows of all backups to a restorer. */
export async function readBackups(
  restorer: StateRestorer,
  { backups, progress }: Pick<StateRestoreRequest, "backups" | "progress">,
): Promise<void> {
  let rows = 0;
  for (const { kind, chunks } of backups) {
    restorer.begin(kind);
    for await (const chunk of chunks) {
      if (chunk.length === 0 && kind === "incremental") {
        restorer.end();
        restorer.begin(kind);
      }
      for (const section of decodeSnapshotRows(chunk)) {
        restorer.rows(section);
        rows += section.keys.length;
      }
      progress?.(rows);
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
  using run = restorer.hashKv(compactRevision);
  for (;;) {
    const hash = run.step(HASH_ROWS_PER_STEP);
    if (hash !== undefined) return hash;
    await yieldToOthers();
  }
}
