// The diagnostic rules that `findProblems` applies to a cluster overview. A rule returns `undefined` if it
// finds nothing wrong.
import {
  revisionRangeText,
  otherClusterText,
  recoveryCommand,
  remedyForOtherCluster,
  remedyText,
  type KeptWrites,
  type Remedy,
} from "@quorate/lifecycle";
import type { LogEnd } from "@quorate/lineage";
import { includesMajority, isMajority, isStandby } from "@quorate/quorum";
import { durationText, sizeText } from "./amounts";
import type { BackupFacts, MemberOverview, SpaceFacts } from "./overview";
import { isShownAsVoter } from "./shown-role";

/** A diagnosed problem of a cluster, with the remedy for the operator. */
export interface Problem {
  /** What the problem is about: a member's name, or a topic such as "space" or "leader". */
  readonly subject: string;
  /** The severity. */
  readonly state: "warning" | "error";
  readonly text: string;
  readonly remedy: string;
  /**
   * The remedy in machine-readable form. Set only for the standard remedies of the type `Remedy`, such as
   * starting or replacing a member.
   */
  readonly action?: Remedy | undefined;
}

/**
 * Returns the `action` and `remedy` fields of a problem.
 *
 * @param extraSentences Sentences to append to the remedy's text. `false` values are skipped.
 */
export function remedyFields(
  action: Remedy,
  ...extraSentences: readonly (string | false)[]
): Pick<Problem, "remedy" | "action"> {
  return { action, remedy: [remedyText(action), ...extraSentences].filter(Boolean).join(" ") };
}

/** The apply lag, in entries, that is normal under load. A greater lag gets a warning. */
const LAG_ENTRIES_MAX = 1000;
const QUOTA_USAGE_WARNING_RATIO = 0.8;
const DAY_SECONDS = 86_400;
const DEFAULT_SPACE_REMEDY =
  "Compact, delete, or raise --quota-backend-bytes on all members before writes are refused.";
const SCHEDULED_COMPACTION_REMEDY =
  "Automatic compaction is on. Lower --auto-compaction-retention, use --auto-compaction-mode space, delete keys, or raise --quota-backend-bytes.";

/**
 * The low-space warning for each compaction mode. The warning is shown if the store will be full within a day
 * and has already used the fraction `usageRatio` of its quota.
 */
const SPACE_ADVICE_BY_COMPACTION_MODE: Readonly<
  Record<SpaceFacts["compaction"], { usageRatio: number; remedy: string }>
> = {
  off: {
    usageRatio: 0.1,
    remedy:
      "Automatic compaction is off, and no client has compacted lately. Start the members with --auto-compaction-mode space.",
  },
  clients: {
    usageRatio: 0.5,
    remedy:
      "Automatic compaction is off, but a client compacts. Add --auto-compaction-mode space, delete keys, or raise --quota-backend-bytes.",
  },
  periodic: { usageRatio: 0.5, remedy: SCHEDULED_COMPACTION_REMEDY },
  revision: { usageRatio: 0.5, remedy: SCHEDULED_COMPACTION_REMEDY },
  space: {
    usageRatio: 0.5,
    remedy:
      "Automatic compaction is on, and clients that write too much history are refused first. Lower --auto-compaction-retention, delete keys, or raise --quota-backend-bytes.",
  },
};

/** The facts about the cluster that determine which remedies can be advised now. */
export interface RemedyContext {
  /** Whether the cluster has a leader. Membership changes need a leader. */
  readonly hasLeader: boolean;
  /** Whether `--auto-heal` is on. `undefined` if no member reports the setting, as in an etcd cluster. */
  readonly hasAutoHeal: boolean | undefined;
  /** The revision to which the cluster was restored. Missing if the cluster wasn't created by a restore. */
  readonly restoredRevision?: number | undefined;
  /** The ids of the members that have not yet joined the restored cluster. */
  readonly awaitedMembers?: readonly string[] | undefined;
}

const AUTO_HEAL_HINT = "With --auto-heal, a member that has lost its data replaces itself.";

/**
 * Describes a NOSPACE or CORRUPT alarm.
 *
 * @param memberId The id of the member that the alarm names, in hexadecimal.
 */
