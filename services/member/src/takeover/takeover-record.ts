/* eslint-disable quorate/no-blocking-calls -- runs only at the start, or in a command */
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import type { EtcdEntryId } from "@quorate/etcd-data";
import { readJsonFile, writeJsonFile } from "@quorate/storage";
import * as z from "zod";
import { StoredMemberError, TAKEOVER_FILE } from "@quorate/member-directory";
import { FRESH_ACCEPTOR, type Acceptor } from "./ballot";
import { ACCEPTOR } from "./ballot-text";

/** The state of a member that takes over data of etcd, stored in `takeover.json` beside its own data. */
export interface TakeoverRecord {
  /**
   * The last entry of etcd's log when the takeover began. If the log later ends at another entry, etcd has
   * run again.
   */
  readonly etcd: EtcdEntryId;
  /** What this member has promised and accepted in the Paxos ballot on whose etcd log to continue. */
  readonly acceptor: Acceptor;
}

const TAKEOVER_FILE_FORMAT = {
  format: 1,
  schema: z.object({ etcd: z.object({ term: z.number(), index: z.number() }), acceptor: ACCEPTOR }),
};

/**
 * Reads `takeover.json`.
 *
 * @returns `undefined` before the member's first start.
 * @throws {StoredMemberError} The file is corrupt, or a newer build wrote it.
 */
export function readTakeover(dataDir: string): TakeoverRecord | undefined {
  const path = join(dataDir, TAKEOVER_FILE);
  try {
    return readJsonFile(path, TAKEOVER_FILE_FORMAT);
  } catch (error) {
    // The file holds this member's Paxos state, so it can't be ignored. Without it, the members could choose
    // a different member's data than they chose before, and lose writes.
    throw new StoredMemberError(
      `${path}, which says whose data of etcd the cluster continues, can't be read: ${(error as Error).message}. Restore the file from a copy.`,
    );
  }
}

/** Writes and syncs `takeover.json`. */
export function writeTakeover(dataDir: string, { etcd, acceptor }: TakeoverRecord): void {
  mkdirSync(dataDir, { recursive: true, mode: 0o700 });
  writeJsonFile(join(dataDir, TAKEOVER_FILE), TAKEOVER_FILE_FORMAT, { etcd, acceptor });
}

export function beginTakeover(dataDir: string, lastEtcdEntry: EtcdEntryId): TakeoverRecord {
  const record = { etcd: lastEtcdEntry, acceptor: FRESH_ACCEPTOR };
  writeTakeover(dataDir, record);
  return record;
}
