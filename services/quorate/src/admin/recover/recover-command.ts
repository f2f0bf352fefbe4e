import { randomBytes } from "node:crypto";
import { existsSync, mkdirSync } from "node:fs";
import { join, resolve } from "node:path";
import { hexId, maxOf, messageOf, pause, printable } from "@quorate/base";
import {
  BACKUP,
  fullestFirst,
  isCautious,
  livingReason,
  lossLines,
  remedyText,
  urlsAfterRecovery,
  type FoundData,
  type Survey,
} from "@quorate/lifecycle";
import {
  becomeOwnerOf,
  carryOutOrder,
  defaultFolders,
  memberLogin,
  readOrder,
  removeOrder,
  stage,
  stageFrom,
  writeOrder,
  type RecoveryOrder,
} from "@quorate/member";
import { RESTORED_REVISION_MAX, revisionAfterFailover } from "@quorate/restore";
import { Command } from "commander";
import {
  drawClusterId,
  freeFormerName,
  ownDirectoryIn,
  readMember,
  readMemberRecord,
} from "@quorate/member-folder";
import type { ConnectionFlags } from "../../connection/cluster-address";
import { textLines } from "../../output/output-format";
import { CommandError, usageError } from "../../terminal/command-error";
import { countOf } from "../restore/restore-flags";
import type { OpenRestorePoint } from "../restore/restore-point";
import { confirm } from "./confirm";
import { findBackups, type BackupFlags } from "./find-backups";
import { holderOf, survey, surveyLines } from "./survey";
import { deleteWitnessObjects, witnessLines } from "./witness-lines";
import { shellWord } from "../../terminal/command-name";

interface RecoverFlags extends Omit<ConnectionFlags, "dataDir">, BackupFlags {
  readonly dataDir?: readonly string[];
  readonly name?: string;
  readonly use?: string;
  readonly bumpRevision: string;
  readonly yes?: boolean;
  readonly dryRun?: boolean;
}

/** Members notice within two election timeouts that their leader has lost its majority. */
const LEADER_LOSS_MS = 3000;
const STOP_MS = 60_000;
const POLL_MS = 200;

/** `quorate recover`: makes the fullest copy the cluster after a majority is lost for good. */
export function recoverCommand(): Command {
  return new Command("recover")
    .description("after the loss of a majority: find the fullest copy, ask, and make it the cluster")
    .option(
      "--data-dir <dir>",
      "data directory of a running or stopped member; may be repeated (ETCD_DATA_DIR, *.quorate, /var/lib/quorate/member)",
      (dir: string, others: readonly string[] | undefined) => [...(others ?? []), dir],
    )
    .option("--from <url>", "store of the backups (that of the running backup agent)")
    .option("--cluster-of <name>", "name of the cluster that was backed up (the members' cluster name)")
    .option("--backup <id>", "look at this backup (the newest)")
    .option("--encryption-key-file <file>", "file with the key of the backups")
    .option(
      "--name <name>",
      "the member that gets the backup, if its data directory is empty (env ETCD_NAME)",
    )
    .option("--use <name>", `take the copy of this member, or "${BACKUP}", even if it is not the fullest`)
    .option("--bump-revision <count>", "raise the revision by this number", "1000000000")
    .option("--dry-run", "only show the copies, and what would be done")
    .option("--yes", "don't ask")
    .option("--user <name[:password]>", "user for asking other members at their client addresses")
    .option(
      "--cacert <file>",
      "file with the CA of the certificates at the other members' client addresses (env ETCDCTL_CACERT)",
    )
    .option("--cert <file>", "file with this user's certificate (env ETCDCTL_CERT)")
    .option("--key <file>", "file with the key of that certificate (env ETCDCTL_KEY)")
    .option("--timeout <seconds>", "longest wait for an answer from another member (5)")
    .action(recover);
}