export function alarmProblem(
  type: string,
  memberId: string,
  { hasLeader, hasAutoHeal }: RemedyContext = { hasLeader: true, hasAutoHeal: undefined },
): Problem {
  if (type !== "NOSPACE" && /^0+$/.test(memberId))
    return {
      subject: "data",
      state: "error",
      text: "the members' data differ, and no majority agrees, so writes are refused",
      remedy:
        "Start all members, so that a majority can decide. Otherwise compare their data, remove the wrong member with `quorate member remove`, and run `quorate alarm disarm`.",
    };
  const repairAdvice =
    hasAutoHeal === true
      ? "It heals itself when it starts again, once the others are a healthy majority."
      : `Run \`quorate member recover\` on its machine.${hasAutoHeal === false ? ` ${AUTO_HEAL_HINT}` : ""}`;
  return type === "NOSPACE"
    ? {
        subject: "space",
        state: "error",
        text: "the quota is used up, and writes that need space are refused",
        remedy: `${hasLeader ? "Delete" : "Once there is a leader, delete"} keys and compact, or raise --quota-backend-bytes on all members.`,
      }
    : {
        subject: "data",
        state: "error",
        text: `the data of member ${memberId} are corrupt`,
        remedy: hasLeader
          ? repairAdvice
          : `It needs a leader to fetch intact data from, so start the other members first. ${repairAdvice}`,
      };
}

/**
 * How long a member must be down before its removal is advised. A machine can take minutes to restart, and a
 * removed member can't rejoin with its data.
 */
const REMOVAL_AFTER_SECONDS = 600;

/**
 * Describes a member that doesn't respond to the cluster.
 *
 * @param now The time at which the cluster overview was taken.
 */
export function unresponsiveMemberProblem(
  { name, id, isUnstarted = false, role, silentSince: unresponsiveSince }: MemberOverview,
  { hasLeader, hasAutoHeal, restoredRevision, awaitedMembers }: RemedyContext,
  now: number,
): Problem {
  const unresponsiveText = `it doesn't answer ${hasLeader ? "the other members" : "here"}`;
  const createProblem = (...extraSentences: readonly (string | false)[]): Problem => ({
    subject: name,
    state: "warning",
    text: isUnstarted ? "it was added, and has never started" : unresponsiveText,
    ...remedyFields({ kind: "start", members: [name] }, ...extraSentences),
  });
  // This member hasn't joined the restored cluster yet, so it is unknown which data are on its disk. The
  // advice is therefore to leave its data directory alone.
  if (restoredRevision !== undefined && awaitedMembers?.includes(id) === true && !isUnstarted)
    return createProblem(
      `This cluster was restored to revision ${restoredRevision}. Leave the data directory of ${name} as it is: if that has another restore point, the start shows it.`,
    );
  if (!hasLeader)
    return createProblem(
      "Start it with its data: only a majority can replace a member.",
      hasAutoHeal === true && "Healing waits for a majority.",
    );
  // A member that has never started has no data to lose.
  const mayAdviseRemoval = isUnstarted || now - (unresponsiveSince ?? now) >= 1000 * REMOVAL_AFTER_SECONDS;
  const removalAdvice = (condition: string): string =>
    mayAdviseRemoval
      ? `${condition}, remove it: quorate member remove ${id}.`
      : `If ${name} is only restarting, wait: it catches up by itself.`;
  if (!isShownAsVoter({ role }))
    return createProblem(
      "It has no vote, so the majority doesn't need it.",
      removalAdvice("If it won't come"),
    );
  if (hasAutoHeal !== true || isUnstarted)
    return createProblem(
      removalAdvice("If it won't come"),
      hasAutoHeal === false && !isUnstarted && AUTO_HEAL_HINT,
    );
  return createProblem(
    "The cluster heals itself if this member starts with an empty disk, or if a --spare or a new machine with --join takes its place.",
    removalAdvice("If none will come"),
  );
}

/** Describes a member that responds to status requests, but acknowledges no writes to the leader. */
export function notAcknowledgingProblem({
  name,
  id,
  peerUrls,
  absence,
}: MemberOverview): Problem | undefined {
  if (absence === undefined) return undefined;
  const problem = { subject: name, state: "warning" } as const;
  if (absence === "snapshot")
    return {
      ...problem,
      text: "it acknowledges no writes until it has fetched a snapshot",
      remedy: "If this lasts, see the log of this member.",
    };
  const isStalled = absence === "stalled";
  const reason = isStalled ? "its log doesn't grow" : "the leader doesn't hear it";
  const suspectedComponent = isStalled ? "disk" : "network";
  const { action, remedy } = remedyFields({ kind: "replace-member", name, id, peerUrls });
  return {
    ...problem,
    text: `it runs, but acknowledges no writes: ${reason}`,
    remedy: `Look at its ${suspectedComponent} and its log. If the member still acknowledges no writes after ${durationText(REMOVAL_AFTER_SECONDS)}, stop it, and move its data directory away. ${remedy}`,
    action,
  };
}

