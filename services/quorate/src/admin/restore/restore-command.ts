import { listedIdOf, originOf, readLastOfChain } from "@quorate/backup";
import { resolve } from "node:path";
import { printable, asError } from "@quorate/base";
import { describeFileError } from "@quorate/options";
import { restoreMembers } from "@quorate/raft-node";
import { Command, Option } from "commander";
import { checkRestoreTarget, fillDirectory, unfinishedRestores } from "@quorate/member-directory";
import { CommandError } from "../../terminal/command-error";
import { printWarning } from "../../output/print-warning";
import { installedMember, type InstalledMember } from "../../connection/installation";
import { isoTimeText } from "../../terminal/time-text";
import { tuneForBulkData } from "../bulk-data";
import { readFormerVoters } from "./former-members";
import {
  becomeInstalledUser,
  requireEmptyDataDirectory,
  openKnownPoint,
  restorePlanText,
  withInstalledDefaults,
} from "./installed-restore";
import { completeRestoreFlags, withFormerMembers, type GivenRestoreFlags } from "./missing-flags";
import { nextSteps } from "./next-steps";
import { chooseLayout, resolveMemberDirectories } from "./layouts";
import {
  parseBumpRevision,
  HISTORY_HELP,
  jumpsByClock,
  parseRestoreTarget,
  type RestoreFlags,
} from "./restore-flags";
import type { OpenRestorePoint } from "./restore-point";
import { restoredClusterId } from "./restored-id";
import { restoredAccess } from "./restored-access";
import { RowProgress } from "./row-progress";

/** `quorate restore`: creates the data directory of a new cluster's member from a backup. */
export function restoreCommand(): Command {
  return new Command("restore")
    .description(
      "create the data directory of a new cluster's member from a backup; needs no running cluster",
    )
    .option(
      "--from <url>",
      "store of the backups: a directory, or s3://BUCKET/PREFIX?endpoint=…&region=…. Without it, a machine of quorate init takes this and the other flags from its settings",
    )
    .option("--cluster-of <name>", "name of the cluster that was backed up (the only one in the store)")
    .option("--history <id>", HISTORY_HELP)
    .option(
      "--data-dir <dir>",
      "directory to create; may exist if it is empty (NAME.quorate, or .quorate/dev)",
    )
    .option("--backup <id>", "restore the state of this backup")
    .option("--to-revision <revision>", "restore the state at this revision")
    .option(
      "--to-time <time>",
      "point-in-time recovery: restore the state at this time, such as 10m (ago) or 2026-01-31T12:00:00Z",
    )
    .addOption(
      new Option(
        "--users-from <side>",
        "if users, roles or quotas have changed between the backups around the restore point: whose to take",
      ).choices(["earlier", "later"]),
    )
    .option("--encryption-key-file <file>", "file with the key of the backups")
    .option(
      "--layout <layout>",
      "program that will use the directory: member (quorate member), raft-node, or dev (all members, for quorate dev)",
      "member",
    )
    .option("--name <name>", "name of the member")
    .option("--initial-cluster <list>", "all members: NAME=PEER_URL,… (member), NAME,… (raft-node)")
    .option(
      "--same-members",
      "in place of --initial-cluster: the names and peer URLs that the members had at the time of the backup (member)",
    )
    .option(
      "--initial-cluster-token <name>",
      "name of the new cluster, which may be the former name (member)",
    )
    .option(
      "--initial-advertise-peer-urls <urls>",
      "addresses at which the others reach this member (member)",
    )
    .option(
      "--member-id <id>",
      "id of the member, with NAME=ID in --initial-cluster; derived from its name unless given (raft-node)",
    )
    .option("--cluster <name>", "name of the new cluster, which may be the former name (raft-node, dev)")
    .option("--cluster-id <id>", "id of the new cluster; derived from the names unless given (raft-node)")
    .option("--members <count>", "number of members (dev)")
    .option(
      "--bump-revision <count>",
      "raise the revision by exactly this number, in place of its jump by the clock",
    )
    .option("--mark-compacted", "with --bump-revision: cancel watches that start at earlier revisions")
    .option(
      "--keep-revisions",
      "keep the revision and the history, to look at old data; revisions that clients have seen are used again",
    )
    .action(async (givenFlags: GivenRestoreFlags) => {
      const installedMemberSettings =
        givenFlags.from === undefined && givenFlags.layout === "member" ? installedMember() : undefined;
      const flags = completeRestoreFlags(
        installedMemberSettings === undefined
          ? givenFlags
          : withInstalledDefaults(givenFlags, installedMemberSettings),
      );
      const dataDir = resolve(flags.dataDir);
      await withRestoreErrors(dataDir, () => restore({ ...flags, dataDir }, installedMemberSettings));
    });
}

/**
 * Restores a backup into a data directory.
 *
 * @param installedMember Set if the flags come from this machine's settings.
 */