async function recover(flags: RecoverFlags): Promise<void> {
  const { dataDir, ...connection } = flags;
  const bump = countOf("--bump-revision", flags.bumpRevision, RESTORED_REVISION_MAX);
  const folders = foldersOf(dataDir);
  const begun = folders.find((folder) => readOrder(folder) !== undefined);
  if (begun !== undefined) {
    say(`A recovery in ${begun} was confirmed, and has not finished.`);
    if (flags.dryRun === true) return say("Without --dry-run, the command finishes it.");
    say("It goes on now, with the copy that was chosen then.");
    return await finish(begun, readOrder(begun)!);
  }
  await using stack = new AsyncDisposableStack();
  const backups = await findBackups(folders, flags, stack);
  const look = (): Promise<Survey> => lookAround(() => survey(folders, backups, connection));
  const found = await look();
  say(...surveyLines(found));
  const chosen = choose(found, flags.use);
  const folder = chosen.folder ?? folders[0]!;
  const backup = backups.find(({ copy }) => copy?.where === chosen.where)?.point;
  const order = orderFor(folder, found, {
    name: flags.name ?? process.env["ETCD_NAME"],
    chosen,
    bump,
    backup,
  });
  const witness = await witnessLines(chosen, found);
  const mayBeCopy = isCautious(readMemberRecord(folder));
  say(
    `The ${backup ? "" : "copy of "}${chosen.name} becomes the cluster, with ${order.name} in ${folder} as its only member.`,
    `It goes on at revision ${order.revision}. All earlier ones count as compacted, so watchers and caches read anew.`,
    `The other members set their data aside and join it. Nothing is deleted${witness.length > 0 && !mayBeCopy ? " but the object of the witness" : ""}.`,
    ...lossLines(chosen, found),
    ...witness,
  );
  if (found.members.some(({ isStandby }) => isStandby))
    say(
      "Warning: this cluster has standbys, so prefer `quorate site failover`. After a recovery, all members without --standby become " +
        "voters, at whatever site. `quorate site switch` corrects that.",
    );
  if (mayBeCopy)
    say(
      "Warning: these data have run at other addresses. If they are a copy of a cluster that lives, don't recover them. " +
        remedyText({ kind: "separate-copy" }),
    );
  if (flags.dryRun === true) return say("This was a dry run. Nothing was changed.");
  if (flags.yes !== true) {
    await confirm("Recover the cluster? Type yes: ");
    // Members may have come back while the question was open.
    if (choose(await look(), flags.use).name !== chosen.name)
      throw new CommandError(
        "A fuller copy has appeared meanwhile. Nothing was changed. Run the command again.",
      );
    if (
      (await witnessLines(chosen, found)).some((line) => line.startsWith("LOST") && !witness.includes(line))
    )
      throw new CommandError(
        "The other half has claimed the witness meanwhile. Nothing was changed. Run the command again.",
      );
  }
  await becomeOwnerOf(folder);
  mkdirSync(folder, { recursive: true, mode: 0o700 });
  const wasRunning = holderOf(folder) !== undefined;
  const source = { ...chosen.lineage, fork: { ...chosen.last, revision: chosen.revision } };
  if (chosen.folder === undefined) await stage(folder, order, backup!.state, source).catch(unchanged);
  else if (chosen.setAside === undefined) writeOrder(folder, order);
  else await stageFrom(chosen.setAside.directory, folder, order, chosen.lineage).catch(unchanged);
  // This comes before the wait, which an operator may interrupt. The next call finds only the order.
  say(...(await deleteWitnessObjects(found, mayBeCopy)));
  await finish(folder, order, wasRunning);
}

function foldersOf(given: readonly string[] | undefined): string[] {
  const variable = process.env["ETCD_DATA_DIR"];
  const folders = given ?? (variable ? [variable] : defaultFolders().filter((folder) => existsSync(folder)));
  if (folders.length > 0) return [...new Set(folders.map((folder) => resolve(folder)))];
  throw usageError(
    "No member has its data here. Run this on the machine of a member, and give its --data-dir.",
  );
}

async function lookAround(ask: () => Promise<Survey>): Promise<Survey> {
  let found = await ask();
  if (found.led !== undefined && livingReason({ ...found, led: undefined }) === undefined) {
    await pause(LEADER_LOSS_MS);
    found = await ask();
  }
  const reason = livingReason(found);
  if (reason === undefined) return found;
  say(...surveyLines(found));
  throw new CommandError(
    `The cluster lives (${reason}), so nothing was changed. \`quorate doctor\` tells what it needs. Members that hang must be stopped first.` +
      (found.led === undefined
        ? " This member's list may be out of date: if no leader appears, run the command on another member."
        : ""),
  );
}

function choose({ copies, gaps }: Survey, use: string | undefined): FoundData {
  const chosen = fullestFirst(copies).find(({ name }) => use === undefined || name === use);
  if (chosen === undefined)
    throw new CommandError(
      use === undefined
        ? "There is no copy. Give the --data-dir of a `quorate member` that has run, or the backups with --from. " +
            "A folder that etcd has left, or that of a raft-node, needs --force-new-cluster: see docs/tasks/recovery.md."
        : `There is no copy of "${use}".`,
    );
  const unasked = gaps.filter(({ mayRun }) => mayRun).map(({ name }) => name);
  if (unasked.length > 0 && use === undefined)
    throw new CommandError(
      `${unasked.join(", ")} runs, and may have a fuller copy. Give --user, --cacert, --cert and --key to ask it, or start the member ` +
        `here, which then asks it. To go on without it, give --use ${shellWord(chosen.name)}.`,
    );
  if (chosen.folder === undefined && chosen.madeAt === undefined)
    throw new CommandError(
      `The copy of ${chosen.name} is not here. Run this command on its machine, or add its --data-dir. --use NAME takes another copy.`,
    );
  return chosen;
}

