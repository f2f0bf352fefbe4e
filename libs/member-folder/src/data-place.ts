/* eslint-disable quorate/no-blocking-calls -- runs only in a command */
import { existsSync } from "node:fs";
import { join } from "node:path";
import type { MemberRecord } from "@quorate/lifecycle";
import { ownDirectoryIn } from "./member-directory";
import { readMemberRecord, writeMemberRecord } from "./member-record";
import { LOG_DIRECTORY } from "./node/anchor-of";
import { isSettingAside, setAsideIn } from "./node/set-aside";
import { readRecord, RECORD_FILE, writeRecord } from "./record/record-file";

/** A `--data-dir` of either kind: that of a separate raft-node, or that of `quorate member`, which has the raft-node's inside it. */
export interface DataPlace {
  readonly folder: string;
  readonly nodeDir: string;
  readonly isApart: boolean;
  read(): MemberRecord;
  write(record: MemberRecord): Promise<void>;
}

/** An empty directory counts as that of a member. */
export function dataPlaceAt(folder: string): DataPlace {
  const isApart =
    [LOG_DIRECTORY, RECORD_FILE].some((name) => existsSync(join(folder, name))) ||
    isSettingAside(folder) ||
    setAsideIn(folder).length > 0;
  return {
    ...{ folder, isApart, nodeDir: isApart ? folder : join(ownDirectoryIn(folder), "member") },
    read: () => (isApart ? readRecord(folder) : readMemberRecord(folder)),
    write: (record) =>
      isApart ? Promise.resolve(writeRecord(folder, record)) : writeMemberRecord(folder, record),
  };
}
