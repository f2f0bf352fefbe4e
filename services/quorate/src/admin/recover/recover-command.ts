import { accessSync, constants, existsSync, mkdirSync } from "node:fs";
import { join, resolve } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { useS3Files, type S3Files } from "@quorate/backup";
import { hasErrorCode, hexId, maxOf, parseHexId, pause, printable } from "@quorate/base";
import {
  AFTERMATH,
  BACKUP,
  findSignOfLife,
  isSameCluster,
  KEEP_GRACE_MS,
  lineageOf,
  lossLines,
  mayBeClone,
  mostUpToDateFirst,
  orderedAt,
  remedyText,
  reportLosses,
  retirementIn,
  signOfLifeText,
  splitBrainIn,
  withLossConfirmed,
  type Ancestor,
  type FoundData,
  type InPlaceOrder,
  type Lineage,
  type Survey,
} from "@quorate/lifecycle";
import { defaultFolders, ownerOf, stage, stageFrom, writeOrder } from "@quorate/member";
import { anchorOf, dataPlaceAt, writeInPlaceOrder, type DataPlace } from "@quorate/member-folder";
import { isStandby } from "@quorate/quorum";
import { readSources } from "@quorate/raft-node";
import { RESTORED_REVISION_MAX } from "@quorate/restore";
import { Command } from "commander";
import { readableMember } from "../../connection/installation";
import { becomeServiceUser } from "../../connection/service-user";
import type { ConnectionFlags } from "../../connection/cluster-address";
import { textLines } from "../../output/output-format";
import { CommandError, usageError } from "../../terminal/command-error";
import { countOf } from "../restore/restore-flags";
import { timeText } from "../restore/point-notes";
import { HISTORY_HELP } from "../restore/restore-flags";
import type { OpenRestorePoint } from "../restore/restore-point";
import { RowProgress } from "../restore/row-progress";
import { confirm } from "../../terminal/confirm";
import { findBackups, type BackupFlags } from "./find-backups";
import { expectVoters, noteFormerVoters } from "./former-voters";
import { finishRecovery, hasUnfinished, unchanged, type Expected } from "./finish-recovery";
import {
  isInPlace,
  memberOf,
  restoreOrderFor,
  revisionOf,
  inPlaceOrderFor,
  type Choice,
} from "./plan-recovery";
import { holderOf, survey, surveyLines } from "./survey";
import { harmlessStops, judgeWitness, provesLoss } from "./witness-finding";
import { deleteWitnessObjects, witnessLines } from "./witness-lines";
import {
  awaitNextNote,
  mayBeAlive,
  readWitness,
  isComplete,
  newNote,
  type WitnessReading,
  WATCH_MS,
} from "./witness-reading";
import { shellWord } from "../../terminal/command-name";

interface RecoverFlags extends Omit<ConnectionFlags, "dataDir">, BackupFlags {
  readonly dataDir?: readonly string[];
  readonly name?: string;
  readonly use?: string;
  readonly bumpRevision?: string;
  readonly voters?: string;
  readonly keep?: boolean;
  readonly yes?: boolean;
  readonly dryRun?: boolean;
}

/** One side of a split brain, as the member in `place` knows it. */
interface Side {
  readonly place: DataPlace;
  readonly lineage: Lineage;
  readonly isFenced: boolean;
  readonly otherSide: Ancestor;
}

const DRY_RUN = "This was a dry run. Nothing was changed.";
const OTHER_SIDE = "To keep the other side, run --keep on one of its machines.";
const NEXT_STEPS =
  "Start it if it doesn't run. Then start the other members with their usual command lines, with or without their data.";
/** Members notice within two election timeouts that their leader has lost its majority. */
const LEADER_LOSS_MS = 3000;

