import { hexId } from "@quorate/base";
import type { MemberWithData } from "../inputs";
import type { NoLeader } from "../observations";
import type { Remedy } from "./remedy";
import { unusableDataText, type UnusableDataReason } from "./unusable-data";

/**
 * Why probing a peer URL found no usable member. If `problem` is `undefined`, a member responded at the URL,
 * but it belongs to the wrong cluster.
 */
export interface UrlProblem {
  readonly url: string;
  readonly problem: string | undefined;
}

/** What a starting member waits for. */
export type WaitReason =
  /**
   * The named initial members have not responded yet. `mayLeaveOut` is true if the process supports
   * `--initial-cluster-without`, the flag that bootstraps without some initial members.
   */
  | { readonly kind: "founders-missing"; readonly names: readonly string[]; readonly mayLeaveOut: boolean }
  | {
      readonly kind: "cluster-has-run";
      /** True if this member is known to have had data of the cluster. */
      readonly hasLostData: boolean;
      /** The members that have the cluster's data. */
      readonly copies: readonly MemberWithData[];
    }
  | {
      readonly kind: "cluster-silent";
      readonly cluster: string;
      readonly clusterId: bigint;
      readonly seesOtherCluster: boolean;
    }
  | { readonly kind: "node-id-unknown"; readonly cluster: string }
  | { readonly kind: "member-id-unknown" }
  /**
   * No leader has confirmed the member's new address yet. `from` has the peer URLs of the member's last
   * start.
   */
  | { readonly kind: "move-unconfirmed"; readonly from: readonly string[] }
  | { readonly kind: "two-clusters" | "restored-apart" }
  | { readonly kind: "target-unreadable"; readonly problem: string }
  | { readonly kind: "targets-unchecked"; readonly names: readonly string[] }
  | { readonly kind: "initial-cluster-silent"; readonly problems: readonly UrlProblem[] }
  | {
      readonly kind: "join-silent";
      readonly problems: readonly UrlProblem[];
      /** The cluster name that `--initial-cluster-token` asks for, if that flag is set. */
      readonly token: string | undefined;
    }
  | { readonly kind: "rejoin-silent"; readonly problems: readonly UrlProblem[] }
  | { readonly kind: "no-room"; readonly problem: string }
  /**
   * The member waits for the leader to let it join. `dataProblem` is set if the member still has its old
   * data, and says why it can't use them.
   */
  | { readonly kind: "admission"; readonly delay: AdmissionDelay; readonly dataProblem?: UnusableDataReason };

/** Why the leader has not yet granted a member's request to join the cluster. */
export type AdmissionDelay =
  /** `seesOtherLeader` is true if a cluster other than the member's own has a leader. */
  | (NoLeader & { readonly seesOtherLeader: boolean })
  | { readonly kind: "leader-waits"; readonly why: string };

/** What the operator is told about a waiting member. */
export interface WaitDescription {
  readonly text: string;
  readonly remedy?: Remedy | undefined;
  /**
   * Whether this wait is normal for a short time. For example, initial members wait for each other, because
   * they rarely start at the same moment.
   */
  readonly isExpected?: boolean;
}

const RESTORE_MAJORITY_REMEDY: Remedy = { kind: "restore-majority" };
const CHOOSE_CLUSTER_REMEDY: Remedy = { kind: "choose-cluster" };