function orderFor(
  folder: string,
  { members, copies }: Survey,
  given: {
    readonly name: string | undefined;
    readonly chosen: FoundData;
    readonly bump: number;
    readonly backup: OpenRestorePoint | undefined;
  },
): RecoveryOrder {
  const dataDir = ownDirectoryIn(folder);
  const stored = readMember(dataDir);
  if (existsSync(join(folder, "member", "snap")) && stored?.hasRun !== true)
    throw new CommandError(
      `${folder} has the data of etcd. Start its member with --force-new-cluster instead.`,
    );
  // Only brokers of their own keep the former members away from the new cluster.
  if (stored?.hasRun === true && memberLogin(folder) === undefined)
    throw new CommandError(
      `${stored.name} has run without a broker of its own. Start it with --force-new-cluster and a new --initial-cluster-token instead.`,
    );
  const { chosen } = given;
  const owner = stored ?? chosen.setAside;
  const name = owner?.name ?? given.name ?? (members.length === 1 ? members[0]!.name : undefined);
  const member = members.find((each) => each.name === name);
  if (member === undefined)
    throw usageError(
      `Say with --name which member runs in ${folder}: ${members.map((each) => each.name).join(", ")}.`,
    );
  // Other data that were set aside are of clusters that ended earlier. A restore may have brought such an id back on purpose.
  const replaced = copies.filter((copy) => copy === chosen || copy.setAside === undefined);
  const formerIds = [...(stored ? [stored] : []), ...replaced.map(({ lineage }) => lineage)].map(
    ({ clusterId }) => hexId(clusterId),
  );
  const marked = replaced.flatMap(({ lineage: { clusterId, mark } }) =>
    mark === undefined ? [] : { clusterId: hexId(clusterId), mark },
  );
  const listed = members.flatMap(({ peerUrls }) => peerUrls);
  const newest = maxOf(copies.map(({ revision }) => revision));
  // A standby may have failed over since these copies were made, and clients may know its revisions.
  const least = members.some(({ isStandby }) => isStandby) ? revisionAfterFailover(newest, Date.now()) : 0;
  return {
    name: member.name,
    ...urlsAfterRecovery(readMemberRecord(folder), member.peerUrls, listed),
    cluster: owner?.cluster ?? given.backup!.clusterOf,
    memberId: hexId(stored?.memberId ?? randomBytes(8).readBigUInt64BE()),
    clusterId: hexId(drawClusterId(true)),
    formerIds: [...new Set(formerIds)],
    marked,
    revision: Math.max(newest + given.bump, least),
    aside: freeFormerName(folder),
    isStaged: false,
  };
}

/** A running member sees the order, stops, and starts again. Whichever process comes first carries it out. */
async function finish(folder: string, order: RecoveryOrder, wasRunning = false): Promise<void> {
  await becomeOwnerOf(folder);
  let waitedMs = 0;
  for (let step; (step = await carryOutOrder(folder).catch(unchanged)) !== "done"; await pause(POLL_MS)) {
    if (step === "running") waitedMs += POLL_MS;
    if (waitedMs < STOP_MS) continue;
    removeOrder(folder);
    throw new CommandError(
      `${order.name} hangs, or is of an earlier build. Nothing was changed. Stop it, and run the command again.`,
    );
  }
  if (hexId(readMember(ownDirectoryIn(folder))?.clusterId ?? 0n) !== order.clusterId)
    throw new CommandError(
      `${order.name} could not be recovered, and its data are as they were. Its log says why.`,
    );
  // The operator starts the former members next. They give way only if the recovered member runs again by then.
  for (let ms = 0; wasRunning && holderOf(folder) === undefined && ms < STOP_MS; ms += POLL_MS)
    await pause(POLL_MS);
  const aside = join(folder, order.aside);
  say(
    `Recovered: ${order.name} is the cluster now, at revision ${order.revision}.${existsSync(aside) ? ` Its former data are in ${aside}.` : ""}`,
    "Start it if it doesn't run. Then start the other members with their usual command lines, with or without their data.",
  );
}

function unchanged(error: unknown): never {
  throw new CommandError(
    `Cannot recover: ${messageOf(error)}. No data were deleted. The command may be repeated.`,
    1,
    {
      cause: error,
    },
  );
}

function say(...lines: readonly string[]): void {
  process.stdout.write(textLines(lines.map(printable)));
}