async function restore(
  givenFlags: RestoreFlags,
  installedMember: InstalledMember | undefined,
): Promise<void> {
  // Validate the flags before the backup store is read. Flags whose meaning depends on the backup are
  // validated later.
  parseRestoreTarget(givenFlags);
  const bumpRevision = parseBumpRevision(givenFlags);
  if (givenFlags.sameMembers !== true) chooseLayout(givenFlags);
  for (const directory of unfinishedRestores(givenFlags.dataDir))
    printWarning(
      `${directory} holds an unfinished restore. Unless that still runs, delete it to free the disk space`,
    );
  const memberBeingRestored = installedMember?.dataDir === givenFlags.dataDir ? installedMember : undefined;
  if (memberBeingRestored !== undefined) requireEmptyDataDirectory(memberBeingRestored);
  if (installedMember !== undefined) await becomeInstalledUser(installedMember, givenFlags);
  checkRestoreTarget(givenFlags.dataDir);
  await using restorePoint = await openKnownPoint(givenFlags, installedMember !== undefined);
  tuneForBulkData();
  const { repository, clusterOf, histories, highestRevision } = restorePoint;
  const clusterIdsWithBackups = new Set(histories.map(({ lineage }) => lineage.clusterId));
  await restorePoint.read(async (plan, state) => {
    const { point } = plan;
    const authAndQuotas = await restoredAccess(restorePoint, plan, givenFlags.usersFrom);
    const flags = {
      ...(givenFlags.sameMembers === true
        ? withFormerMembers(givenFlags, await readFormerVoters(readLastOfChain(repository, point)))
        : givenFlags),
    };
    const layout = chooseLayout(flags, (cluster, id) =>
      cluster === clusterOf ? restoredClusterId(id, point.id, clusterIdsWithBackups, printWarning) : id,
    );
    if (bumpRevision > 0 && point.revision + bumpRevision <= highestRevision)
      printWarning(
        `the backups reach revision ${highestRevision}, so revisions may be used again. Without --bump-revision, the revision jumps above them`,
      );
    if (installedMember !== undefined) process.stdout.write(restorePlanText(point, flags, layout));
    using rowProgress = new RowProgress(point);
    const restoreResult = await fillDirectory(flags.dataDir, async (directory) => {
      const membersResult = await restoreMembers({
        cluster: {
          cluster: layout.cluster,
          clusterId: layout.clusterId,
          members: layout.members,
          bumpRevision,
          jumpAbove: jumpsByClock(givenFlags) ? highestRevision : undefined,
          source: authAndQuotas === undefined ? point.id : `${point.id} ${givenFlags.usersFrom!}`,
          formerIds: [plan.history.lineage.clusterId],
        },
        origin: originOf(plan),
        targets: resolveMemberDirectories(layout, directory),
        ...state,
        access: authAndQuotas,
        progress: rowProgress.progress,
      });
      await layout.finish(directory);
      return membersResult;
    });
    rowProgress.end();
    const startInstructions = nextSteps(flags, layout, memberBeingRestored?.unit);
    process.stdout.write(
      `${restoreSummary({ ...restorePoint, ...plan }, flags, restoreResult)}\n${startInstructions}`,
    );
  });
}

function restoreSummary(
  { clusterOf, point }: OpenRestorePoint,
  flags: RestoreFlags,
  { position, hash }: Awaited<ReturnType<typeof restoreMembers>>,
): string {
  const revisionAfterRestore = position.revision;
  const { chain, revision, time } = point;
  const continuationText =
    revisionAfterRestore === revision
      ? ""
      : `The cluster continues at revision ${revisionAfterRestore}. All earlier ones are compacted.\n`;
  const revisionBumpText = jumpsByClock(flags)
    ? "At the first start the revision jumps, and all earlier ones are compacted. To read the old history, restore with --keep-revisions.\n"
    : continuationText;
  const [fullBackup] = chain;
  const isFromContinuousBackup = fullBackup?.stream !== undefined && chain.length > 1;
  const backupsUsedText = isFromContinuousBackup
    ? `${fullBackup.id} and the changes up to ${listedIdOf(point)}`
    : chain.map(({ id }) => id).join(", ");
  return (
    `Restored revision ${revision} of ${printable(clusterOf)} into ${flags.dataDir}, from ${backupsUsedText}.\n` +
    `It had been written by ${isoTimeText(time)}.\n` +
    `${revisionBumpText}HashKV at revision ${revision}: ${hash}.`
  );
}

/**
 * Runs the restore in `action`, and converts its errors for the user. An error with a `code` property is an
 * expected failure, and becomes a one-line message. Any other error is rethrown, so that its stack trace is
 * shown.
 */
async function withRestoreErrors(dataDir: string, action: () => Promise<void>): Promise<void> {
  try {
    await action();
  } catch (thrown) {
    const error = asError(thrown);
    if (error instanceof CommandError) throw error;
    const { code, syscall } = error as NodeJS.ErrnoException;
    if (typeof code !== "string") throw error;
    if (syscall !== undefined)
      throw new CommandError(
        `Cannot restore into ${dataDir}: ${describeFileError(error, dataDir)}. Choose another --data-dir.`,
        1,
        { cause: error },
      );
    throw new CommandError(error.message, 1, { cause: error });
  }
}