/** `quorate recover`: makes the most up-to-date copy the cluster after a majority is lost for good. */
export function recoverCommand(): Command {
  return new Command("recover")
    .description(
      "disaster recovery after quorum loss or a split brain: rebuild the cluster from the most up-to-date replica or backup; asks first",
    )
    .option(
      "--data-dir <dir>",
      "data directory of a running or stopped member or raft-node; may be repeated (ETCD_DATA_DIR, *.quorate, /var/lib/quorate/member)",
      (dir: string, others: readonly string[] | undefined) => [...(others ?? []), dir],
    )
    .option("--from <url>", "store of the backups (the one that the member remembers)")
    .option("--cluster-of <name>", "name of the cluster that was backed up (the members' cluster name)")
    .option("--history <id>", HISTORY_HELP)
    .option("--backup <id>", "look at this backup (the newest)")
    .option(
      "--encryption-key-file <file>",
      "file with the key of the backups (the one that the member remembers)",
    )
    .option(
      "--name <name>",
      "the member that gets the backup, if its data directory is empty (env ETCD_NAME)",
    )
    .option(
      "--use <name>",
      `take the copy of this member, or "${BACKUP}", even if it is not the most up-to-date, or another one can't be read`,
    )
    .option(
      "--bump-revision <count>",
      "raise the revision by this number; without it, the clock decides the jump",
    )
    .option(
      "--voters <count>",
      "recover nothing, but let a recovered cluster count as whole with this many voters",
    )
    .option(
      "--keep",
      "keep this side of a split brain, or cancel a failover, and give up the other side's writes",
    )
    .option("--dry-run", "only show the copies, and what would be done")
    .option("--yes", "don't ask")
    .option("--user <name[:password]>", "user for asking other members at their client addresses")
    .option(
      "--cacert <file>",
      "file with the CA of the certificates at the other members' client addresses (env ETCDCTL_CACERT)",
    )
    .option("--cert <file>", "file with this user's certificate (env ETCDCTL_CERT)")
    .option("--key <file>", "file with the key of that certificate (env ETCDCTL_KEY)")
    .option(
      "--nats-url <urls>",
      "brokers at which to ask the others, if the raft-node here is stopped (env QUORATE_NATS_URL)",
    )
    .option("--broker-credentials <file>", "file with an administrator's secret for those brokers")
    .option("--timeout <seconds>", "longest wait for an answer from another member (5)")
    .action(recover);
}

