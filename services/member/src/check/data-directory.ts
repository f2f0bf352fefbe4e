/* eslint-disable quorate/no-blocking-calls -- runs only in a command */
import { accessSync, constants, existsSync, readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { messageOf, hasErrorCode } from "@quorate/base";
import { DIRECTORY_CHANGE_TEXTS } from "@quorate/lifecycle";
import { explainFence, readFence, readMemberIdentity, readAnchor } from "@quorate/member-directory";
import {
  failure,
  fileSystemAdvice,
  inspectFileSystem,
  freeSpaceAdvice,
  formatMebibytes,
  ok,
  describeFileError,
  warning,
  type Finding,
} from "@quorate/options";
import {
  describeDirectoryProblem,
  classifyDataDirectory,
  type MemberDirectoryOptions,
} from "../takeover/classify-data-directory";
import type { PlannedData } from "./check-plan";

const FINDING_SUBJECT = "data directory";

/** Checks the directory's permissions, contents, file system and free space. */
export function checkDataDirectory(data: PlannedData): Finding[] {
  const { dir, quotaBytes } = data;
  const fileSystem = inspectFileSystem(dir);
  const { path, kind, freeBytes } = fileSystem;
  const writeFailures = checkWritable(dir);
  if (writeFailures.length > 0) return writeFailures;
  if (!statSync(path).isDirectory())
    return [
      failure(FINDING_SUBJECT, { text: `${path} is not a directory`, remedy: "Use another --data-dir." }),
    ];
  const fileSystemWarning = fileSystemAdvice(kind);
  const spaceAdvice = freeSpaceAdvice(fileSystem, quotaBytes, usedBytes(dir));
  return [
    ...((data.directoryOptions && directoryChangeFindings(data.directoryOptions)) ?? contentFindings(data)),
    ...permissionFindings(data),
    fileSystemWarning === undefined
      ? ok("file system", kind)
      : warning("file system", { ...fileSystemWarning, text: `${dir} (${kind}) ${fileSystemWarning.text}` }),
    spaceAdvice === undefined
      ? ok("free space", `${formatMebibytes(freeBytes)}, above the quota`)
      : warning("free space", spaceAdvice),
  ];
}

/** Returns a list with one failure if the directory can't be written, and otherwise an empty list. */
export function checkWritable(dir: string): Finding[] {
  const { path } = inspectFileSystem(dir);
  try {
    accessSync(path, constants.W_OK | constants.X_OK);
  } catch (error) {
    const remedy = hasErrorCode(error, ["EROFS"])
      ? "Mount the disk for writing"
      : "Give the directory to the user that runs this process";
    return [
      failure(FINDING_SUBJECT, {
        text: `${dir} can't be written (${path === dir ? "" : `${path}: `}${describeFileError(error)})`,
        remedy: `${remedy}, or use another one.`,
      }),
    ];
  }
  return [];
}

/**
 * Reports a finding if the `member/` subdirectory of the data directory was replaced or removed since the
 * last start. Returns `undefined` if the next start will continue with the same data.
 */
function directoryChangeFindings(options: MemberDirectoryOptions): Finding[] | undefined {
  const remedy = "See docs/troubleshooting/members.md.";
  try {
    const verdict = classifyDataDirectory(options);
    if (verdict.kind === "refused")
      return [
        failure(FINDING_SUBJECT, {
          text: describeDirectoryProblem(options.directory, verdict.problem),
          remedy,
        }),
      ];
    if (verdict.kind !== "outdated") return undefined;
    const text = `in ${options.directory}, ${DIRECTORY_CHANGE_TEXTS[verdict.change]}, so the next start leaves the former data behind`;
    return [warning(FINDING_SUBJECT, { text, remedy: "If that is not meant, put the former member/ back." })];
  } catch (error) {
    return [failure(FINDING_SUBJECT, { text: messageOf(error), remedy })];
  }
}

function contentFindings({ dir, nodeDir, member }: PlannedData): Finding[] {
  const corruptionRecord = readFence(nodeDir);
  if (corruptionRecord !== undefined)
    return [
      failure(FINDING_SUBJECT, {
        text: explainFence(nodeDir, corruptionRecord),
        remedy: `Run quorate member recover --data-dir ${nodeDir}.`,
      }),
    ];
  if (!existsSync(dir)) return [ok(FINDING_SUBJECT, `${dir} will be made`)];
  try {
    if (member === undefined) return [ok(FINDING_SUBJECT, `${dir} can be written${describeLogEnd(nodeDir)}`)];
    const storedMember = readMemberIdentity(dir);
    if (storedMember === undefined) return [ok(FINDING_SUBJECT, `${dir} belongs to no member yet`)];
    const { name, cluster, hasRun } = storedMember;
    if (name !== member.name)
      return [
        failure(FINDING_SUBJECT, {
          text: `${dir} belongs to the member ${name}, and --name is ${member.name}`,
          remedy: "Correct the name, or use another --data-dir.",
        }),
      ];
    const ownershipFinding = ok(
      FINDING_SUBJECT,
      `${dir} is that of ${name}${hasRun ? `, which has run${describeLogEnd(nodeDir)}` : ""}`,
    );
    if (cluster === member.cluster) return [ownershipFinding];
    const text = `${dir} belongs to a member of the cluster ${cluster}, so --initial-cluster-token ${member.cluster} has no effect`;
    return [
      warning(FINDING_SUBJECT, { text, remedy: "Correct the token, or use another --data-dir." }),
      ownershipFinding,
    ];
  } catch (error) {
    return [
      failure(FINDING_SUBJECT, { text: messageOf(error), remedy: "See docs/troubleshooting/members.md." }),
    ];
  }
}

/**
 * Returns text for a finding that says where the Raft log ends. An operator with several old data directories
 * needs this to pick the most up-to-date one: the one with the highest term, and then the highest index.
 */
function describeLogEnd(nodeDir: string): string {
  const end = readAnchor(nodeDir)?.last;
  return end === undefined ? "" : `: its log ends with entry ${end.index} of term ${end.term}`;
}

/** Warns of each database that other users can reach. One closed directory on the way keeps them out. */
function permissionFindings({ dir, nodeDir }: PlannedData): Finding[] {
  if (!isOpenDirectory(dir) || !isOpenDirectory(nodeDir)) return [];
  return readdirSync(nodeDir)
    .filter((name) => /^(?:raft|state)\b/.test(name))
    .map((name) => join(nodeDir, name))
    .filter(isOpenDirectory)
    .map((database) =>
      warning(FINDING_SUBJECT, {
        text: `other users of this machine can read ${database}, and so the keys and values in it`,
        remedy: `chmod 700 ${database}`,
      }),
    );
}

function isOpenDirectory(path: string): boolean {
  const stats = statSync(path, { throwIfNoEntry: false });
  return stats?.isDirectory() === true && (stats.mode & 0o077) !== 0;
}

function usedBytes(dir: string): number {
  if (!existsSync(dir)) return 0;
  const files = readdirSync(dir, { recursive: true, withFileTypes: true }).filter((entry) => entry.isFile());
  return files.reduce((bytes, { parentPath, name }) => bytes + sizeOf(join(parentPath, name)), 0);
}

/** Returns 0 for a file that a running member has deleted meanwhile. */
function sizeOf(path: string): number {
  return statSync(path, { throwIfNoEntry: false })?.size ?? 0;
}
