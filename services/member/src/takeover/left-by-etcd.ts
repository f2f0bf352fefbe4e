import { existsSync, readdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { maxOf } from "@quorate/base";
import { DamagedLogError, EtcdLog, isLogFileName, type EtcdEntryId } from "@quorate/etcd-data";
import { lockHolder } from "../folder/lock-holder";
import { StoredMemberError } from "../folder/stored-member-error";
import { etcdPlaces, EtcdFolder, type EtcdPlaces } from "./etcd-folder";
import { readTakeover } from "./takeover-record";

/** The directories of a member in a folder of etcd. */
export interface LeftByEtcd {
  /** The folder of etcd. */
  readonly folder: string;
  /** The directory of etcd's log, if it ran with `--wal-dir`. */
  readonly walDir: string | undefined;
  /** Quorate's directory in the folder. */
  readonly dataDir: string;
}

/** @throws {StoredMemberError} etcd runs there, or its data can't be read. */
export function readEtcdFolder({ folder, walDir }: LeftByEtcd): EtcdFolder {
  const places = etcdPlaces(folder, walDir);
  const holder = lockHolder(join(places.snapshots, "db"));
  if (holder !== undefined)
    throw new StoredMemberError(
      `Cannot take over the data of etcd in ${folder}: etcd runs there (process ${holder}). Stop it first.`,
    );
  try {
    return new EtcdFolder(places);
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    const remedy =
      code === "EACCES" || code === "EPERM"
        ? "Start this member as the user of etcd"
        : "If the other members have their data, move this folder away, replace the member, and start it with an empty directory";
    throw new StoredMemberError(
      `Cannot take over the data of etcd in ${folder}: ${message}. Nothing was changed. ${remedy}.`,
    );
  }
}

/**
 * Checks that etcd has not run since its data were taken over: then both programs have writes that the other lacks.
 *
 * @throws {StoredMemberError} The operator must decide which data count.
 */
export function refuseLaterEtcd(left: LeftByEtcd): void {
  const { folder, walDir, dataDir } = left;
  const taken = readTakeover(dataDir)?.etcd;
  const places = etcdPlaces(folder, walDir);
  const last = taken && endOfLog(places);
  if (last === undefined || !isLater(last, taken!)) return;
  const times = { etcd: lastWrite(places.log), Quorate: lastWrite(join(dataDir, "member", "raft")) };
  const newer = times.etcd > times.Quorate ? "etcd" : "Quorate";
  const since = new Date(times[newer]).toISOString();
  throw new StoredMemberError(
    `etcd has run again in ${folder} since Quorate took its data over, so each has writes that the other lacks. The data of ${newer} are newer ` +
      `(${since}). Decide for all members, while all are stopped: to go on with the data of etcd, move ${dataDir} away on each; to go on with ` +
      `those of Quorate, move ${join(folder, "member")} away on each.`,
  );
}

/** Reads only the end of the log, because this happens at every start. */
function endOfLog({ log }: EtcdPlaces): EtcdEntryId | undefined {
  const names = existsSync(log) ? readdirSync(log).filter(isLogFileName).sort().reverse() : [];
  for (const name of names) {
    try {
      const { last } = new EtcdLog([{ name, read: () => readFileSync(join(log, name)) }]);
      if (last !== undefined) return last;
    } catch (error) {
      // etcd can't run with a damaged log, and Quorate doesn't need it any more.
      if (error instanceof DamagedLogError) return undefined;
      throw error;
    }
  }
  return undefined;
}

function isLater(one: EtcdEntryId, other: EtcdEntryId): boolean {
  return one.term === other.term ? one.index > other.index : one.term > other.term;
}

/** Returns when the newest file was written, in milliseconds; 0 if there is none. */
function lastWrite(folder: string): number {
  if (!existsSync(folder)) return 0;
  return maxOf([0, ...readdirSync(folder).map((name) => statSync(join(folder, name)).mtimeMs)]);
}