async function recover(flags: RecoverFlags): Promise<void> {
  const folders = foldersOf(flags.dataDir);
  await becomeOwnerOfAll(folders, flags);
  const { dataDir: _, keep = false, ...connection } = flags;
  const { bumpRevision, voters, use } = flags;
  const bump =
    bumpRevision === undefined ? undefined : countOf("--bump-revision", bumpRevision, RESTORED_REVISION_MAX);
  const places = folders.map(dataPlaceAt);
  if (voters !== undefined)
    return say(expectVoters(places, countOf("--voters", voters), flags.dryRun === true));
  const begun = places.find(hasUnfinished);
  if (begun !== undefined) {
    say(`A recovery in ${begun.folder} was confirmed, and has not finished.`);
    if (flags.dryRun === true) return say("Without --dry-run, the command finishes it.");
    say("It goes on now, with the copy that was chosen then.");
    await finishRecovery(begun);
    return say(`Recovered: the member in ${begun.folder} is the cluster now.`, NEXT_STEPS);
  }
  const side = places
    .map((place) => sideIn(place, anchorOf(place.nodeDir)?.clusterId))
    .find((one) => one !== undefined);
  if (side !== undefined && !keep)
    throw new CommandError(
      `This cluster is one side of a split brain, so nothing was changed. Add --keep to keep this side, or run that command at the other side.`,
    );
  if (side?.isFenced === false) return await keepServingSide(side, flags);

  await using stack = new AsyncDisposableStack();
  const backups = await findBackups(folders, flags, stack);
  const look = (): Promise<Survey> =>
    lookAround(() => survey(folders, backups, connection, keep), side !== undefined, keep);
  const found = await look();
  say(...surveyLines(found));
  const chosen = choose(found, flags, side !== undefined);
  const place = dataPlaceAt(chosen.folder ?? folders[0]!);
  const backup = backups.find(({ copy }) => copy?.where === chosen.where)?.point;
  const otherSide = keep ? (side?.otherSide ?? otherSideAmong(found, chosen)) : undefined;
  const name = flags.name ?? process.env["ETCD_NAME"];
  const choice = { place, chosen, found, name, bump, cluster: backup?.clusterOf, otherSide };
  if (otherSide !== undefined && !isInPlace(choice.chosen))
    throw new CommandError(
      "--keep needs the whole data of a member of this side. Run it on the machine of another member.",
    );
  const revision = revisionOf(choice, Date.now());
  const mayBeCloned = mayBeClone(place.read().addresses);
  using _files = await useS3Files(witnessFilesOf(place));
  const reading = await watchWitness(found, mayBeCloned);
  const finding = judgeWitness(reading, chosen, found.members);
  const stops = harmlessStops(reading, chosen, found.members);
  const gaps = found.gaps.filter(({ memberId }) => !stops.some(({ member }) => member === memberId));
  say(
    ...planLines({ ...choice, found: { ...found, gaps } }, revision, finding !== undefined && !mayBeCloned),
    ...witnessLines(finding, chosen),
  );
  if (mayBeCloned)
    say(
      "Warning: these data have run at other addresses. If they are a copy of a cluster that lives, don't recover them. " +
        remedyText({ kind: "separate-copy" }),
    );
  if (!isComplete(reading) && use === undefined && !keep && !mayBeCloned)
    throw unlessNamed(
      "The witness can't be read, so another voter may have more, or still serve. Repair the access to it, or stop the other voters.",
      chosen,
    );
  if (flags.dryRun === true) return say(DRY_RUN);
  if (flags.yes !== true) {
    await confirm("Recover the cluster? Type yes: ");
    // Members may have come back while the question was open.
    if (choose(await look(), flags, side !== undefined).name !== chosen.name)
      throw new CommandError(
        "A fuller copy has appeared meanwhile. Nothing was changed. Run the command again.",
      );
    const latest = await readWitness(found);
    if (!mayBeCloned) refuseAfterNewNote(reading, latest, found);
    const news = judgeWitness(latest, chosen, found.members);
    if (!mayBeCloned && provesLoss(news) && !isDeepStrictEqual(news, finding))
      throw new CommandError(
        "The other half has claimed the witness meanwhile. Nothing was changed. Run the command again.",
      );
  }
  const wasRunning = holderOf(place.folder) !== undefined;
  const { expected, aside } = isInPlace(choice.chosen)
    ? { expected: orderInPlaceRecovery(choice, revision), aside: undefined }
    : await orderRestore(choice, revision, backup, wasRunning);
  // This comes before the wait, which an operator may interrupt. The next call finds only the order.
  say(...(await deleteWitnessObjects(found, mayBeCloned)));
  await finishRecovery(place, expected, wasRunning);
  const former = aside !== undefined && existsSync(aside) ? ` Its former data are in ${aside}.` : "";
  say(
    `Recovered: ${memberOf(choice).name} is the cluster now, at revision ${revision}.${former}`,
    NEXT_STEPS,
  );
}

/** @param mayBeCloned The notes may then be those of the original, which a recovery of its copy leaves alone. */
async function watchWitness(found: Survey, mayBeCloned: boolean): Promise<WitnessReading> {
  const first = await readWitness(found);
  const before = isComplete(first) ? first : await readWitness(found);
  if (!isComplete(before) || !mayBeAlive(before, found)) return before;
  say(`Watching the witness for ${WATCH_MS / 1000} s, to make sure that the other voters don't run.`);
  const after = await awaitNextNote(before, found);
  if (!mayBeCloned) refuseAfterNewNote(before, after, found);
  else if (newNote(before, after) !== undefined)
    say("Warning: a voter has just written to the witness. So the cluster of these data lives.");
  return after;
}

function refuseAfterNewNote(before: WitnessReading, after: WitnessReading, { members }: Survey): void {
  const note = newNote(before, after);
  if (note === undefined) return;
  const name = members.find(({ id }) => id === note.member)?.name ?? hexId(note.member);
  throw new CommandError(
    note.isStopped || !isComplete(before)
      ? `The witness has news of ${name}. Nothing was changed. Run the command again.`
      : `The cluster lives (${name} has just written to the witness), so nothing was changed. A recovery would cause a split brain. ` +
          `Repair the network between the members, or stop ${name} first.`,
  );
}