export function describeWait(reason: WaitReason): WaitDescription {
  switch (reason.kind) {
    case "founders-missing":
      return {
        text: `waiting for ${reason.names.join(", ")}: a new cluster begins only when every initial member has said that it is empty`,
        remedy: { kind: "start-founders", members: reason.names, mayLeaveOut: reason.mayLeaveOut },
        isExpected: true,
      };
    case "cluster-has-run": {
      const dataLocationText =
        reason.copies.length === 0 ? "" : `. They are on ${membersWithDataText(reason.copies)}`;
      const dataStateText = reason.hasLostData ? "has lost its data" : "has none of its data";
      const text = `waiting for the cluster to serve: it has run, and this member ${dataStateText}${dataLocationText}`;
      return { text, remedy: RESTORE_MAJORITY_REMEDY, isExpected: true };
    }
    case "cluster-silent":
      return {
        text: `waiting for the cluster: no member of ${reason.cluster} with the id ${hexId(reason.clusterId)} answers`,
        remedy: reason.seesOtherCluster ? CHOOSE_CLUSTER_REMEDY : RESTORE_MAJORITY_REMEDY,
        isExpected: true,
      };
    case "node-id-unknown":
      return {
        text: `waiting for the cluster ${reason.cluster}, which knows the id of this member`,
        remedy: RESTORE_MAJORITY_REMEDY,
        isExpected: true,
      };
    case "member-id-unknown":
      return {
        text: "waiting for the cluster, which knows the id of this member. With --nats-url, --initial-cluster-token must be that of the other members",
        remedy: RESTORE_MAJORITY_REMEDY,
      };
    case "move-unconfirmed":
      return {
        text: `waiting for a leader to confirm this member's new address: its data last ran at ${reason.from.join()}`,
      };
    case "two-clusters":
      return { text: "waiting: TWO CLUSTERS of this name run", remedy: CHOOSE_CLUSTER_REMEDY };
    case "restored-apart":
      return {
        text: "waiting: the other members were restored to different points, which their logs name",
        remedy: { kind: "choose-restore" },
      };
    case "target-unreadable":
      return {
        text:
          "waiting for --backup-target: a new cluster begins only if that has no backups of an earlier one. " +
          `${reason.problem}. Repair that, or start without this option. If only the agents have the keys, the proxy, the CA or the endpoint, ` +
          "give this member those variables with the prefix BACKUP_, as in BACKUP_HTTPS_PROXY",
      };
    case "targets-unchecked":
      return {
        text: `waiting for ${reason.names.join(", ")}: a new cluster begins only when every initial member has checked its --backup-target and --initial-backup. See the log there`,
        isExpected: true,
      };
    case "initial-cluster-silent":
      return {
        text: `waiting for the cluster: no member of --initial-cluster answers. ${problemsText(reason.problems, "")}`,
        remedy: RESTORE_MAJORITY_REMEDY,
      };
    case "join-silent":
      return { text: `waiting for the cluster: no member of --join answers. ${joinProblemsText(reason)}` };
    case "rejoin-silent":
      return {
        text: `waiting for the recovered cluster. ${problemsText(reason.problems, "it belongs to the cluster that was replaced")}`,
        remedy: RESTORE_MAJORITY_REMEDY,
      };
    case "no-room":
      return { text: `healing waits: ${reason.problem}` };
    case "admission": {
      const { delay, dataProblem } = reason;
      const dataProblemText = dataProblem
        ? `. This member can't go on with its data: ${unusableDataText(dataProblem)}`
        : "";
      if (delay.kind === "leader-waits") return { text: `healing waits: ${delay.why}${dataProblemText}` };
      // If another cluster has a leader, it may have replaced the member's own cluster for good. The operator
      // must then choose between the two.
      const remedy =
        delay.kind === "two-leaders" || delay.seesOtherLeader
          ? CHOOSE_CLUSTER_REMEDY
          : RESTORE_MAJORITY_REMEDY;
      return { text: `healing waits: ${noLeaderText(delay)}${dataProblemText}`, remedy };
    }
  }
}

export function noLeaderText(noLeader: NoLeader): string {
  if (noLeader.kind === "two-leaders")
    return `TWO CLUSTERS of this name run, led by ${noLeader.names.join(" and by ")}`;
  const reachableText =
    noLeader.reachable.length === 0
      ? "No member with data answers"
      : `Only ${noLeader.reachable.join(", ")} can be heard`;
  return `this member sees no leader. ${reachableText}. Healing needs a majority of the voters without this member, which a cluster of one or two never has. A witness can stand in for that majority, unless this member has served alone`;
}

/** Formats a list of the members that have the cluster's data, each with its revision and last Raft index. */
export function membersWithDataText(membersWithData: readonly MemberWithData[]): string {
  return membersWithData
    .map(({ name, copy }) =>
      copy === undefined ? name : `${name} (revision ${copy.revision}, raft index ${copy.lastIndex})`,
    )
    .join(", ");
}

export function joinProblemsText(joinAttempt: {
  readonly problems: readonly UrlProblem[];
  readonly token: string | undefined;
}): string {
  return problemsText(
    joinAttempt.problems,
    `its cluster is not ${joinAttempt.token}, which --initial-cluster-token asks for`,
  );
}

function problemsText(problems: readonly UrlProblem[], otherClusterText: string): string {
  return problems.map(({ url, problem = otherClusterText }) => `${url}: ${problem}`).join("; ");
}
