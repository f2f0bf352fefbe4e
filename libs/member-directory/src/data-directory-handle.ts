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
 * Access to a `--data-dir` of either kind: the directory of a separate raft-node, or the directory of
 * `quorate member`, which has the raft-node's directory inside.
 */
export interface DataDirectoryHandle {
  /** The path of the `--data-dir`. */
  readonly directory: string;
  /** The path of the raft-node's directory. For a separate raft-node, it equals `directory`. */
  readonly nodeDir: string;
  readonly isSeparateNode: boolean;
  read(): MemberRecord;
  write(record: MemberRecord): Promise<void>;
}

/**
 * Detects whether a data directory belongs to a separate raft-node or to `quorate member`, and returns a
 * handle for it. An empty directory is assumed to belong to `quorate member`.
 */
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
