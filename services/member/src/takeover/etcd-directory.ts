/* eslint-disable quorate/no-blocking-calls -- runs only at the start, or in a command */
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { hexId } from "@quorate/base";
import {
  CorruptLogError,
  decodeSnapshotFile,
  EtcdLog,
  isLogFileName,
  type EtcdEntryId,
  type EtcdSnapshotFile,
  type LoggedEntry,
  type LogBookmark,
  readLogFile,
} from "@quorate/etcd-data";
import { EtcdMembers } from "./etcd-members";
import { EtcdDatabase, type EtcdStore } from "./etcd-store";

const SNAPSHOT_NAME = /^[0-9a-f]{16}-[0-9a-f]{16}\.snap$/;

/** The directories of an etcd member. */
export interface EtcdPaths {
  /** The directory `snap`, which has etcd's database and snapshot files. */
  readonly snapshots: string;
  /** The directory of etcd's write-ahead log. */
  readonly log: string;
}

/**
 * Returns the directories in which etcd keeps its files.
 *
 * @param walDir The directory of the log, if etcd ran with `--wal-dir`.
 */
export function etcdPaths(dataDir: string, walDir?: string): EtcdPaths {
  const member = join(dataDir, "member");
  return { snapshots: join(member, "snap"), log: walDir ?? join(member, "wal") };
}

/**
 * The data that a stopped etcd member has left, interpreted as etcd would at its next start. This class never
 * writes to the directories.
 */
export class EtcdDirectory {
  /** etcd's write-ahead log. */
  readonly log: EtcdLog;
  /** The last entry of etcd's log, or the entry that its database has applied if that is newer. */
  readonly last: EtcdEntryId;
  /** The cluster's members, after applying all membership changes in the log. */
  readonly members: EtcdMembers;
  /**
   * The voter sets that may be in force: the last committed set, and the set after each later membership
   * change that may be uncommitted.
   */
  readonly voters: readonly (readonly bigint[])[];
  /** The log entries that etcd had not yet applied to its database. */
  readonly unappliedEntries: readonly LoggedEntry[];
  readonly databasePath: string;
  /** The index of the newest snapshot file; 0 if there is none. */
  readonly snapshotIndex: number;

  /**
   * Reads etcd's data. `bookmark` is a position in the write-ahead log that an earlier read has saved. If
   * that position is still in the log, reading starts there. Otherwise the whole log is read.
   *
   * @throws {CorruptLogError | CorruptDatabaseError} etcd itself would not start with these data.
   */
  static read(paths: EtcdPaths, bookmark: LogBookmark | undefined): EtcdDirectory {
    try {
      return new EtcdDirectory(paths, bookmark);
    } catch (error) {
      if (bookmark === undefined || !(error instanceof CorruptLogError)) throw error;
      return new EtcdDirectory(paths);
    }
  }

  /**
   * Reads etcd's data. If `bookmark` (a saved position in the write-ahead log) is given, the log is read only
   * from there on.
   *
   * @throws {CorruptLogError | CorruptDatabaseError} etcd itself would not start with these data, or the
   *   saved position is not in the log.
   */
  constructor(
    readonly paths: EtcdPaths,
    readonly bookmark?: LogBookmark,
  ) {
    this.log = openLog(paths, listWalFileNames(paths), bookmark);
    const snapshot = newestSnapshot(paths.snapshots, this.log);
    this.snapshotIndex = snapshot?.at.index ?? 0;
    this.databasePath = findDatabasePath(paths.snapshots, this.snapshotIndex);
    const entries = this.log.outline(this.snapshotIndex);

    const { last = { term: 0, index: 0 } } = this.log;
    const lastInLogOrSnapshot = last.index > this.snapshotIndex ? last : (snapshot?.at ?? last);
    const { consistentIndex, term } = withStore(this.databasePath, (store) => ({
      consistentIndex: store.consistentIndex,
      term: store.term ?? lastInLogOrSnapshot.term,
    }));
    this.last =
      consistentIndex > lastInLogOrSnapshot.index
        ? { term: Math.max(term, lastInLogOrSnapshot.term), index: consistentIndex }
        : { term: lastInLogOrSnapshot.term, index: lastInLogOrSnapshot.index };
    this.unappliedEntries = this.log.entriesAfter(consistentIndex);

    this.members = new EtcdMembers();
    if (snapshot !== undefined) this.members.loadSnapshot(snapshot);
    const areMembersOnlyInDatabase = snapshot !== undefined && this.members.all.length === 0;
    if (areMembersOnlyInDatabase)
      withStore(this.databasePath, ({ reader }) => this.members.loadDatabase(reader));
    const membersLoadedUpToIndex = areMembersOnlyInDatabase
      ? Math.max(consistentIndex, snapshot.at.index)
      : 0;
    let voterSets = [this.members.voters];
    for (const entry of entries) {
      if (entry.index <= membersLoadedUpToIndex || !this.members.apply(entry)) continue;
      voterSets =
        entry.index <= this.log.commit ? [this.members.voters] : [...voterSets, this.members.voters];
    }
    this.voters = voterSets;
  }

