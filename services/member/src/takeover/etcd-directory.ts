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
  /** With the database and the snapshot files. */
  readonly snapshots: string;
  readonly log: string;
}

/** @param walDir The directory of the log, if etcd ran with `--wal-dir`. */
export function etcdPaths(dataDir: string, walDir?: string): EtcdPaths {
  const member = join(dataDir, "member");
  return { snapshots: join(member, "snap"), log: walDir ?? join(member, "wal") };
}

/**
 * The data that an etcd member has left, as this member would read them at its next start. Nothing here
 * writes to the directories.
 */
export class EtcdDirectory {
  readonly log: EtcdLog;
  /** The last entry of the log, or of the state if that is newer. */
  readonly last: EtcdEntryId;
  /** The members after the last entry. */
  readonly members: EtcdMembers;
  /**
   * The voters after each configuration change that may be uncommitted, and before the first one. The
   * configuration that the cluster has agreed on is one of them.
   */
  readonly voters: readonly (readonly bigint[])[];
  /** The entries whose effects the database lacks. */
  readonly unappliedEntries: readonly LoggedEntry[];
  readonly databasePath: string;
  /** The index of the newest snapshot file; 0 if there is none. */
  readonly snapshotIndex: number;

  /**
   * Reads the log from `bookmark` on if it is in this log, and else all of it.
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
   * @throws {CorruptLogError | CorruptDatabaseError} etcd itself would not start with these data, or the
   *   bookmark is of no use.
   */
  constructor(
    readonly paths: EtcdPaths,
    readonly bookmark?: LogBookmark,
  ) {
    this.log = openLog(paths, logNames(paths), bookmark);
    const snapshot = newestSnapshot(paths.snapshots, this.log);
    this.snapshotIndex = snapshot?.at.index ?? 0;
    this.databasePath = findDatabasePath(paths.snapshots, this.snapshotIndex);
    const entries = this.log.outline(this.snapshotIndex);

    const { last = { term: 0, index: 0 } } = this.log;
    const lastLogged = last.index > this.snapshotIndex ? last : (snapshot?.at ?? last);
    const { consistentIndex, term } = withStore(this.databasePath, (store) => ({
      consistentIndex: store.consistentIndex,
      term: store.term ?? lastLogged.term,
    }));
    this.last =
      consistentIndex > lastLogged.index
        ? { term: Math.max(term, lastLogged.term), index: consistentIndex }
        : { term: lastLogged.term, index: lastLogged.index };
    this.unappliedEntries = this.log.after(consistentIndex);

    this.members = new EtcdMembers();
    if (snapshot !== undefined) this.members.loadSnapshot(snapshot);
    const isInDatabase = snapshot !== undefined && this.members.all.length === 0;
    if (isInDatabase) withStore(this.databasePath, ({ reader }) => this.members.loadDatabase(reader));
    const loaded = isInDatabase ? Math.max(consistentIndex, snapshot.at.index) : 0;
    let voters = [this.members.voters];
    for (const entry of entries) {
      if (entry.index <= loaded || !this.members.apply(entry)) continue;
      voters = entry.index <= this.log.commit ? [this.members.voters] : [...voters, this.members.voters];
    }
    this.voters = voters;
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

  /** Whether the log goes on from `bookmark`. */
  hasBookmark(bookmark: LogBookmark): boolean {
    if (JSON.stringify(bookmark) === JSON.stringify(this.bookmark)) return true;
    try {
      return openLog(this.paths, logNames(this.paths), bookmark).memberId === this.memberId;
    } catch (error) {
      if (error instanceof CorruptLogError) return false;
      throw error;
    }
  }

  /** Whether etcd has deleted the file of its log in which `bookmark` is. */
  hasPurged(bookmark: LogBookmark): boolean {
    return logNames(this.paths).every((name) => name.slice(0, 16) > bookmark.file.slice(0, 16));
  }

  /** Returns a log with all entries after `index`, if at most `filesMax` files must be read for it. */
  logAfter(index: number, filesMax: number): EtcdLog | undefined {
    if (this.log.covers(index, this.last.index)) return this.log;
    const names = logNames(this.paths);
    const first = names.findLastIndex((name) => Number.parseInt(name.slice(17), 16) <= index + 1);
    if (first < 0 || names.length - first > filesMax) return undefined;
    const log = openLog(this.paths, names.slice(first));
    return log.covers(index, this.last.index) ? log : undefined;
  }

  toString(): string {
    return `member ${hexId(this.memberId)} of the etcd cluster ${hexId(this.clusterId)}`;
  }
}

/** Reads only the last file with entries, because this happens at every start. */
export function lastLogFile(paths: Pick<EtcdPaths, "log">): EtcdLog | undefined {
  for (const name of logNames(paths).reverse()) {
    try {
      const file = openLog(paths, [name]);
      if (file.last !== undefined) return file;
    } catch (error) {
      // etcd can't run with a corrupt log, and Quorate doesn't need it any more.
      if (error instanceof CorruptLogError) return undefined;
      throw error;
    }
  }
  return undefined;
}

/** Returns the names of the WAL files, in order. */
function logNames({ log }: Pick<EtcdPaths, "log">): string[] {
  return namesIn(log).filter(isLogFileName).sort();
}

function openLog({ log }: Pick<EtcdPaths, "log">, names: readonly string[], from?: LogBookmark): EtcdLog {
  const files = names.map((name) => ({
    name,
    read: (offset: number) => readLogFile(join(log, name), offset),
  }));
  return new EtcdLog(files, from);
}

/**
 * A corrupt snapshot file is passed over, as in etcd. The log then reaches back to an earlier one, or lacks
 * entries.
 */
function newestSnapshot(directory: string, log: EtcdLog): EtcdSnapshotFile | undefined {
  for (const name of namesIn(directory)
    .filter((file) => SNAPSHOT_NAME.test(file))
    .sort()
    .reverse()) {
    try {
      const snapshot = decodeSnapshotFile(name, readFileSync(join(directory, name)));
      const { term, index } = snapshot.at;
      const isKnown = log.snapshots.some((known) => known.term === term && known.index === index);
      if (isKnown && index <= log.commit) return snapshot;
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
  const own = join(directory, "db");
  const received = join(directory, `${snapshotIndex.toString(16).padStart(16, "0")}.snap.db`);
  const isOlder = existsSync(received) && withStore(own, (store) => store.consistentIndex < snapshotIndex);
  return isOlder ? received : own;
}

function withStore<T>(path: string, use: (store: EtcdStore) => T): T {
  using database = new EtcdDatabase(path);
  return database.read(use);
}

function namesIn(directory: string): string[] {
  return existsSync(directory) ? readdirSync(directory) : [];
}
