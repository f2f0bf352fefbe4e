import { hexId } from "@quorate/base";
import type { Flags, MemberWithData, ListedBackups, OldInitialBackup, AdmissionVerdict } from "../inputs";
import type { Retired } from "../record";
import { remedyText, type Remedy } from "./remedy";
import { retirementText, unusableDataText, type UnusableDataReason } from "./unusable-data";
import { membersWithDataText, joinProblemsText, type UrlProblem } from "./waits";

/** The leader's negative response to a member's request to join. */
export type LeaderRefusal = Extract<AdmissionVerdict, { kind: "refused" | "expired" }>;

type LastBackup = NonNullable<ListedBackups["last"]>;

/** Why a member refuses to start, or to keep running. */
export type RefusalReason =
  // Problems with the data directory
  | { readonly kind: "half-restored" | "half-taken-over" | "other-files" }
  | { readonly kind: "other-cluster-name"; readonly stored: string }
  | { readonly kind: "clone-of-running-member"; readonly name: string; readonly url: string }
  | {
      readonly kind: "move-unlisted" | "move-unconfirmed";
      /** The peer URLs that the member had at its last start. */
      readonly from: readonly string[];
      /** The id of the member that has moved. */
      readonly movedId: bigint;
    }
  | { readonly kind: "force-needs-data" }
  | { readonly kind: "needs-initial-backup" }
  | { readonly kind: "has-backups"; readonly last: LastBackup }
  | OldInitialBackup
  // Problems that make it unsafe for the member to vote with its data. Where present, `memberId` is the id
  // that the member must not use again.
  | { readonly kind: "corrupt" | "force-needs-whole-data"; readonly explanation: string }
  | { readonly kind: "retired"; readonly retirement: Retired; readonly memberId: bigint }
  | { readonly kind: "log-lost"; readonly memberId: bigint | undefined }
  | { readonly kind: "emptied"; readonly memberId: bigint }
  | { readonly kind: "empty-but-existing" }
  // Refusals that follow from the cluster's response
  | { readonly kind: "has-run-before"; readonly memberId: bigint }
  | { readonly kind: "not-listed" }
  | { readonly kind: "name-in-use" }
  | { readonly kind: "admission-refused" | "rejoin-refused"; readonly verdict: LeaderRefusal }
  | {
      readonly kind: "healing-refused";
      readonly verdict: LeaderRefusal;
      readonly dataProblem: UnusableDataReason;
    }
  | { readonly kind: "join-refused" | "join-unanswered"; readonly problems: readonly UrlProblem[] }
  | { readonly kind: "brokers-unanswered" }
  | {
      readonly kind: "voters-began-other-cluster";
      readonly cluster: string;
      readonly voters: readonly MemberWithData[];
      readonly own: MemberWithData;
    };

/** What the operator is told about a refused start. */
export interface RefusalDescription {
  /** The error code, which determines the exit code of the process. */
  readonly code: "member-identity" | "member-claimed" | "fenced" | "join-refused" | "join-unanswered";
  /** The error message. It ends with the text of `remedy`. */
  readonly text: string;
  readonly remedy?: Remedy | undefined;
}

/**
 * Returns the error code, the message and the remedy for a refused start.
 *
 * @param raftNodeDir The raft-node's directory.
 */
export function describeRefusal(
  reason: RefusalReason,
  flags: Flags,
  raftNodeDir: string,
): RefusalDescription {
  const text = refusalText(reason, flags, raftNodeDir);
  const remedy = chooseRemedy(reason, flags);
  return {
    code: ERROR_CODE_BY_REFUSAL[reason.kind] ?? "member-identity",
    text: remedy === undefined ? text : `${text} ${remedyText(remedy)}`,
    remedy,
  };
}

const ERROR_CODE_BY_REFUSAL: Partial<Record<RefusalReason["kind"], RefusalDescription["code"]>> = {
  "clone-of-running-member": "member-claimed",
  "move-unconfirmed": "join-unanswered",
  corrupt: "fenced",
  "force-needs-whole-data": "fenced",
  retired: "fenced",
  "healing-refused": "fenced",
  "join-refused": "join-refused",
  "join-unanswered": "join-unanswered",
  "brokers-unanswered": "join-unanswered",
};