/**
 * Describes a member that has no leader. The member may only be partitioned from the others, so the text
 * never claims that the whole cluster has no leader.
 *
 * @param members The known members. Their state determines which command the remedy suggests.
 */
export function noLeaderProblem(members: readonly MemberOverview[] = []): Problem {
  const respondingMembers = members.filter(({ state }) => state !== undefined);
  const memberSeeingOtherCluster = respondingMembers.find(({ state }) => {
    const otherCluster = state!.machine?.otherCluster;
    return otherCluster?.split === "held" || otherCluster?.restorePoints !== undefined;
  });
  if (memberSeeingOtherCluster !== undefined) return otherClusterProblem(memberSeeingOtherCluster);
  const logEndOf = ({ state }: MemberOverview): LogEnd => state!.machine?.lastEntry ?? { term: 0, index: 0 };
  const [mostUpToDateMember] = respondingMembers.toSorted(
    (a, b) => logEndOf(b).term - logEndOf(a).term || logEndOf(b).index - logEndOf(a).index,
  );
  const restoreMajorityRemedy = {
    kind: "restore-majority",
    silent: members.flatMap((member) =>
      member.state === undefined && isShownAsVoter(member) ? member.name : [],
    ),
    at: mostUpToDateMember && {
      name: mostUpToDateMember.name,
      dataDir: mostUpToDateMember.state!.machine?.dataDir,
    },
    standbySite: respondingMembers.find(isStandby)?.site,
  } as const;
  const { restoredRevision, awaitedMembers } = mostUpToDateMember?.state!.machine ?? {};
  // `awaitedMembers` lists the restored members that haven't seen a leader yet. If the most up-to-date member
  // is in that list, it was just restored and is waiting for the other members.
  if (awaitedMembers?.includes(mostUpToDateMember!.id) === true)
    return {
      subject: "leader",
      state: "error",
      text: `${mostUpToDateMember!.name} was restored to revision ${restoredRevision}, and waits for a majority`,
      ...remedyFields({ kind: "start-after-restore", members: restoreMajorityRemedy.silent }),
    };
  return {
    subject: "leader",
    state: "error",
    text: "this member has no leader, because a majority of its voters doesn't run (quorum loss), or because it is cut off from them (network partition)",
    ...remedyFields(restoreMajorityRemedy),
  };
}

/** Returns a problem if the cluster has fewer voters than it had before its recovery from a quorum loss. */
export function missingVotersProblem(members: readonly MemberOverview[]): Problem | undefined {
  const recoveredMember = members.find(({ state }) => state?.machine?.expectedVoters !== undefined);
  if (recoveredMember === undefined) return undefined;
  const { expectedVoters, dataDir } = recoveredMember.state!.machine!;
  const voterCount = members.filter(isShownAsVoter).length;
  const command = `${recoveryCommand({ at: { name: recoveredMember.name, dataDir } })} --voters ${voterCount}`;
  return {
    subject: "voters",
    state: "error",
    text: `the cluster had ${expectedVoters} voters before its recovery, and has ${voterCount}`,
    remedy:
      "Start the other members, with or without their data, or add new ones. " +
      `If the cluster is to stay this small, run \`${command}\` on the machine of ${recoveredMember.name}.`,
  };
}

/**
 * Describes a member that is partitioned from the leader.
 *
 * @param membersWithLeader The members that do have a leader, each with its client URLs.
 */
export function partitionProblem(
  membersWithLeader: readonly Pick<MemberOverview, "name" | "clientUrls">[],
): Problem {
  const names = membersWithLeader.map(({ name }) => name).join(", ");
  const urls = membersWithLeader.flatMap(({ clientUrls }) => clientUrls).join();
  return {
    subject: "leader",
    state: "error",
    text: `this member sees no leader, but ${names} ${membersWithLeader.length === 1 ? "has" : "have"} one`,
    remedy: `Repair the network between this member and the others, or see its log.${urls && ` Until then, use --endpoints ${urls}.`}`,
  };
}

/**
 * Describes a member whose quarantined data (old data that was moved aside) contains writes that the cluster
 * may lack.
 */
