// The web UI shows these texts too, so this file imports only types.
import type { OtherCluster, RestoredSide } from "../inputs";

/** A member, and its `--data-dir` if that is known. */
export interface MemberLocation {
  readonly name: string;
  readonly dataDir?: string | undefined;
}

/** Returns the remedy for a conflict with another cluster of the same name. */
export function remedyForOtherCluster(
  { twin: originalOrCopy, split: splitBrainState, restorePoints }: OtherCluster,
  location?: MemberLocation,
): Remedy {
  if (restorePoints !== undefined) return { kind: "choose-restore" };
  if (splitBrainState !== undefined)
    return splitBrainState === "cancelling" ? { kind: "await-cancel" } : { kind: "keep-side", at: location };
  return { kind: originalOrCopy === undefined ? "choose-cluster" : "separate-copy" };
}

/** Describes the conflict with another cluster, for the log, the health pages and `quorate doctor`. */
export function otherClusterText(otherCluster: OtherCluster): string {
  const {
    url,
    isSuccessor,
    isUnrelated,
    twin: originalOrCopy,
    split: splitBrainState,
    restorePoints,
  } = otherCluster;
  if (restorePoints !== undefined)
    return `the members were not restored to the same point, and refuse each other. ${restorePoints.map(restoredSideText).join("; ")}`;
  if (splitBrainState === "held")
    return `split brain: a recovery has replaced this cluster by the one at ${url}, but this one has taken writes since. It has stopped serving, and keeps its data`;
  if (splitBrainState === "serving")
    return `split brain: the cluster that this one has replaced still runs at ${url}, with writes that nobody has given up. Only this side serves`;
  if (splitBrainState === "cancelling")
    return `a recovery has replaced this cluster by the one at ${url}, but this one has taken writes since, and goes on`;
  if (originalOrCopy === "original")
    return `this cluster runs on a copy of the data of the one at ${url}, and keeps away from it`;
  if (originalOrCopy === "copy")
    return "a copy of this cluster's data runs at other addresses, and keeps away from this cluster";
  if (isSuccessor)
    return `quorate recover has replaced this cluster by the one at ${url}, but this one has had a leader since`;
  return isUnrelated === true
    ? `another cluster of the same name runs at ${url}, with other data`
    : `a member of the cluster that quorate recover replaced still runs at ${url}`;
}

function restoredSideText({ members, revision, clusterId }: RestoredSide): string {
  const restorePointText = revision === undefined ? "not restored" : `restored to revision ${revision}`;
  return `${members.join(", ")}: ${restorePointText} (cluster ${clusterId})`;
}

/**
 * Describes writes that a member had but its cluster lacks. They are in the member's old data, which the
 * member has quarantined: moved to the directory `path`. An operator can still read the writes there.
 */
export interface KeptWrites {
  readonly path: string;
  /** The first revision that the cluster may lack. `undefined`: it is unknown. */
  readonly fromRevision?: number | undefined;
  /** The last revision of the quarantined data. `undefined` if they could not be read. */
  readonly toRevision?: number | undefined;
  /**
   * Set if the cluster lost these writes by accident, and not because an operator accepted their loss in a
   * recovery or a failover.
   */
  readonly isUnconfirmed?: true | undefined;
}

/**
 * An action that an operator can take to fix a problem of a member or a cluster. The simulation tests carry
 * out each kind of remedy, and check that it helps.
 */
