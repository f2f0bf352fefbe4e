/* eslint-disable quorate/no-blocking-calls -- runs only at the start, or in a command */
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { hexId } from "@quorate/base";
import {
  DamagedLogError,
  DatabaseReader,
  decodeSnapshotFile,
  EtcdLog,
  isLogFileName,
  type EtcdEntryId,
  type EtcdSnapshotFile,
  type LoggedEntry,
  InputFile,
} from "@quorate/etcd-data";
import { EtcdMembers } from "./etcd-members";
import { EtcdStore } from "./etcd-store";

const SNAPSHOT_NAME = /^[0-9a-f]{16}-[0-9a-f]{16}\.snap$/;

/** The directories of an etcd member. */
export interface EtcdPlaces {
  /** With the database and the snapshot files. */
  readonly snapshots: string;
  readonly log: string;
}

/** @param walDir The directory of the log, if etcd ran with `--wal-dir`. */
export function etcdPlaces(dataDir: string, walDir?: string): EtcdPlaces {
  const member = join(dataDir, "member");
  return { snapshots: join(member, "snap"), log: walDir ?? join(member, "wal") };
}

/**
 * The data that an etcd member has left, as this member would read them at its next start. Nothing here writes to the directories.
 */
export class EtcdFolder {
  readonly log: EtcdLog;
  /** The last entry of the log, or of the state if that is newer. */
  readonly last: EtcdEntryId;
  /** The members after the last entry. */
  readonly members: EtcdMembers;
  /**
   * The voters after each configuration change that may be uncommitted, and before the first one. The configuration that the cluster
   * has agreed on is one of them.
   */
  readonly voters: readonly (readonly bigint[])[];
  /** The entries whose effects the database lacks. */
  readonly behindDatabase: readonly LoggedEntry[];
  readonly #databasePath: string;

  /** @throws {DamagedLogError | DamagedDatabaseError} etcd itself would not start with these data. */
  constructor(places: EtcdPlaces) {
    this.log = new EtcdLog(
      namesIn(places.log)
        .filter(isLogFileName)
        .map((name) => ({ name, read: () => readFileSync(join(places.log, name)) })),
    );
    const snapshot = newestSnapshot(places.snapshots, this.log);
    this.#databasePath = databaseOf(places.snapshots, snapshot?.at.index ?? 0);
    const entries = this.log.after(snapshot?.at.index ?? 0);

    const lastLogged = entries.at(-1) ?? snapshot?.at ?? { term: 0, index: 0 };
    const { consistentIndex, term } = withStore(this.#databasePath, (store) => ({
      consistentIndex: store.consistentIndex,
      term: store.term ?? lastLogged.term,
    }));
    this.last =
      consistentIndex > lastLogged.index
        ? { term: Math.max(term, lastLogged.term), index: consistentIndex }
        : { term: lastLogged.term, index: lastLogged.index };
    this.behindDatabase = this.log.after(consistentIndex);

    this.members = new EtcdMembers();
    if (snapshot !== undefined) this.members.loadSnapshot(snapshot);
    const isInDatabase = snapshot !== undefined && this.members.all.length === 0;
    if (isInDatabase) withStore(this.#databasePath, (_, reader) => this.members.loadDatabase(reader));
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
    return withStore(this.#databasePath, use);
  }

  /** Opens the database for a longer use. The caller must close `file`. */
  openStore(): { readonly file: Disposable; readonly store: EtcdStore } {
    const file = new InputFile(this.#databasePath);
    return { file, store: new EtcdStore(new DatabaseReader({ readAt: file.readAt })) };
  }

  toString(): string {
    return `member ${hexId(this.memberId)} of the etcd cluster ${hexId(this.clusterId)}`;
  }
}

/** Reads only the last file with entries, because this happens at every start. */
export function lastLogFile({ log }: Pick<EtcdPlaces, "log">): EtcdLog | undefined {
  for (const name of namesIn(log).filter(isLogFileName).sort().reverse()) {
    try {
      const file = new EtcdLog([{ name, read: () => readFileSync(join(log, name)) }]);
      if (file.last !== undefined) return file;
    } catch (error) {
      // etcd can't run with a damaged log, and Quorate doesn't need it any more.
      if (error instanceof DamagedLogError) return undefined;
      throw error;
    }
  }
  return undefined;
}

/** A damaged snapshot file is passed over, as in etcd. The log then reaches back to an earlier one, or lacks entries. */
function newestSnapshot(folder: string, log: EtcdLog): EtcdSnapshotFile | undefined {
  for (const name of namesIn(folder)
    .filter((file) => SNAPSHOT_NAME.test(file))
    .sort()
    .reverse()) {
    try {
      const snapshot = decodeSnapshotFile(name, readFileSync(join(folder, name)));
      const { term, index } = snapshot.at;
      const isKnown = log.snapshots.some((known) => known.term === term && known.index === index);
      if (isKnown && index <= log.commit) return snapshot;
    } catch (error) {
      if (!(error instanceof DamagedLogError)) throw error;
    }
  }
  return undefined;
}

/** etcd renames a database that a leader has sent to `db`. A crash may have come before that. */
function databaseOf(folder: string, snapshotIndex: number): string {
  const own = join(folder, "db");
  const received = join(folder, `${snapshotIndex.toString(16).padStart(16, "0")}.snap.db`);
  const isOlder = existsSync(received) && withStore(own, (store) => store.consistentIndex < snapshotIndex);
  return isOlder ? received : own;
}

function withStore<T>(path: string, use: (store: EtcdStore, reader: DatabaseReader) => T): T {
  using file = new InputFile(path);
  const reader = new DatabaseReader({ readAt: file.readAt });
  return use(new EtcdStore(reader), reader);
}

function namesIn(folder: string): string[] {
  return existsSync(folder) ? readdirSync(folder) : [];
}