export function quarantinedWritesProblem(name: string, quarantined: KeptWrites): Problem {
  return {
    subject: "kept writes",
    state: quarantined.isUnconfirmed === true ? "error" : "warning",
    text: `${name} has quarantined ${revisionRangeText(quarantined)} in ${quarantined.path}, which the cluster may lack`,
    ...remedyFields(
      { kind: "read-kept-writes", path: quarantined.path },
      `Remove ${quarantined.path} when you no longer need it.`,
    ),
  };
}

/**
 * Reports that auto-healing is in progress.
 *
 * @param text The leader's description of what auto-healing is doing or waiting for.
 */
export function healingProblem(text: string): Problem {
  const remedy = "The cluster heals itself. If this lasts, see docs/troubleshooting/members.md.";
  return { subject: "healing", state: "warning", text: text.replace(/\.$/, ""), remedy };
}

/**
 * Reports that watches get no events.
 *
 * @param text The fault that the gateway's watch probe has detected.
 */
export function watchProblem(text: string): Problem {
  const remedy =
    "Start or restart a watch-fanout, or the member that it is part of, and see its log. Until then watches get no events, and locks are not handed over.";
  return { subject: "watches", state: "error", text, remedy };
}

/**
 * Describes a second cluster with the same name, which may be a split brain.
 *
 * @param member The member that has detected the other cluster.
 */
export function otherClusterProblem({ name, state: memberState }: MemberOverview): Problem {
  const { otherCluster, dataDir } = memberState!.machine!;
  const detectedCluster = otherCluster!;
  const isHarmless =
    detectedCluster.mayBeIdle === true &&
    detectedCluster.split !== "serving" &&
    detectedCluster.restorePoints === undefined;
  const state = isHarmless ? "warning" : "error";
  return {
    subject: "two clusters",
    state,
    text: otherClusterText(detectedCluster),
    ...remedyFields(remedyForOtherCluster(detectedCluster, { name, dataDir })),
  };
}

/**
 * Describes a leaderless member whose data directory was last used at another address, and so may be a clone
 * of a live cluster. Running `quorate recover` on a clone would declare the original cluster lost. So this
 * problem must be checked before the advice for a quorum loss is given.
 */
export function leaderlessCopyProblem(members: readonly MemberOverview[]): Problem | undefined {
  const movedMember = members.find(({ peerUrls: listedUrls, state }) => {
    const { peerUrls = [], vacated: formerPeerUrls = [] } = state?.machine ?? {};
    return (
      formerPeerUrls.some((url) => listedUrls.includes(url)) &&
      !peerUrls.some((url) => listedUrls.includes(url))
    );
  });
  if (movedMember === undefined) return undefined;
  return {
    subject: "copy",
    state: "error",
    text: `the data of ${movedMember.name} have run at ${movedMember.peerUrls.join()} before, so they may be a copy of a live cluster`,
    remedy: `Never run \`quorate recover\` on a copy: it would stop the original from being ready. ${remedyText({ kind: "separate-copy" })}`,
  };
}

/**
 * Returns a problem if a member advertises different peer URLs than the cluster's member list has for that
 * member.
 */
export function addressProblem(
  member: MemberOverview,
  members: readonly MemberOverview[],
): Problem | undefined {
  const { id, name, peerUrls: listedUrls, state } = member;
  const { peerUrls = [], vacated: formerPeerUrls = [] } = state?.machine ?? {};
  if (peerUrls.some((url) => listedUrls.includes(url))) return undefined;
  const text = `it runs at ${peerUrls.join()}, but its data are those of the member at ${listedUrls.join()}`;
  const problem = { subject: name, state: "warning", text } as const;
  if (members.some((other) => other.peerUrls.some((url) => peerUrls.includes(url))))
    return {
      ...problem,
      remedy: "Members have got each other's data directories. Stop them, and give each its own.",
    };
  if (!formerPeerUrls.some((url) => listedUrls.includes(url))) return undefined;
  const updateAdvice = `If it has moved, run \`etcdctl member update ${id} --peer-urls=${peerUrls.join()}\`.`;
  return { ...problem, remedy: `${updateAdvice} ${remedyText({ kind: "separate-copy" })}` };
}

/** What one member or gateway knows about a voter. */
export interface VoterStatus {
  /** The voter's member id, in hexadecimal. */
  readonly id: string;
  readonly isUnstarted: boolean;
  readonly isResponding: boolean;
}

/**
 * Returns a problem if the cluster lacks a quorum and one of the missing voters was added but never started.
 * A new voter counts towards the quorum size at once, and can't be removed without a quorum.
 */