  get memberId(): bigint {
    return this.log.memberId;
  }

  get clusterId(): bigint {
    return this.log.clusterId;
  }

  /** Calls `use` with the contents of the database. */
  withStore<T>(use: (store: EtcdStore) => T): T {
    return withStore(this.databasePath, use);
  }

  /**
   * Whether etcd's write-ahead log can be read from `bookmark`, a position that an earlier read has saved.
   */
  hasBookmark(bookmark: LogBookmark): boolean {
    if (JSON.stringify(bookmark) === JSON.stringify(this.bookmark)) return true;
    try {
      return openLog(this.paths, listWalFileNames(this.paths), bookmark).memberId === this.memberId;
    } catch (error) {
      if (error instanceof CorruptLogError) return false;
      throw error;
    }
  }

  /**
   * Whether etcd has already deleted the WAL file that contains `bookmark`, a position that an earlier read
   * has saved.
   */
  hasPurged(bookmark: LogBookmark): boolean {
    return listWalFileNames(this.paths).every((name) => name.slice(0, 16) > bookmark.file.slice(0, 16));
  }

  /**
   * Returns a log that has all entries after `index`. Returns `undefined` if the entries are gone, or if more
   * than `filesMax` WAL files would have to be read.
   */
  logAfter(index: number, filesMax: number): EtcdLog | undefined {
    if (this.log.covers(index, this.last.index)) return this.log;
    const names = listWalFileNames(this.paths);
    const firstNeededFileIndex = names.findLastIndex(
      (name) => Number.parseInt(name.slice(17), 16) <= index + 1,
    );
    if (firstNeededFileIndex < 0 || names.length - firstNeededFileIndex > filesMax) return undefined;
    const log = openLog(this.paths, names.slice(firstNeededFileIndex));
    return log.covers(index, this.last.index) ? log : undefined;
  }

  toString(): string {
    return `member ${hexId(this.memberId)} of the etcd cluster ${hexId(this.clusterId)}`;
  }
}

/**
 * Returns the last WAL file that has entries, as a log. The earlier files are not read, because this function
 * runs at every start and must be fast.
 */
export function lastLogFile(paths: Pick<EtcdPaths, "log">): EtcdLog | undefined {
  for (const name of listWalFileNames(paths).reverse()) {
    try {
      const file = openLog(paths, [name]);
      if (file.last !== undefined) return file;
    } catch (error) {
      // A corrupt log is treated as no log: etcd can't run with it, and Quorate doesn't need it any more.
      if (error instanceof CorruptLogError) return undefined;
      throw error;
    }
  }
  return undefined;
}

/** Returns the names of the WAL files, in order. */
function listWalFileNames({ log }: Pick<EtcdPaths, "log">): string[] {
  return listFileNames(log).filter(isLogFileName).sort();
}

function openLog({ log }: Pick<EtcdPaths, "log">, names: readonly string[], bookmark?: LogBookmark): EtcdLog {
  const files = names.map((name) => ({
    name,
    read: (offset: number) => readLogFile(join(log, name), offset),
  }));
  return new EtcdLog(files, bookmark);
}

/**
 * Returns the newest snapshot file that etcd's log confirms as committed. A corrupt snapshot file is skipped,
 * as in etcd. The log must then reach back to an earlier snapshot, or else entries are missing.
 */
function newestSnapshot(directory: string, log: EtcdLog): EtcdSnapshotFile | undefined {
  for (const name of listFileNames(directory)
    .filter((file) => SNAPSHOT_NAME.test(file))
    .sort()
    .reverse()) {
    try {
      const snapshot = decodeSnapshotFile(name, readFileSync(join(directory, name)));
      const { term, index } = snapshot.at;
      const isRecordedInLog = log.snapshots.some((known) => known.term === term && known.index === index);
      if (isRecordedInLog && index <= log.commit) return snapshot;
    } catch (error) {
      if (!(error instanceof CorruptLogError)) throw error;
    }
  }
  return undefined;
}

/**
 * Returns the path of the current database. etcd renames a database that it has received from a leader to
 * `db`, but may have crashed before that.
 */
function findDatabasePath(directory: string, snapshotIndex: number): string {
  const currentPath = join(directory, "db");
  const receivedPath = join(directory, `${snapshotIndex.toString(16).padStart(16, "0")}.snap.db`);
  const isCurrentOutdated =
    existsSync(receivedPath) && withStore(currentPath, (store) => store.consistentIndex < snapshotIndex);
  return isCurrentOutdated ? receivedPath : currentPath;
}

function withStore<T>(path: string, use: (store: EtcdStore) => T): T {
  using database = new EtcdDatabase(path);
  return database.read(use);
}

function listFileNames(directory: string): string[] {
  return existsSync(directory) ? readdirSync(directory) : [];
}
