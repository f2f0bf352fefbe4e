import { existsSync } from "node:fs";
import { copyFile, link, mkdir, readdir, rm } from "node:fs/promises";
import { join } from "node:path";
import { compareLogEnds, type LogEnd, type RecentChanges } from "@quorate/lineage";
import { readFence, LOG_DIRECTORY } from "@quorate/member-directory";
import type { Entry, EntryId, LogIndex } from "@quorate/raft";
import {
  STATE_COLUMNS,
  isClientWrite,
  isLearner,
  type AppliedPosition,
  type Command,
  type Membership,
} from "@quorate/state-machine";
import {
  StorageIdentityError,
  StorageLockedError,
  type LogIdentity,
  type LogStorage,
} from "@quorate/storage";
import { RocksLogStorage } from "@quorate/storage-rocksdb";
import { encodeSnapshotRows } from "@quorate/wire";
import { decodeCommittedEntry } from "../../apply/committed-entries";
import type { AppliedState } from "../../disk/applied-state";
import { openAppliedState } from "../../disk/open-applied-state";
import { lastLogPosition } from "../../log/log-end";
import { ChunkReader } from "../../snapshots/chunk-reader";
import { hashRecentChanges } from "./recent-changes";

/** The contents of a stopped member: its state, with every entry of its log applied. */
export interface CopyContents {
  readonly identity: LogIdentity;
  /** The term and index of the last entry in the copy's state. */
  readonly last: EntryId;
  /** The last entry that the member knew to be committed, and its revision. */
  readonly committed: AppliedPosition;
  /**
   * A lower bound for the revisions that were created by the entries from the query's `fromIndex` on.
   * `undefined` if the log doesn't reach back that far.
   */
  readonly fromRevision: number | undefined;
  /** The applied position after the whole log has been applied. */
  readonly position: AppliedPosition;
  readonly membership: Membership;
  /** True if the member is a learner both at `committed` and at the end of its log. */
  readonly isLearner: boolean;
  /** True if the member's log has lost entries that its state has already applied. */
  readonly isLogShort: boolean;
  /**
   * The writes in the log after the fork point (the entry from which another cluster continued). Set only if
   * the query has a `fork`.
   */
  readonly sinceFork?: WritesSinceFork;
  /** Computes a hash for each of the newest revisions. */
  recentChanges(): RecentChanges;
  /** Yields the state's rows in chunks, in the format of a full backup. */
  chunks(): AsyncIterable<Uint8Array>;
}

export interface MemberCopy extends CopyContents, AsyncDisposable {}

/** Optional questions about a stopped member's log. */
interface CopyQuery {
  /** Asks for the first revision that the entries from this log index on may have created. */
  readonly fromIndex?: number | undefined;
  /** Asks for the writes after this entry, at which another cluster branched off (the fork point). */
  readonly fork?: LogEnd | undefined;
}

interface WritesSinceFork {
  /** True if the log certainly doesn't contain the entry at the fork point. */
  readonly lacksFork: boolean;
  /**
   * Set if clients have written after the fork point, or if the log is too short to rule that out.
   * "without-revision" means that some write created no revision, such as a lease grant. That case is
   * reported separately, because write times are recorded only for revisions.
   */
  readonly writes: "with-revisions" | "without-revision" | undefined;
  /** The last log entry after the fork point that may contain a client's write. */
  readonly lastWrite: LogEnd | undefined;
}

/** The kinds of client write that create no revision. */
const KINDS_WITHOUT_REVISION: readonly Command["kind"][] = ["auth", "quota", "lease-grant"];
const READ_BATCH_ENTRIES = 64;
const READ_BATCH_BYTES = 1024 * 1024;
/**
 * Matches the directory names of a member's databases, and of the snapshots that the member was installing.
 */
const DATABASE_DIRECTORY_PATTERN = /^(?:raft|state|state\.replaced|state\.sealed-\d+)$/;
/** Matches the files that RocksDB never changes. For these a hard link is as good as a copy. */
const IMMUTABLE_FILE_PATTERN = /\.(?:sst|blob)$/;