export function unstartedVoterProblem(voters: readonly VoterStatus[]): Problem | undefined {
  const unresponsive = voters.filter(({ isResponding }) => !isResponding);
  const unstarted = unresponsive.filter(({ isUnstarted }) => isUnstarted);
  if (unstarted.length === 0 || includesMajority(voters, ({ isResponding }) => isResponding))
    return undefined;
  const unstartedIds = unstarted.map(({ id }) => id);
  const startedCount = voters.length - unstarted.length;
  const canStartedVotersFormMajority = isMajority(startedCount, voters.length);
  const survivorAdvice =
    startedCount === 1
      ? "stop the member that runs, and start it"
      : "stop all members, and start the one with the greatest raft index";
  return {
    subject: "majority",
    state: "error",
    text: `this member sees no majority: member ${unstartedIds.join(", ")} was added as a voter, and has never started`,
    remedy:
      "Start it with --initial-cluster-state existing. " +
      (canStartedVotersFormMajority
        ? `Or start the voters that are down, and then remove it: quorate member remove ${unstartedIds[0]}. If none of them can come, `
        : "It can't be removed without a majority. If it will never come, ") +
      `${survivorAdvice} once with --force-new-cluster (a raft-node also needs a new ` +
      "--cluster-id). It keeps its data, and is then the only member. Add later members with --learner, which doesn't change the quorum.",
    action: { kind: "start", members: unstartedIds.map((id) => `member ${id}`) },
  };
}

export function lagProblem(name: string, lagEntries: number): Problem | undefined {
  if (lagEntries <= LAG_ENTRIES_MAX) return undefined;
  return {
    subject: name,
    state: "warning",
    text: `it has ${lagEntries} entries still to apply`,
    remedy: "If this number doesn't fall, look at its disk and its network.",
  };
}

/**
 * Warns if the store is near its quota, or will reach the quota within a day.
 *
 * @param growingPrefix The prefix or key that receives most of the written bytes.
 */
export function spaceProblem(
  space: Partial<SpaceFacts> & { readonly usedBytes: number; readonly quotaBytes: number },
  growingPrefix: string | undefined,
): Problem | undefined {
  const { usedBytes, quotaBytes, keptBytes = 0, secondsLeft, compaction } = space;
  // Fall back to general advice if the compaction mode is missing, as with etcd, or is one that only a newer
  // build knows.
  const { usageRatio, remedy } = (compaction && SPACE_ADVICE_BY_COMPACTION_MODE[compaction]) ?? {
    usageRatio: 0.5,
    remedy: DEFAULT_SPACE_REMEDY,
  };
  const willBeFullSoon = keptBytes > usageRatio * quotaBytes && (secondsLeft ?? Infinity) < DAY_SECONDS;
  if (quotaBytes === 0 || (!willBeFullSoon && usedBytes <= QUOTA_USAGE_WARNING_RATIO * quotaBytes))
    return undefined;
  const textParts = [
    `${sizeText(usedBytes)} of the quota of ${sizeText(quotaBytes)} are used`,
    secondsLeft !== undefined &&
      `at this pace the store is full in ${durationText(Math.max(1, secondsLeft))}`,
    growingPrefix !== undefined && `most written bytes go to ${growingPrefix}`,
  ];
  return { subject: "space", state: "warning", text: textParts.filter(Boolean).join("; "), remedy };
}

export function versionProblem(
  members: readonly Pick<MemberOverview, "name" | "state">[],
): Problem | undefined {
  const namesByVersion = new Map<string, string[]>();
  for (const { name, state } of members)
    if (state !== undefined)
      namesByVersion.set(state.version, [...(namesByVersion.get(state.version) ?? []), name]);
  if (namesByVersion.size <= 1) return undefined;
  const versions = [...namesByVersion.keys()]
    .sort()
    .map((version) => `${version} (${namesByVersion.get(version)!.join(", ")})`);
  const text = `members run different versions: ${versions.join(", ")}`;
  return { subject: "versions", state: "warning", text, remedy: "Complete the upgrade." };
}

/**
 * The lag above which a continuous backup counts as behind, in milliseconds. The Prometheus alert has the
 * same threshold.
 */
const BACKUP_LAG_MS_MAX = 60_000;
const BACKUP_STATUS_REMEDY = "See quorate backup status.";

/**
 * Describes which writes would be lost if the cluster were restored from its backups now. Returns `undefined`
 * if the backup agent doesn't report its lag.
 */
