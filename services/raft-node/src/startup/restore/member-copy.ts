import { existsSync } from "node:fs";
import { copyFile, link, mkdir, readdir, rm } from "node:fs/promises";
import { join } from "node:path";
import type { RecentChanges } from "@quorate/lifecycle";
import { fenceOf, LOG_DIRECTORY } from "@quorate/member-folder";
import type { EntryId, LogIndex } from "@quorate/raft";
import { STATE_COLUMNS, isLearner, type AppliedPosition, type Membership } from "@quorate/state-machine";
import {
  StorageIdentityError,
  StorageLockedError,
  type LogIdentity,
  type LogStorage,
} from "@quorate/storage";
import { RocksLogStorage } from "@quorate/storage-rocksdb";
import { encodeSnapshotRows } from "@quorate/wire";
import { committedEntry } from "../../apply/committed-entries";
import type { AppliedState } from "../../disk/applied-state";
import { openAppliedState } from "../../disk/open-applied-state";
import { endOf } from "../../log/log-end";
import { ChunkRows } from "../../snapshots/chunk-rows";
import { recentChangesIn } from "./recent-changes";

/** All that a stopped member holds: its state, with every entry of its log applied. */
export interface MemberCopy extends AsyncDisposable {
  readonly identity: LogIdentity;
  readonly last: EntryId;
  /** The last entry that the member knew to be committed, and its revision. */
  readonly committed: AppliedPosition;
  /** No entry from `fromIndex` on has an earlier revision. `undefined`: the log doesn't reach back that far. */
  readonly fromRevision: number | undefined;
  readonly position: AppliedPosition;
  readonly membership: Membership;
  /** Both at `committed` and at the end. */
  readonly isLearner: boolean;
  recentChanges(): RecentChanges;
  /** The rows, as in a full backup. */
  chunks(): AsyncIterable<Uint8Array>;
}

const STEP_BYTES = 1024 * 1024;
/** The databases of a member, and the snapshots that it was installing. */
const DATABASE = /^(?:raft|state|state\.replaced|state\.sealed-\d+)$/;
/** RocksDB never changes these files, so a second name is as good as a copy. */
const UNCHANGING = /\.(?:sst|blob)$/;

/**
 * Reads a stopped member without changing it. Entries that it didn't know to be committed count too, as for `--force-new-cluster`.
 *
 * @param scratch A directory on the same disk. It is emptied now, and removed at the end.
 * @throws The data are damaged, or of a newer build.
 */
export async function openMemberCopy(
  nodeDir: string,
  scratch: string,
  fromIndex?: number,
): Promise<MemberCopy> {
  const fence = fenceOf(nodeDir);
  if (fence !== undefined) throw new StorageIdentityError(`its ${fence.part} is damaged: ${fence.why}`);
  await using stack = new AsyncDisposableStack();
  const remove = (): Promise<void> => rm(scratch, { recursive: true, force: true });
  await remove();
  stack.defer(remove);
  for (const name of await readdir(nodeDir))
    if (DATABASE.test(name)) await copyDatabase(join(nodeDir, name), join(scratch, name));
  await using log = await RocksLogStorage.open({ directory: join(scratch, LOG_DIRECTORY) });
  const state = await openAppliedState(scratch, log.start.compacted.index);
  stack.use(state.storage);
  applyUpTo(log.start.hardState.commit, log, state);
  const { position: committed, membership: before } = state.stateMachine;
  applyUpTo(endOf(log.start).at.index, log, state);
  const { position, membership } = state.stateMachine;
  const owned = stack.move();
  return {
    identity: log.start.identity,
    last: { term: position.term, index: position.index } as EntryId,
    committed,
    fromRevision: fromIndex === undefined ? undefined : firstRevision(fromIndex, log, position),
    position,
    membership,
    isLearner: [before, membership].every((one) => isLearner(one, log.start.identity.memberId)),
    recentChanges: () => recentChangesIn(state.store, position),
    chunks: () => chunksOf(state),
    [Symbol.asyncDispose]: () => owned.disposeAsync(),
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
    // The lock comes first, so nobody uses a log that is found damaged.
    return error instanceof StorageLockedError;
  }
}

async function copyDatabase(from: string, to: string): Promise<void> {
  await mkdir(to, { recursive: true, mode: 0o700 });
  for (const name of await readdir(from)) {
    const paths = [join(from, name), join(to, name)] as const;
    await (UNCHANGING.test(name) ? link(...paths).catch(() => copyFile(...paths)) : copyFile(...paths));
  }
}

function applyUpTo(index: LogIndex, log: LogStorage, { stateMachine, store }: AppliedState): void {
  const last = Math.min(index, endOf(log.start).at.index) as LogIndex;
  const { index: compacted } = log.start.compacted;
  if (stateMachine.position.index < compacted)
    throw new StorageIdentityError(
      `its state is incomplete: it ends at ${stateMachine.position.index}, and its log begins after ${compacted}`,
    );
  while (stateMachine.position.index < last) {
    const entries = log.read((stateMachine.position.index + 1) as LogIndex, last, STEP_BYTES);
    const batch = store.batch();
    stateMachine.apply(entries.map(committedEntry), batch, { answered: new Set() });
    batch.write({ sync: false });
  }
}

/** Counts back from the last revision. Not each request makes a revision, so the result may be too early, but never too late. */
function firstRevision(
  fromIndex: number,
  log: LogStorage,
  { revision }: AppliedPosition,
): number | undefined {
  if (fromIndex <= log.start.compacted.index) return undefined;
  const last = endOf(log.start).at.index;
  let requests = 0;
  for (let next = fromIndex; next <= last;) {
    const entries = log.read(next as LogIndex, last, STEP_BYTES);
    for (const entry of entries)
      if (entry.type === "command") requests += committedEntry(entry).commands.length;
    next += entries.length;
  }
  return Math.max(1, revision - requests) + 1;
}

async function* chunksOf({ store }: AppliedState): AsyncGenerator<Uint8Array> {
  let loading = Promise.withResolvers<void>();
  using rows = new ChunkRows(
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
