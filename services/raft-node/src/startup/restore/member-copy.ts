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
  readonly last: EntryId;
  /** The last entry that the member knew to be committed, and its revision. */
  readonly committed: AppliedPosition;
  /**
   * No entry from `fromIndex` on has an earlier revision. `undefined`: the log doesn't reach back that far.
   */
  readonly fromRevision: number | undefined;
  readonly position: AppliedPosition;
  readonly membership: Membership;
  /** True if the member is a learner both at `committed` and at the end of its log. */
  readonly isLearner: boolean;
  /** True if its log has lost entries that its state has. */
  readonly isLogShort: boolean;
  /** What its log has after the fork. Set only if a fork was given. */
  readonly sinceFork?: SinceFork;
  recentChanges(): RecentChanges;
  /** The rows, as in a full backup. */
  chunks(): AsyncIterable<Uint8Array>;
}

export interface MemberCopy extends CopyContents, AsyncDisposable {}

interface CopyQuery {
  readonly fromIndex?: number | undefined;
  readonly fork?: LogEnd | undefined;
}

interface SinceFork {
  readonly lacksFork: boolean;
  /**
   * Set if clients have written after the fork, or if the log is too short to tell. The timeline has no time
   * for a write without a revision.
   */
  readonly writes: "with-revisions" | "without-revision" | undefined;
  /** No such write comes after this entry. */
  readonly lastWrite: LogEnd | undefined;
}

/** The kinds of client write that create no revision. */
const KINDS_WITHOUT_REVISION: readonly Command["kind"][] = ["auth", "quota", "lease-grant"];
const STEP_ENTRIES = 64;
const STEP_BYTES = 1024 * 1024;
/** The databases of a member, and the snapshots that it was installing. */
const DATABASE_NAME = /^(?:raft|state|state\.replaced|state\.sealed-\d+)$/;
/** Matches the files that RocksDB never changes. For these a hard link is as good as a copy. */
const IMMUTABLE_FILE = /\.(?:sst|blob)$/;

/**
 * Reads a stopped member without changing it. Entries that it didn't know to be committed count too, as for
 * `--force-new-cluster`.
 *
 * @param scratch A directory on the same disk. It is emptied now, and removed at the end.
 * @throws The data are corrupt, or of a newer build.
 */
export async function openMemberCopy(
  nodeDir: string,
  scratch: string,
  query: CopyQuery = {},
): Promise<MemberCopy> {
  const fence = readFence(nodeDir);
  if (fence !== undefined) throw new StorageIdentityError(`its ${fence.part} is corrupt: ${fence.why}`);
  await using stack = new AsyncDisposableStack();
  const remove = (): Promise<void> => rm(scratch, { recursive: true, force: true });
  await remove();
  stack.defer(remove);
  for (const name of await readdir(nodeDir))
    if (DATABASE_NAME.test(name)) await copyDatabase(join(nodeDir, name), join(scratch, name));
  await using log = await RocksLogStorage.open({ directory: join(scratch, LOG_DIRECTORY) });
  const state = await openAppliedState(scratch, log.start.compacted.index);
  stack.use(state.storage);
  const contents = readCopyContents(log, state, query);
  const owned = stack.move();
  return { ...contents, [Symbol.asyncDispose]: () => owned.disposeAsync() };
}

/** Applies the whole log to `state`, which therefore must be a copy. */
export function readCopyContents(
  log: LogStorage,
  state: AppliedState,
  { fromIndex, fork }: CopyQuery,
): CopyContents {
  applyUpTo(log.start.hardState.commit, log, state);
  const { position: committed, membership: before } = state.stateMachine;
  applyUpTo(lastLogPosition(log.start).at.index, log, state);
  const { position, membership } = state.stateMachine;
  return {
    identity: log.start.identity,
    last: { term: position.term, index: position.index } as EntryId,
    committed,
    fromRevision: fromIndex === undefined ? undefined : estimateFirstRevision(fromIndex, log, position),
    position,
    membership,
    isLearner: [before, membership].every((version) => isLearner(version, log.start.identity.memberId)),
    isLogShort: lastLogPosition(log.start).at.index < position.index,
    ...(fork && { sinceFork: findWritesSinceFork(fork, log) }),
    recentChanges: () => hashRecentChanges(state.store, position),
    chunks: () => readChunks(state),
  };
}