export type Remedy =
  /** Start these members: they are unresponsive, and the cluster needs them. */
  | { readonly kind: "start"; readonly members: readonly string[] }
  /**
   * Restore the quorum. The reporting member can't reach a majority of the voters, though a majority may
   * still run behind a network partition.
   */
  | {
      readonly kind: "restore-majority";
      /**
       * The names of the unresponsive voters. Missing if they are unknown, for example because this member
       * has no data.
       */
      readonly silent?: readonly string[] | undefined;
      /** Where the recovery should run: at the most up-to-date member that responds. */
      readonly at?: MemberLocation | undefined;
      /** The site to fail over to. Set if standbys respond. */
      readonly standbySite?: string | undefined;
    }
  /**
   * Choose which side of a split brain to keep, after a recovery. `at` is a member of the side that reports
   * the split brain.
   */
  | { readonly kind: "keep-side"; readonly at?: MemberLocation | undefined }
  /**
   * Just wait. A recovery has created a new cluster to replace this one, but the new cluster has taken no
   * write. So its members cancel the recovery, and return to this cluster by themselves.
   */
  | { readonly kind: "await-cancel" }
  /**
   * Start the named initial members. The other initial members wait for them before they bootstrap the
   * cluster. `mayLeaveOut` is true if the process supports `--initial-cluster-without`, the flag that
   * bootstraps without some initial members.
   */
  | { readonly kind: "start-founders"; readonly members: readonly string[]; readonly mayLeaveOut: boolean }
  /**
   * Replace the member with a new one, because it must not rejoin under its old id. `id` is that old id, in
   * hexadecimal.
   */
  | {
      readonly kind: "replace-member";
      readonly name: string;
      readonly id: string;
      readonly peerUrls: readonly string[];
    }
  /** Add this process as a member, because the cluster doesn't know it. */
  | { readonly kind: "add-member"; readonly name: string; readonly peerUrls: readonly string[] }
  /** Choose one of two clusters of the same name that have found each other. */
  | { readonly kind: "choose-cluster" }
  /** Choose one restore point, because members were restored to different ones. */
  | { readonly kind: "choose-restore" }
  /**
   * Start the named members. A member that was restored from a backup needs them to form its first majority.
   */
  | { readonly kind: "start-after-restore"; readonly members: readonly string[] }
  /**
   * Turn a clone (a cluster started from copied disks) into an independent cluster. So far the clone runs
   * beside its original, with the same ids.
   */
  | { readonly kind: "separate-copy" }
  /**
   * Choose which data to keep: this member's, or those of a different cluster that the other voters have
   * started. Without those voters, this member's cluster can never have a majority again.
   */
  | { readonly kind: "choose-data" }
  /** Read the quarantined data in `path`, which have writes that the cluster lacks. */
  | { readonly kind: "read-kept-writes"; readonly path: string };

const HOW_TO_ADD_AGAIN =
  "with --join in place of --initial-cluster if the members have --auto-heal, or as `quorate member add` prints it. A raft-node that is still listed needs only --auto-heal";

/** Returns the text that tells an operator how to apply a remedy. */
export function remedyText(remedy: Remedy): string {
  switch (remedy.kind) {
    case "start":
      // The second sentence of the text is for a member that only looks stopped. While a member waits to
      // replace its unusable data (healing), its process runs, but its raft-node doesn't.
      return (
        `Start ${remedy.members.join(", ")}, or repair the network to ${remedy.members.length === 1 ? "it" : "them"}. ` +
        "A member that runs already says in its log what it waits for."
      );
    case "restore-majority": {
      const { silent: unresponsive = [], at: recoveryLocation, standbySite } = remedy;
      const onMachineText =
        standbySite === undefined
          ? ` on the machine of ${recoveryLocation?.name ?? "a member that has its data"}`
          : "";
      return (
        `If ${unresponsive.join(", ") || "the other members"} still ${unresponsive.length === 1 ? "has its" : "have their"} data, start ${unresponsive.length === 1 ? "it" : "them"}, or repair the network: that loses nothing. ` +
        "Members with empty disks can't bring the quorum back, also if they run. If it is lost for good, " +
        `run \`${recoveryCommand(remedy)}\`${onMachineText}. It shows what is lost, and asks first.`
      );
    }
    case "keep-side":
      return (
        `To keep this side, run \`${recoveryCommand({ at: remedy.at }).replace("recover", "recover --keep")}\` on the machine of ${remedy.at?.name ?? "one of its members"}. ` +
        "To keep the other side, do the same there. The command shows what is lost, and asks first."
      );
    case "await-cancel":
      return "Nothing is needed: the other cluster goes back to this one if it has taken no write. If this lasts, repair the network from it to this one.";
    case "start-founders":
      return remedy.mayLeaveOut
        ? `Start ${remedy.members.join(", ")}. If data of this cluster may be there, wait for them: they may be the only copy. If the ` +
            `data never existed or are lost for good, --initial-cluster-without ${remedy.members.join()} lets a majority begin an empty cluster. ` +
            "If the cluster runs on other machines, use --join."
        : `Start ${remedy.members.join(", ")}. To begin without an initial member, leave it out of every --initial-cluster, and add it ` +
            "to the running cluster later.";
    case "replace-member":
      return (
        `Start it with --auto-heal: it then replaces itself. Or remove it (\`${adminToolFor(remedy)} member remove ${remedy.id}\`), add it again ` +
        `(\`${addCommand(remedy)}\`), start it with an empty directory and --initial-cluster-state ${initialClusterStateText(remedy)}, and ${promotionText(remedy)}.`
      );
    case "add-member":
      return `Add it first (\`${addCommand(remedy)}\`), start it with --initial-cluster-state ${initialClusterStateText(remedy)}, and ${promotionText(remedy)}.`;
    case "choose-cluster":
      return (
        "Each cluster may have writes that the other lacks, so choose the one that stays. Stop all members of the other one, and move " +
        `their data directories away. Then start them as new members of the one that stays: ${HOW_TO_ADD_AGAIN}.`
      );
    case "choose-restore":
      return (
        "Decide which state you want. A side with a leader may have taken writes since. Then stop all members that have another state, move " +
        "their data directories away, and start them again. They get their data from the members that you have kept."
      );
    case "start-after-restore":
      return `Start ${remedy.members.join(", ") || "the other members"} with the usual settings. Empty data directories will do: the data come from the restored member.`;
    case "separate-copy":
      return (
        "To make a copy a cluster of its own, stop its members, and start one of them once with `--force-new-cluster " +
        "--initial-cluster-token NEW-NAME`. Then add the others to it, with empty directories. If the original is not needed, stop it for good."
      );
    case "choose-data":
      return (
        "To go on with these data, start this member with --force-new-cluster; writes that " +
        `only the others had are missing there. To join the others instead, move the data directory away, and start it ${HOW_TO_ADD_AGAIN}.`
      );
    case "read-kept-writes":
      return (
        `To read them, start a copy as a cluster of its own on that machine: \`mkdir kept && cp -a ${remedy.path} kept/member && ` +
        "quorate member --data-dir kept --force-new-cluster --initial-cluster-token kept --listen-client-urls http://127.0.0.1:12379 --listen-peer-urls " +
        `http://127.0.0.1:12380 --listen-nats-url off\`.`
      );
  }
}