function chooseRemedy(reason: RefusalReason, { name, peerUrls }: Flags): Remedy | undefined {
  if (reason.kind === "not-listed") return { kind: "add-member", name, peerUrls };
  if (reason.kind === "voters-began-other-cluster") return { kind: "choose-data" };
  const memberId = "memberId" in reason ? reason.memberId : undefined;
  return memberId === undefined ? undefined : { kind: "replace-member", name, peerUrls, id: hexId(memberId) };
}

function refusalText(reason: RefusalReason, flags: Flags, raftNodeDir: string): string {
  const { name, peerUrls, explicitCluster: clusterToken } = flags;
  const clusterNameFlag = flags.isSeparateNode ? "--cluster" : "--initial-cluster-token";
  const withinTimeoutText = `within ${flags.joinWaitMs / 1000} s (--broker-wait-ms)`;
  const emptyDirectoryText = `Cannot start ${name} as a member of an existing cluster: ${raftNodeDir} is empty. A member that lost its directory must not come back under its id`;
  switch (reason.kind) {
    case "half-restored":
      return `Cannot start from ${raftNodeDir}: a restore into it was interrupted, so it holds only a part of the backup. Empty it and restore again.`;
    case "half-taken-over":
      return (
        `Cannot start ${name}: a takeover into ${raftNodeDir} did not finish, so it holds only a part of the data of etcd. Start ` +
        "`quorate member` on the data directory of etcd again."
      );
    case "other-files":
      return `Cannot use ${raftNodeDir}: it holds other files, but no member. Choose an empty directory, or the directory of a member.`;
    case "other-cluster-name":
      return `${raftNodeDir} belongs to a member of the cluster ${reason.stored}, not of ${flags.cluster} (${clusterNameFlag}).`;
    case "clone-of-running-member":
      return (
        `Member ${reason.name} is already running at ${reason.url}, and ${raftNodeDir} is a copy of its data. If this process is meant ` +
        "to take its place, stop that one first. For one more member, start with an empty directory and another --name. " +
        remedyText({ kind: "separate-copy" })
      );
    case "move-unlisted":
    case "move-unconfirmed": {
      const reasonText =
        reason.kind === "move-unlisted"
          ? "the member list doesn't have the new address"
          : `no leader has confirmed the new address ${withinTimeoutText}`;
      const wrongFlagText =
        flags.movedFrom === undefined ? "" : ` --moved-from names another address, ${flags.movedFrom}.`;
      return (
        `Cannot start ${name} at ${peerUrls.join()}: its data last ran at ${reason.from.join()}, and ${reasonText}.${wrongFlagText} If the member has moved, run ` +
        `\`etcdctl member update ${hexId(reason.movedId)} --peer-urls=${peerUrls.join()}\` and start it again. If the cluster has no quorum, ` +
        `or no longer lists this member, or after \`quorate recover\`, start it with \`--moved-from ${reason.from[0]}\`. ` +
        "Never use that flag for a copy of a member. " +
        remedyText({ kind: "separate-copy" })
      );
    }
    case "force-needs-data":
      return `--force-new-cluster needs a member that has run before, and ${raftNodeDir} is empty: there is no member in it. Leave the flag out. If the member has lost its data, add --auto-heal: it then replaces itself.`;
    case "needs-initial-backup":
      return (
        `Cannot start ${name}: its cluster begins with a backup, which this member has not restored yet. Give it the same ` +
        "--initial-backup as the other initial members. For a cluster without data, stop all of them and empty their directories."
      );
    case "has-backups":
      if (flags.hasInitialBackup === true)
        return (
          `Cannot begin a cluster with --initial-backup: ${flags.backupTarget} (--backup-target) has backups of ${flags.cluster}, up to ` +
          `${reason.last.id}, and --initial-backup-from names another store. To go on from that target, give its address in both options. ` +
          `To begin without its backups, start each member with --ignore-backups-until ${reason.last.timeText}.`
        );
      return (
        `Cannot begin an empty cluster: ${flags.backupTarget} has backups of ${flags.cluster}, up to ${reason.last.id}. If another member ` +
        "still has its data, start that one first. To go on from the backups, empty the data directory of one member, run `quorate restore` " +
        `there, and then start all members. To begin without those data, start each one with --ignore-backups-until ${reason.last.timeText}.`
      );
    case "old-initial-backup": {
      const { backupId, newest: newestBackupId, doubt: uncertaintyText, last: lastBackup } = reason;
      const [why, advice] =
        newestBackupId === undefined
          ? [
              `may not be the newest state of ${flags.cluster}. ${uncertaintyText}`,
              "`quorate backup list` shows the backups",
            ]
          : [
              `is not the newest state of ${flags.cluster}`,
              `For the newest state, give all initial members --initial-backup ${newestBackupId}`,
            ];
      return `Cannot begin a cluster with backup ${backupId}, which ${why}. ${advice}. To begin with this backup and without the later writes, give them --ignore-backups-until ${lastBackup.timeText}.`;
    }
    case "corrupt":
      return `Cannot start: ${reason.explanation}`;
    case "force-needs-whole-data":
      return `Cannot start: --force-new-cluster can't use corrupt data. Leave the flag out. ${reason.explanation}`;
    case "retired": {
      const howToReadLostWrites = reason.retirement.extraWrites
        ? ` ${remedyText({ kind: "read-kept-writes", path: raftNodeDir })}`
        : "";
      return (
        `Cannot start ${name}: ${retirementText(reason.retirement)}. Its data are kept as they are.${howToReadLostWrites} It must not come back under its id. ` +
        "If the majority is lost for good, use `quorate recover`. The following advice needs a majority."
      );
    }
    case "log-lost":
      return (
        `Cannot start ${name}: ${raftNodeDir} belongs to a member, but its log in raft/ is gone. Keep what is left: if no ` +
        "other member has the data, it may be the only copy. It must not come back under its id."
      );
    case "emptied":
      return `${emptyDirectoryText}.`;
    case "empty-but-existing":
      return (
        `${emptyDirectoryText}; use --initial-cluster-state new only for a cluster that never ran, and join only for a member that was just ` +
        "added and never ran. With --auto-heal it replaces itself."
      );
    case "has-run-before":
      return `Cannot start ${name} without data: member ${hexId(reason.memberId)} has run before, and has voted and acknowledged what is now lost.`;
    case "not-listed":
      return flags.whenEmpty === "found" || peerUrls.length === 0
        ? `Cannot start ${name}: the cluster runs, and does not know it.`
        : `Cannot start ${name}: no member has the peer URL ${peerUrls.join()}.`;
    case "name-in-use":
      return `Cannot join as ${name}: a member of this name runs. Choose another --name.`;
    case "admission-refused":
      return `Cannot start ${name} without data: ${reason.verdict.why}.`;
    case "rejoin-refused":
      return `Cannot join the recovered cluster: ${reason.verdict.why}. The former data are kept. To join as a new member, move its data directory away first.`;
    // This message leaves out the usual explanation of a corruption. That explanation advises letting the
    // member heal (replace itself), which the leader has just refused.
    case "healing-refused":
      return `Cannot heal: ${reason.verdict.why}. Its data are kept: ${unusableDataText(reason.dataProblem)}. Keep this directory until the cluster is whole: it may hold the only copy of the newest writes.`;
    case "join-refused":
      return `--join ${joinProblemsText({ ...reason, token: clusterToken })}.`;
    case "join-unanswered":
      return `no member of --join has answered ${withinTimeoutText}. ${joinProblemsText({ ...reason, token: clusterToken })}. Give --join the peer URL of a member that runs.`;
    case "brokers-unanswered":
      return (
        `no member of the cluster ${flags.cluster} has answered at the brokers ${withinTimeoutText}. ` +
        `With --nats-url, --join needs the ${clusterNameFlag} of the others, and a user of their account.`
      );
    case "voters-began-other-cluster":
      return (
        `${membersWithDataText(reason.voters)} began another cluster named ${reason.cluster}, without the data of ` +
        `${membersWithDataText([reason.own])}. These data are kept, and may be the only copy.`
      );
  }
}
