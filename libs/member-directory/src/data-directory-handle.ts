/* eslint-disable quorate/no-blocking-calls -- runs only in a command */
import { existsSync } from "node:fs";
import { join } from "node:path";
import type { MemberRecord } from "@quorate/lifecycle";
import { resolveMemberDirectory } from "./member-directory";
import { readMemberRecord, writeMemberRecord } from "./member-record";
import { LOG_DIRECTORY } from "./node/read-anchor";
import { isQuarantining, listQuarantined } from "./node/quarantine";
import { readRecord, writeRecord } from "./record/record-file";
import { RECORD_FILE } from "./record-schema";

/**
 * A `--data-dir` of either kind: that of a separate raft-node, or that of `quorate member`, which contains
 * the raft-node's directory.
 */
export interface DataDirectoryHandle {
  readonly directory: string;
  readonly nodeDir: string;
  readonly isSeparateNode: boolean;
  read(): MemberRecord;
  write(record: MemberRecord): Promise<void>;
}

/** Detects the kind of a data directory. An empty one counts as that of `quorate member`. */
export function dataDirectoryHandle(directory: string): DataDirectoryHandle {
  const isSeparateNode =
    [LOG_DIRECTORY, RECORD_FILE].some((name) => existsSync(join(directory, name))) ||
    isQuarantining(directory) ||
    listQuarantined(directory).length > 0;
  return {
    directory,
    isSeparateNode,
    nodeDir: isSeparateNode ? directory : join(resolveMemberDirectory(directory), "member"),
    read: () => (isSeparateNode ? readRecord(directory) : readMemberRecord(directory)),
    write: (record) =>
      isSeparateNode ? Promise.resolve(writeRecord(directory, record)) : writeMemberRecord(directory, record),
  };
}