/**
 * Reads the data of a stopped member through a temporary copy, without changing the original. Entries that
 * the member didn't know to be committed are applied too, as for `--force-new-cluster`.
 *
 * @param scratchDirectory A directory on the same disk. It is emptied now, and removed at the end.
 * @throws The data are corrupt, or of a newer build.
 */
export async function openMemberCopy(
  nodeDir: string,
  scratchDirectory: string,
  query: CopyQuery = {},
): Promise<MemberCopy> {
  const corruptionMarker = readFence(nodeDir);
  if (corruptionMarker !== undefined)
    throw new StorageIdentityError(`its ${corruptionMarker.part} is corrupt: ${corruptionMarker.why}`);
  await using stack = new AsyncDisposableStack();
  const removeScratchDirectory = (): Promise<void> => rm(scratchDirectory, { recursive: true, force: true });
  await removeScratchDirectory();
  stack.defer(removeScratchDirectory);
  for (const name of await readdir(nodeDir))
    if (DATABASE_DIRECTORY_PATTERN.test(name))
      await copyDatabase(join(nodeDir, name), join(scratchDirectory, name));
  await using log = await RocksLogStorage.open({ directory: join(scratchDirectory, LOG_DIRECTORY) });
  const state = await openAppliedState(scratchDirectory, log.start.compacted.index);
  stack.use(state.storage);
  const contents = readCopyContents(log, state, query);
  const ownedResources = stack.move();
  return { ...contents, [Symbol.asyncDispose]: () => ownedResources.disposeAsync() };
}

/** Applies the whole log to `state`, which therefore must be a copy. */
export function readCopyContents(
  log: LogStorage,
  state: AppliedState,
  { fromIndex, fork }: CopyQuery,
): CopyContents {
  applyUpTo(log.start.hardState.commit, log, state);
  const { position: committed, membership: committedMembership } = state.stateMachine;
  applyUpTo(lastLogPosition(log.start).at.index, log, state);
  const { position, membership } = state.stateMachine;
  return {
    identity: log.start.identity,
    last: { term: position.term, index: position.index } as EntryId,
    committed,
    fromRevision: fromIndex === undefined ? undefined : estimateFirstRevision(fromIndex, log, position),
    position,
    membership,
    isLearner: [committedMembership, membership].every((candidateMembership) =>
      isLearner(candidateMembership, log.start.identity.memberId),
    ),
    isLogShort: lastLogPosition(log.start).at.index < position.index,
    ...(fork && { sinceFork: findWritesSinceFork(fork, log) }),
    recentChanges: () => hashRecentChanges(state.store, position),
    chunks: () => readChunks(state),
  };
}

/** Returns whether any process has the member's log open, including a process in another container. */
export async function isLogInUse(nodeDir: string): Promise<boolean> {
  const directory = join(nodeDir, LOG_DIRECTORY);
  // eslint-disable-next-line quorate/no-blocking-calls -- runs only at the start, or in a command
  if (!existsSync(directory)) return false;
  try {
    await using _log = await RocksLogStorage.open({ directory });
    return false;
  } catch (error) {
    // Opening takes the lock first. So any other error, such as corruption, means that no process uses the
    // log.
    return error instanceof StorageLockedError;
  }
}

async function copyDatabase(from: string, to: string): Promise<void> {
  await mkdir(to, { recursive: true, mode: 0o700 });
  for (const name of await readdir(from)) {
    const paths = [join(from, name), join(to, name)] as const;
    await (IMMUTABLE_FILE_PATTERN.test(name)
      ? link(...paths).catch(() => copyFile(...paths))
      : copyFile(...paths));
  }
}