/** Returns the command that an operator should run to recover from a quorum loss. */
export function recoveryCommand({
  at: recoveryLocation,
  standbySite,
}: Omit<Extract<Remedy, { kind: "restore-majority" }>, "kind">): string {
  if (standbySite !== undefined) return `quorate site failover ${standbySite}`;
  if (recoveryLocation?.dataDir === undefined) return "quorate recover";
  const needsNoQuotes = /^[\w./-]+$/.test(recoveryLocation.dataDir);
  return `quorate recover --data-dir ${needsNoQuotes ? recoveryLocation.dataDir : `'${recoveryLocation.dataDir.replaceAll("'", "'\\''")}'`}`;
}

/** Names a range of quarantined or lost revisions, as the end of a sentence: "revisions 5 to 9". */
export function revisionRangeText({ fromRevision, toRevision }: Omit<KeptWrites, "path">): string {
  if (toRevision === undefined) return "writes that could not be counted";
  if (fromRevision === undefined) return `the last revisions up to ${toRevision}`;
  if (fromRevision > toRevision) return `log entries after revision ${toRevision} that change no key`;
  return fromRevision === toRevision
    ? `revision ${toRevision}`
    : `revisions ${fromRevision} to ${toRevision}`;
}

interface MemberToAdd {
  readonly name: string;
  readonly peerUrls: readonly string[];
}

/**
 * Returns the command-line tool that the advice names: etcdctl or quorate. A member with peer URLs is run
 * with etcd's flags, so its operator has etcdctl. A separate raft-node has no peer URL, and etcdctl can't add
 * such a member.
 */
function adminToolFor({ peerUrls }: MemberToAdd): string {
  return peerUrls.length === 0 ? "quorate" : "etcdctl";
}

function promotionText(member: MemberToAdd): string {
  return `give it a vote (\`${adminToolFor(member)} member promote\` with its new id)`;
}

/**
 * Returns the peer URLs that the member list shows for a member. A separate raft-node has no peer URL, but
 * `member add` needs a unique one. So such a raft-node gets a placeholder URL.
 */
export function listedPeerUrls({ name, peerUrls }: MemberToAdd): readonly string[] {
  return peerUrls.length > 0 ? peerUrls : [`http://${name}:2380`];
}

function addCommand(member: MemberToAdd): string {
  return `${adminToolFor(member)} member add ${member.name} --learner --peer-urls=${listedPeerUrls(member).join()}`;
}

/**
 * Returns the value of `--initial-cluster-state` to advise for a newly added member. A member without peer
 * URLs is a separate raft-node, which must also be given the new id that `member add` prints.
 */
function initialClusterStateText({ peerUrls }: MemberToAdd): string {
  return peerUrls.length === 0 ? "join and the new --member-id, if it has that flag" : "existing";
}
