import {
  CorruptDatabaseError,
  DatabaseReader,
  fileHash,
  InputFile,
  snapshotStatus,
  type RestoreRequest,
} from "@quorate/etcd-data";
import { checkInitialMembers, isUsableUrl } from "@quorate/member";
import { Command, Option } from "commander";
import { bootstrapClusterId, withInitialMemberIds, parseInitialCluster } from "@quorate/member-directory";
import { checkSnapshotDigest } from "../admin/import/file-contents";
import { acceptStaleOption, refuseStaleDatabase, type StaleFlags } from "../admin/import/stale-database";
import type { OutputFlags } from "../connection/cluster-command";
import { parseOutputFormat } from "../output/output-format";
import { CommandError, usageError } from "../terminal/command-error";
import { renderFileHash, renderSnapshotStatus } from "./etcdctl-output";
import { writeRestoredDirectory } from "./restored-directory";
import { parseWholeNumber } from "../terminal/whole-number";

interface RestoreFlags extends StaleFlags {
  readonly dataDir?: string;
  readonly walDir?: string;
  /** The name of the restored member. */
  readonly name: string;
  readonly initialCluster: string;
  readonly initialAdvertisePeerUrls: string;
  readonly initialClusterToken: string;
  readonly skipHashCheck?: boolean;
  /** The number to add to the snapshot's revision. */
  readonly bumpRevision: string;
  readonly markCompacted?: boolean;
  /** True to keep the snapshot's revision and history. By default the revision jumps ahead. */
  readonly keepRevisions?: boolean;
}

const DEFAULT_PEER_URL = "http://localhost:2380";

export function snapshotStatusCommand(): Command {
  return new Command("status")
    .description("show hash, revision, total keys and size of a snapshot")
    .argument("<file>")
    .addOption(acceptStaleOption())
    .action(async (path: string, flags: OutputFlags & StaleFlags) => {
      const format = parseOutputFormat(flags.writeOut);
      using file = new InputFile(path);
      process.stdout.write(renderSnapshotStatus(await withDatabase(file, flags, snapshotStatus), format));
    });
}

export function hashKvCommand(): Command {
  return new Command("hashkv")
    .description("show the hash of the keys in a snapshot, its revision and the compact revision")
    .argument("<file>")
    .addOption(acceptStaleOption())
    .option("--rev <revision>", "hash up to this revision (the newest)")
    .action(async (path: string, flags: OutputFlags & StaleFlags & { readonly rev?: string }) => {
      const format = parseOutputFormat(flags.writeOut);
      const revision = parseWholeNumber("--rev", flags.rev);
      using file = new InputFile(path);
      const result = await withDatabase(file, flags, (reader) => fileHash(reader, revision));
      if (result === "compacted") throw new CommandError("mvcc: required revision has been compacted");
      if (result === "future") throw new CommandError("mvcc: required revision is a future revision");
      process.stdout.write(renderFileHash(result, format));
    });
}

export function snapshotRestoreCommand(): Command {
  return new Command("restore")
    .description("make the data directory for a member of a new cluster from a snapshot")
    .argument("<file>")
    .addOption(acceptStaleOption())
    .option("--data-dir <dir>", "the new directory; it must be empty or missing (NAME.etcd)")
    .option(
      "--wal-dir <dir>",
      "another directory for the write-ahead log; it must be missing, and the member needs this flag too",
    )
    .option("--name <name>", "name of this member", "default")
    .option(
      "--initial-cluster <members>",
      "all members, as NAME=URL with commas",
      `default=${DEFAULT_PEER_URL}`,
    )
    .option("--initial-advertise-peer-urls <urls>", "peer URLs of this member", DEFAULT_PEER_URL)
    .option("--initial-cluster-token <token>", "gives the cluster and its members other ids", "etcd-cluster")
    .option("--skip-hash-check", "accept a database that was copied from a data directory of etcd")
    .option(
      "--bump-revision <count>",
      "add exactly this to the revision, in place of its jump by the clock; needs --mark-compacted",
      "0",
    )
    .option("--mark-compacted", "compact at the new revision, so that watchers read everything again")
    .option(
      "--keep-revisions",
      "keep the revision and the history, to look at old data; revisions that clients have seen are used again",
    )
    .addOption(new Option("--initial-memory-map-size <bytes>").hideHelp())
    .action(async (path: string, flags: RestoreFlags) => {
      const request = parseRestoreRequest(flags);
      using file = new InputFile(path);
      if (flags.skipHashCheck !== true) checkSnapshotDigest(file);
      const dataDir = flags.dataDir || `${flags.name}.etcd`;
      await withDatabase(file, flags, (reader) =>
        writeRestoredDirectory({ ...flags, dataDir }, reader, request),
      );
    });
}

/**
 * Builds the restore request from the flags. The cluster id and member ids are derived as in etcd, so that
 * members which are restored separately form one cluster.
 *
 * @throws {CommandError} The flags are invalid, or contradict each other.
 */
function parseRestoreRequest(flags: RestoreFlags): RestoreRequest {
  const { name, initialCluster, markCompacted = false } = flags;
  const revisionBump = parseWholeNumber("--bump-revision", flags.bumpRevision);
  if (revisionBump > 0 !== markCompacted)
    throw usageError("--bump-revision and --mark-compacted need each other.");
  if (markCompacted && flags.keepRevisions === true)
    throw usageError("--keep-revisions and --bump-revision exclude each other.");
  const initialMembers = withInitialMemberIds(parseInitialCluster(initialCluster), flags.initialClusterToken);
  const listenPeerUrls = flags.initialAdvertisePeerUrls.split(",");
  const [problem] = [
    ...initialMembers
      .flatMap(({ peerUrls }) => peerUrls)
      .flatMap((url, index, allUrls) => {
        if (!isUsableUrl(url))
          return `--initial-cluster has "${url}", which is not a URL such as ${DEFAULT_PEER_URL}`;
        return allUrls.indexOf(url) < index ? `--initial-cluster has ${url} twice` : [];
      }),
    ...checkInitialMembers({ name, initialCluster, listenPeerUrls }, false),
  ];
  if (problem !== undefined) throw new CommandError(`${problem}.`);
  return {
    clusterId: bootstrapClusterId(initialMembers.map(({ id }) => id)),
    memberId: initialMembers.find((initialMember) => initialMember.name === name)!.id,
    members: initialMembers.toSorted((a, b) => (a.id < b.id ? -1 : 1)),
    revisionBump,
  };
}

/**
 * Opens a file as an etcd database, and runs `use` with it.
 *
 * @throws {CommandError} The file is corrupt or out of date.
 */
async function withDatabase<T>(
  file: InputFile,
  flags: StaleFlags,
  use: (reader: DatabaseReader) => T | Promise<T>,
): Promise<T> {
  try {
    const reader = new DatabaseReader(file);
    refuseStaleDatabase(file, reader, flags);
    return await use(reader);
  } catch (cause) {
    if (!(cause instanceof CorruptDatabaseError)) throw cause;
    throw new CommandError(`${file.path} is corrupt, or not a snapshot: ${cause.where}: ${cause.what}.`, 1, {
      cause,
    });
  }
}