export function planLines(choice: Choice, revision: number, deletesWitness: boolean): string[] {
  const { place, chosen, found, otherSide } = choice;
  const [name, staysInPlace] = [memberOf(choice).name, isInPlace(choice.chosen)];
  const hasStandbys = found.members.some(isStandby);
  return [
    `The ${chosen.madeAt === undefined ? "copy of " : ""}${chosen.name} becomes the cluster, with ${name} in ${place.folder} as its only ${staysInPlace && hasStandbys ? "voter" : "member"}.`,
    `It goes on at revision ${revision}. ${AFTERMATH}`,
    `The other members ${staysInPlace ? "join it, and quarantine their data if it lacks any of their writes" : "quarantine their data and join it"}. ` +
      `Nothing is deleted${deletesWitness ? " but the object of the witness" : ""}.`,
    otherSide !== undefined &&
      otherSideLossText(otherSide, revisionsOfOtherSide(otherSide, chosen.lineage, found.copies)),
    ...lossLines(reportLosses(chosen, found, otherSide !== undefined)),
    hasStandbys &&
      !staysInPlace &&
      "Warning: all members without --standby become voters, at whatever site. `quorate site switch` corrects that.",
  ].filter((line) => line !== false);
}

function otherSideLossText({ clusterId }: Ancestor, revisions: string): string {
  return (
    `LOST: all writes that the other side, cluster ${hexId(clusterId)}, has taken ${revisions}, and any that it takes within the next ` +
    `${KEEP_GRACE_MS / 1000} s. Its members quarantine them, and join this side.`
  );
}

/** Names the revisions that only the other side has: those after the fork if it is the older cluster, and else all since its recovery. */
function revisionsOfOtherSide(otherSide: Ancestor, own: Lineage, copies: readonly FoundData[] = []): string {
  const isOtherSide = ({ clusterId }: Pick<Ancestor, "clusterId">): boolean =>
    clusterId === otherSide.clusterId;
  const ofOtherSide = copies.filter(({ lineage }) => isOtherSide(lineage));
  const after =
    own.ancestors.find(isOtherSide)?.fork?.revision ??
    otherSide.nextRevision ??
    ofOtherSide[0]?.lineage.ancestors[0]?.nextRevision;
  const last =
    ofOtherSide.length === 0
      ? ""
      : `, up to revision ${maxOf(ofOtherSide.map(({ revision }) => revision))} at least`;
  return `${after === undefined ? "since the two parted" : `after revision ${after}`}${last}`;
}

function orderInPlaceRecovery(choice: Choice, revision: number): Expected {
  const order = inPlaceOrderFor(choice, revision, Date.now());
  noteFormerVoters(choice, order.lineage.clusterId);
  return orderInPlace(choice.place, order);
}

function orderInPlace({ nodeDir }: DataPlace, order: InPlaceOrder): Expected {
  writeInPlaceOrder(nodeDir, order);
  return { clusterId: order.lineage.clusterId, at: orderedAt(order.lineage) };
}

async function orderRestore(
  choice: Choice,
  revision: number,
  backup: OpenRestorePoint | undefined,
  isRunning: boolean,
): Promise<{ readonly expected: Expected; readonly aside: string }> {
  const { folder, isSeparateNode } = choice.place;
  const { chosen } = choice;
  if (isSeparateNode && isRunning)
    throw new CommandError(
      `This copy must be restored, and the raft-node here runs. Nothing was changed. Stop it, and run the command again with --use ${shellWord(chosen.name)}.`,
    );
  const order = restoreOrderFor(choice, revision);
  mkdirSync(folder, { recursive: true, mode: 0o700 });
  const source = { ...chosen.lineage, fork: { ...chosen.last, revision: chosen.revision } };
  noteFormerVoters(choice, parseHexId(order.clusterId));
  if (chosen.folder === undefined) {
    using rows = new RowProgress(backup!.point);
    await stage(folder, order, { ...backup!.state, progress: rows.progress }, source).catch(unchanged);
  } else if (chosen.quarantined === undefined) writeOrder(folder, order);
  else await stageFrom(chosen.quarantined.directory, folder, order, chosen.lineage).catch(unchanged);
  return { expected: { clusterId: parseHexId(order.clusterId), at: 0 }, aside: join(folder, order.aside) };
}