function applyUpTo(index: LogIndex, log: LogStorage, { stateMachine, store }: AppliedState): void {
  const lastIndex = Math.min(index, lastLogPosition(log.start).at.index) as LogIndex;
  const { index: compactedIndex } = log.start.compacted;
  if (stateMachine.position.index < compactedIndex)
    throw new StorageIdentityError(
      `its state is incomplete: it ends at ${stateMachine.position.index}, and its log begins after ${compactedIndex}`,
    );
  while (stateMachine.position.index < lastIndex) {
    const entries = log.read((stateMachine.position.index + 1) as LogIndex, lastIndex, READ_BATCH_BYTES);
    const batch = store.batch();
    stateMachine.apply(entries.map(decodeCommittedEntry), batch, { awaitedIndexes: new Set() });
    batch.write({ sync: false });
  }
}

function findWritesSinceFork(fork: LogEnd, log: LogStorage): WritesSinceFork {
  const { compacted } = log.start;
  const lastIndex = lastLogPosition(log.start).at.index;
  const readEntries = (from: number, to: number): readonly Entry[] =>
    log.read(from as LogIndex, to as LogIndex, Infinity);
  const termAt = (index: number): number | undefined => {
    if (index === compacted.index) return compacted.term;
    return index <= lastIndex ? readEntries(index, index)[0]?.term : undefined;
  };
  // The terms of compacted entries are unknown. But terms never decrease within a log, so an entry before the
  // compaction point can't have a higher term than the last compacted entry.
  const lacksFork =
    fork.index < compacted.index ? fork.term > compacted.term : termAt(fork.index) !== fork.term;
  let writes: WritesSinceFork["writes"];
  let lastWrite: LogEnd | undefined;
  for (
    let batchEndIndex = lastIndex;
    batchEndIndex > compacted.index;
    batchEndIndex = (batchEndIndex - READ_BATCH_ENTRIES) as LogIndex
  )
    for (const entry of readEntries(
      Math.max(compacted.index, batchEndIndex - READ_BATCH_ENTRIES) + 1,
      batchEndIndex,
    ).toReversed()) {
      if (compareLogEnds(entry, fork) <= 0) return { lacksFork, writes, lastWrite };
      for (const { kind } of decodeCommittedEntry(entry).commands.filter(isClientWrite)) {
        lastWrite ??= { term: entry.term, index: entry.index };
        if (KINDS_WITHOUT_REVISION.includes(kind))
          return { lacksFork, writes: "without-revision", lastWrite };
        writes = "with-revisions";
      }
    }
  if (compareLogEnds(compacted, fork) <= 0) return { lacksFork, writes, lastWrite };
  return { lacksFork, writes: "with-revisions", lastWrite: lastWrite ?? compacted };
}

/**
 * Estimates the first revision of the entries from `fromIndex` on, by counting back from the last revision.
 * Not every request creates a revision, so the result may be too early, but never too late.
 */
function estimateFirstRevision(
  fromIndex: number,
  log: LogStorage,
  { revision }: AppliedPosition,
): number | undefined {
  if (fromIndex <= log.start.compacted.index) return undefined;
  const lastIndex = lastLogPosition(log.start).at.index;
  let requestCount = 0;
  for (let nextIndex = fromIndex; nextIndex <= lastIndex;) {
    const entries = log.read(nextIndex as LogIndex, lastIndex, READ_BATCH_BYTES);
    for (const entry of entries)
      if (entry.type === "command") requestCount += decodeCommittedEntry(entry).commands.length;
    nextIndex += entries.length;
  }
  return Math.max(1, revision - requestCount) + 1;
}

async function* readChunks({ store }: AppliedState): AsyncGenerator<Uint8Array> {
  let rowsLoaded = Promise.withResolvers<void>();
  using chunkReader = new ChunkReader(
    { columns: STATE_COLUMNS, chunkBytesMax: READ_BATCH_BYTES },
    { store, loaded: () => rowsLoaded.resolve() },
  );
  while (chunkReader.total === undefined) {
    rowsLoaded = Promise.withResolvers();
    const rowsByColumn = chunkReader.next();
    if (rowsByColumn === undefined) await rowsLoaded.promise;
    else yield encodeSnapshotRows(rowsByColumn);
  }
}