export function backupLagText({ lagMs, unconfirmed }: BackupFacts): string | undefined {
  if (lagMs === undefined) return undefined;
  if (lagMs === 0) return unconfirmed === undefined ? "every write is backed up" : undefined;
  const age = durationText(Math.ceil(lagMs / 1000));
  return unconfirmed === undefined
    ? `the oldest write that isn't backed up is ${age} old`
    : `the writes of the last ${age} may not be backed up`;
}

/**
 * Returns the reason why the backup agent can't confirm that its backups are restorable, without the final
 * full stop. Returns `undefined` if the backups are confirmed.
 */
export function unconfirmedText({ unconfirmed }: BackupFacts): string | undefined {
  return unconfirmed?.replace(/\.$/, "");
}

/** Returns all problems with the backups. Problems that may prevent a restore come first. */
export function backupProblems(backups: BackupFacts): Problem[] {
  if (backups.loss !== undefined)
    return [
      {
        subject: "backups",
        state: "error",
        text: `${backups.target} has lost its backups, so the agent makes none`,
        remedy:
          "If the target is on a share, mount that. If the backups are lost for good, run `quorate backup now --begin-anew`.",
      },
    ];
  return [
    unconfirmedBackupsProblem,
    lateBackupProblem,
    verificationProblem,
    foreignBackupsProblem,
    unusableBackupsProblem,
  ].flatMap((rule) => rule(backups) ?? []);
}

function backupWarning(text: string, remedy: string): Problem {
  return { subject: "backups", state: "warning", text, remedy };
}

function unconfirmedBackupsProblem(backups: BackupFacts): Problem | undefined {
  const reason = unconfirmedText(backups);
  if (reason === undefined) return undefined;
  return backupWarning(
    `they are unconfirmed: ${reason}`,
    `A restore may lose writes. ${BACKUP_STATUS_REMEDY}`,
  );
}

/** Checks only whether backups are missing, overdue or lagging. {@link backupProblems} applies all rules. */
export function lateBackupProblem(backups: BackupFacts): Problem | undefined {
  const { late: isOverdue, last: lastBackup, lastFailure, continuous, lagMs = 0, unconfirmed } = backups;
  const isBehind = continuous === true && lagMs > BACKUP_LAG_MS_MAX;
  if (!isOverdue && !isBehind && lastBackup !== undefined) return undefined;
  // `unconfirmed` is the reason why the agent can't confirm that its backups are restorable. If it is set, it
  // is the current cause and has its own warning. The last failure is then left out of the text, because it
  // may be long past.
  const reasonSuffix =
    lastFailure === undefined || unconfirmed !== undefined ? "" : `: ${lastFailure.reason}`;
  const symptom = isBehind
    ? backupLagText(backups)
    : `the last one is ${lastBackup === undefined ? "missing" : "too old"}`;
  return backupWarning(`${symptom}${reasonSuffix}`, BACKUP_STATUS_REMEDY);
}

function verificationProblem({ lastVerification }: BackupFacts): Problem | undefined {
  if (lastVerification === undefined || lastVerification.hasPassed) return undefined;
  return backupWarning(
    "the last verification failed",
    "The agent's log says why. Run `quorate backup now --full`. This warning stays until a verification passes.",
  );
}

function foreignBackupsProblem({ target, histories }: BackupFacts): Problem | undefined {
  if (histories === undefined || histories.foreign.length === 0) return undefined;
  const { own: ownHistoryId, foreign: foreignHistoryIds } = histories;
  const otherClustersText = foreignHistoryIds.length === 1 ? "another cluster" : "other clusters";
  const historyNoun = foreignHistoryIds.length === 1 ? "history" : "histories";
  return backupWarning(
    `${target} also has backups of ${otherClustersText} with the same name (${historyNoun} ${foreignHistoryIds.join(", ")}). This cluster's history is ${ownHistoryId}`,
    "Compare them in `quorate backup list`: if this cluster has begun on an emptied disk, restore the other one. Otherwise give each cluster its own target or prefix, or remove backups that nobody needs with `quorate backup prune --remove-history ID`.",
  );
}

function unusableBackupsProblem({ target, unusable }: BackupFacts): Problem | undefined {
  if (unusable === undefined || unusable.count === 0) return undefined;
  const { count, newest: newestBackupId } = unusable;
  const faultsText = "corrupt, incomplete or unreadable";
  return backupWarning(
    count === 1
      ? `1 backup in ${target} is ${faultsText}: ${newestBackupId}`
      : `${count} backups in ${target} are ${faultsText}. The newest of them is ${newestBackupId}`,
    "A restore that depends on such a backup fails. `quorate backup list` says what is wrong with each.",
  );
}