/** The side that serves needs no new cluster. One of its members only notes that the operator has given up the other side. */
async function keepServingSide(
  { place, lineage, otherSide }: Side,
  { dryRun, yes, use }: RecoverFlags,
): Promise<void> {
  if (use !== undefined) throw usageError(`This side serves, so --use can't choose a copy. ${OTHER_SIDE}`);
  const { fork, replacedAt } =
    lineage.ancestors.find(({ clusterId }) => clusterId === otherSide.clusterId) ?? {};
  say(
    `This side stays the cluster, with its revisions and leases. The member in ${place.folder} starts again.`,
    otherSideLossText(otherSide, revisionsOfOtherSide(otherSide, lineage)),
    ...(replacedAt === undefined
      ? []
      : [`Those until ${timeText(replacedAt)} were given up already, if there were any.`]),
    ...(fork === undefined
      ? [
          "Warning: the other side's revisions may be higher than these. Restart the clients that have used it.",
        ]
      : []),
  );
  if (dryRun === true) return say(DRY_RUN);
  if (yes !== true) await confirm("Keep this side? Type yes: ");
  const wasRunning = holderOf(place.folder) !== undefined;
  const order = { lineage: withLossConfirmed(lineage, otherSide, Date.now()), isSource: false };
  await finishRecovery(place, orderInPlace(place, order), wasRunning);
  say("Kept: the members of the other side join this one once they reach this member.");
}

/** Returns what the member in a directory knows of a split brain. @param clusterId That of its data. */
export function sideIn(place: DataPlace, clusterId: bigint | undefined): Side | undefined {
  const record = place.read();
  const side = splitBrainIn(record, clusterId);
  if (side === undefined || retirementIn(record, clusterId) !== undefined) return undefined;
  const { orderedAt: replacedAt, ...otherSide } = side.otherSide;
  return {
    place,
    isFenced: side.state === "fenced",
    lineage: lineageOf(record, side.clusterId),
    otherSide: { ...otherSide, replacedAt },
  };
}

/** A member that has been stopped since the failover doesn't know of it. But the other side answers. */
export function otherSideAmong({ copies }: Survey, chosen: FoundData): Ancestor | undefined {
  const other = copies.find(
    ({ memberId, lineage }) => memberId !== undefined && !isSameCluster(lineage, chosen.lineage),
  );
  return (
    other && {
      clusterId: other.lineage.clusterId,
      mark: other.lineage.mark,
      replacedAt: orderedAt(other.lineage),
    }
  );
}

function foldersOf(given: readonly string[] | undefined): string[] {
  const variable = process.env["ETCD_DATA_DIR"];
  const folders = given ?? (variable ? [variable] : defaultFolders().filter((folder) => existsSync(folder)));
  for (const folder of folders) expectReadable(folder);
  if (folders.length > 0) return [...new Set(folders.map((folder) => resolve(folder)))];
  throw usageError(
    "No member has its data here. Run this as root on the machine of a member, and give its --data-dir. If all disks are lost, use `quorate restore`.",
  );
}

/** Root reads nothing in these directories, and opens no file that they name. */
async function becomeOwnerOfAll(folders: readonly string[], flags: RecoverFlags): Promise<void> {
  if (process.getuid?.() !== 0) return;
  if (new Set(folders.map((folder) => ownerOf(folder).uid)).size > 1)
    throw usageError(
      `${folders.join(", ")} belong to different users, so nothing was changed. Give --data-dir only for those of one user, or give them all to the member's user with chown -R.`,
    );
  await becomeServiceUser(ownerOf(folders[0]!), flags);
  for (const folder of folders)
    expectReadable(folder, "Its owner must be able to enter the directories above it.");
}

/** To this user, a directory that is closed would look empty. */
function expectReadable(folder: string, remedy = "Run the command as root, or as its owner."): void {
  try {
    accessSync(folder, constants.R_OK | constants.X_OK);
  } catch (error) {
    if (!hasErrorCode(error, ["EACCES", "EPERM"])) return;
    throw new CommandError(`${folder} can't be read, so nothing was changed. ${remedy}`);
  }
}