/** Returns whether a process has the member's log open, also one in another container. */
export async function isLogInUse(nodeDir: string): Promise<boolean> {
  const directory = join(nodeDir, LOG_DIRECTORY);
  // eslint-disable-next-line quorate/no-blocking-calls -- runs only at the start, or in a command
  if (!existsSync(directory)) return false;
  try {
    await using _log = await RocksLogStorage.open({ directory });
    return false;
  } catch (error) {
    // The lock comes first, so nobody uses a log that is found corrupt.
    return error instanceof StorageLockedError;
  }
}

async function copyDatabase(from: string, to: string): Promise<void> {
  await mkdir(to, { recursive: true, mode: 0o700 });
  for (const name of await readdir(from)) {
    const paths = [join(from, name), join(to, name)] as const;
    await (IMMUTABLE_FILE.test(name) ? link(...paths).catch(() => copyFile(...paths)) : copyFile(...paths));
  }
}

function applyUpTo(index: LogIndex, log: LogStorage, { stateMachine, store }: AppliedState): void {
  const last = Math.min(index, lastLogPosition(log.start).at.index) as LogIndex;
  const { index: compacted } = log.start.compacted;
  if (stateMachine.position.index < compacted)
    throw new StorageIdentityError(
      `its state is incomplete: it ends at ${stateMachine.position.index}, and its log begins after ${compacted}`,
    );
  while (stateMachine.position.index < last) {
    const entries = log.read((stateMachine.position.index + 1) as LogIndex, last, STEP_BYTES);
    const batch = store.batch();
    stateMachine.apply(entries.map(decodeCommittedEntry), batch, { awaitedIndexes: new Set() });
    batch.write({ sync: false });
  }
}

function findWritesSinceFork(fork: LogEnd, log: LogStorage): SinceFork {
  const { compacted } = log.start;
  const end = lastLogPosition(log.start).at.index;
  const read = (from: number, to: number): readonly Entry[] =>
    log.read(from as LogIndex, to as LogIndex, Infinity);
  const termAt = (index: number): number | undefined => {
    if (index === compacted.index) return compacted.term;
    return index <= end ? read(index, index)[0]?.term : undefined;
  };
  // The terms of compacted entries are gone, but terms never fall within a log.
  const lacksFork =
    fork.index < compacted.index ? fork.term > compacted.term : termAt(fork.index) !== fork.term;
  let writes: SinceFork["writes"];
  let lastWrite: LogEnd | undefined;
  for (let to = end; to > compacted.index; to = (to - STEP_ENTRIES) as LogIndex)
    for (const entry of read(Math.max(compacted.index, to - STEP_ENTRIES) + 1, to).toReversed()) {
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
  const last = lastLogPosition(log.start).at.index;
  let requests = 0;
  for (let next = fromIndex; next <= last;) {
    const entries = log.read(next as LogIndex, last, STEP_BYTES);
    for (const entry of entries)
      if (entry.type === "command") requests += decodeCommittedEntry(entry).commands.length;
    next += entries.length;
  }
  return Math.max(1, revision - requests) + 1;
}

async function* readChunks({ store }: AppliedState): AsyncGenerator<Uint8Array> {
  let loading = Promise.withResolvers<void>();
  using rows = new ChunkReader(
    { columns: STATE_COLUMNS, chunkBytesMax: STEP_BYTES },
    { store, loaded: () => loading.resolve() },
  );
  while (rows.total === undefined) {
    loading = Promise.withResolvers();
    const sections = rows.next();
    if (sections === undefined) await loading.promise;
    else yield encodeSnapshotRows(sections);
  }
}