function witnessFilesOf({ folder }: DataPlace): S3Files | undefined {
  const installed = readableMember();
  if (installed?.dataDir === folder) return installed.witnessFiles;
  try {
    return readSources(folder).witnessFiles;
  } catch {
    return undefined; // the search for backups has reported it
  }
}

/** @param isFenced This side of a split brain has stopped serving, however many of its members run. */
async function lookAround(ask: () => Promise<Survey>, isFenced: boolean, keep: boolean): Promise<Survey> {
  let found = await ask();
  if (isFenced && found.led === undefined) return found;
  if (found.led !== undefined && findSignOfLife({ ...found, led: undefined }) === undefined) {
    await pause(LEADER_LOSS_MS);
    found = await ask();
  }
  const sign = findSignOfLife(found);
  if (sign === undefined) return found;
  const reason = signOfLifeText(sign);
  say(...surveyLines(found));
  if (keep)
    throw new CommandError(
      `This cluster lives (${reason}), and knows of no split brain, so nothing was changed. A failover that nobody has used is cancelled ` +
        "by itself once this cluster has taken a write.",
    );
  throw new CommandError(
    `The cluster lives (${reason}), so nothing was changed. \`quorate doctor\` tells what it needs. Members that hang must be stopped first.` +
      (found.led === undefined
        ? " This member's list may be out of date: if no leader appears, run the command on another member."
        : ""),
  );
}

/** The most up-to-date copy is that of a member on another machine. */
export class CopyElsewhereError extends CommandError {
  constructor(readonly member: string) {
    super(
      `The copy of ${member} is not here. Run this command on its machine, or add its --data-dir. --use NAME takes another copy.`,
    );
  }
}

export function choose(
  { copies, gaps }: Survey,
  { use, keep }: Pick<RecoverFlags, "use" | "keep">,
  isFenced: boolean,
): FoundData {
  const own =
    keep === true
      ? copies.find(({ folder, quarantined }) => folder !== undefined && quarantined === undefined)
      : undefined;
  const side = copies.filter(({ lineage }) => own === undefined || isSameCluster(lineage, own.lineage));
  const chosen = mostUpToDateFirst(side).find(({ name }) => use === undefined || name === use);
  if (chosen === undefined)
    throw new CommandError(
      use === undefined
        ? "There is no copy. Give the --data-dir of a member that has run, or the backups with --from. " +
            "A data directory of etcd needs --force-new-cluster: see docs/tasks/recovery.md."
        : `There is no copy of "${use}"${keep === true ? ` at this side. ${OTHER_SIDE}` : "."}`,
    );
  const unasked = gaps.filter(({ mayRun }) => mayRun).map(({ name }) => name);
  // The members of the other side may run at the addresses of this side's list.
  if (unasked.length > 0 && use === undefined && !isFenced)
    throw new CommandError(
      `${unasked.join(", ")} runs, and may have a fuller copy. Start the member here, which then asks it, or give --user, --cacert, --cert and ` +
        `--key (for raft-nodes: --nats-url and --broker-credentials). To go on without it, give --use ${shellWord(chosen.name)}.`,
    );
  if (chosen.folder === undefined && chosen.madeAt === undefined) throw new CopyElsewhereError(chosen.name);
  const needs = gaps.flatMap(({ need = [], reach = Infinity }) =>
    chosen.madeAt === undefined && reach <= chosen.revision ? [] : need,
  );
  if (needs.length > 0 && use === undefined && keep !== true) throw unlessNamed(needs.join(" "), chosen);
  return chosen;
}

/** What can't be read may have more than the chosen copy. So only the operator may choose that one. */
function unlessNamed(need: string, { name }: FoundData): CommandError {
  return new CommandError(
    `Nothing was changed. ${need} To go on with what was found, give --use ${shellWord(name)}.`,
  );
}

function say(...lines: readonly string[]): void {
  process.stdout.write(textLines(lines.map(printable)));
}
