// The diagnostic rules that `findProblems` applies to an overview. A rule returns `undefined` if it finds
// nothing wrong.
import {
  revisionRangeText,
  otherClusterText,
  recoveryCommand,
  remedyFor,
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
  readonly subject: string;
  readonly state: "warning" | "error";
  readonly text: string;
  readonly remedy: string;
  /** The remedy in machine-readable form. It is set only for remedies that the member lifecycle defines. */
  readonly action?: Remedy | undefined;
}

/**
 * Returns the `action` and `remedy` fields of a problem.
 *
 * @param extraSentences They are appended to the remedy's text, except those that are `false`.
 */
export function remedyFields(
  action: Remedy,
  ...extraSentences: readonly (string | false)[]
): Pick<Problem, "remedy" | "action"> {
  return { action, remedy: [remedyText(action), ...extraSentences].filter(Boolean).join(" ") };
}

/** The apply lag, in entries, that is normal under load. A greater lag gets a warning. */
const LAG_ENTRIES_MAX = 1000;
const QUOTA_USAGE_RATIO_MAX = 0.8;
const DAY_SECONDS = 86_400;
const GENERAL_REMEDY =
  "Compact, delete, or raise --quota-backend-bytes on all members before writes are refused.";
const SCHEDULED_REMEDY =
  "Automatic compaction is on. Lower --auto-compaction-retention, use --auto-compaction-mode space, delete keys, or raise --quota-backend-bytes.";

/**
 * The warning for each compaction mode. A store that will be full within a day gets it once the fraction
 * `usageRatio` of its quota is used.
 */
const SPACE_ADVICE: Readonly<Record<SpaceFacts["compaction"], { usageRatio: number; remedy: string }>> = {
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
  periodic: { usageRatio: 0.5, remedy: SCHEDULED_REMEDY },
  revision: { usageRatio: 0.5, remedy: SCHEDULED_REMEDY },
  space: {
    usageRatio: 0.5,
    remedy:
      "Automatic compaction is on, and clients that write too much history are refused first. Lower --auto-compaction-retention, delete keys, or raise --quota-backend-bytes.",
  },
};

/** The state of the cluster that decides which remedies can work now. */
export interface RemedyContext {
  /** Whether the cluster has a leader. Membership changes need one. */
  readonly hasLeader: boolean;
  /** Whether `--auto-heal` is on. `undefined` if no member reports it, as with etcd. */
  readonly hasAutoHeal: boolean | undefined;
  /** The revision to which the cluster was restored. Missing if it doesn't come from a restore. */
  readonly restoredRevision?: number | undefined;
  /** The ids of the restored cluster's members that have not joined it yet. */
  readonly awaitedMembers?: readonly string[] | undefined;
}

const AUTO_HEAL_HINT = "With --auto-heal, a member that has lost its data replaces itself.";

/**
 * Describes a NOSPACE or CORRUPT alarm.
 *
 * @param memberId In hexadecimal.
 */
export function alarmProblem(
  type: string,
  memberId: string,
  { hasLeader, hasAutoHeal }: RemedyContext = { hasLeader: true, hasAutoHeal: undefined },
): Problem {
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
 * @param time The time of the overview.
 */
export function unresponsiveMemberProblem(
  { name, id, isUnstarted = false, role, silentSince }: MemberOverview,
  { hasLeader, hasAutoHeal, restoredRevision, awaitedMembers }: RemedyContext,
  time: number,
): Problem {
  const unresponsiveText = `it doesn't answer ${hasLeader ? "the other members" : "here"}`;
  const problem = (...extraSentences: readonly (string | false)[]): Problem => ({
    subject: name,
    state: "warning",
    text: isUnstarted ? "it was added, and has never started" : unresponsiveText,
    ...remedyFields({ kind: "start", members: [name] }, ...extraSentences),
  });
  // Until a member has joined the restored cluster, nobody knows which data are on its disk.
  if (restoredRevision !== undefined && awaitedMembers?.includes(id) === true && !isUnstarted)
    return problem(
      `This cluster was restored to revision ${restoredRevision}. Leave the data directory of ${name} as it is: if that has another restore point, the start shows it.`,
    );
  if (!hasLeader)
    return problem(
      "Start it with its data: only a majority can replace a member.",
      hasAutoHeal === true && "Healing waits for a majority.",
    );
  // A member that has never started has no data to lose.
  const mayRemove = isUnstarted || time - (silentSince ?? time) >= 1000 * REMOVAL_AFTER_SECONDS;
  const removalAdvice = (condition: string): string =>
    mayRemove
      ? `${condition}, remove it: quorate member remove ${id}.`
      : `If ${name} is only restarting, wait: it catches up by itself.`;
  if (!isShownAsVoter({ role }))
    return problem("It has no vote, so the majority doesn't need it.", removalAdvice("If it won't come"));
  if (hasAutoHeal !== true || isUnstarted)
    return problem(
      removalAdvice("If it won't come"),
      hasAutoHeal === false && !isUnstarted && AUTO_HEAL_HINT,
    );
  return problem(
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
  const suspect = isStalled ? "disk" : "network";
  const { action, remedy } = remedyFields({ kind: "replace-member", name, id, peerUrls });
  return {
    ...problem,
    text: `it runs, but acknowledges no writes: ${reason}`,
    remedy: `Look at its ${suspect} and its log. If the member still acknowledges no writes after ${durationText(REMOVAL_AFTER_SECONDS)}, stop it, and move its data directory away. ${remedy}`,
    action,
  };
}

/**
 * Describes a member without a leader. That member may itself be partitioned, so the text never says that the
 * whole cluster has no leader.
 *
 * @param members The members as far as they are known. They decide which command the remedy names.
 */
export function noLeaderProblem(members: readonly MemberOverview[] = []): Problem {
  const responding = members.filter(({ state }) => state !== undefined);
  const conflicted = responding.find(({ state }) => {
    const other = state!.machine?.otherCluster;
    return other?.split === "held" || other?.restorePoints !== undefined;
  });
  if (conflicted !== undefined) return otherClusterProblem(conflicted);
  const logEndOf = ({ state }: MemberOverview): LogEnd => state!.machine?.lastEntry ?? { term: 0, index: 0 };
  const [newest] = responding.toSorted(
    (a, b) => logEndOf(b).term - logEndOf(a).term || logEndOf(b).index - logEndOf(a).index,
  );
  const advice = {
    kind: "restore-majority",
    silent: members.flatMap((member) =>
      member.state === undefined && isShownAsVoter(member) ? member.name : [],
    ),
    at: newest && { name: newest.name, dataDir: newest.state!.machine?.dataDir },
    standbySite: responding.find(isStandby)?.site,
  } as const;
  const { restoredRevision, awaitedMembers } = newest?.state!.machine ?? {};
  // A restored member counts as awaited until it has had its first leader.
  if (awaitedMembers?.includes(newest!.id) === true)
    return {
      subject: "leader",
      state: "error",
      text: `${newest!.name} was restored to revision ${restoredRevision}, and waits for a majority`,
      ...remedyFields({ kind: "start-after-restore", members: advice.silent }),
    };
  return {
    subject: "leader",
    state: "error",
    text: "this member has no leader, because a majority of its voters doesn't run (quorum loss), or because it is cut off from them (network partition)",
    ...remedyFields(advice),
  };
}

/** Returns a problem while a recovered cluster has fewer voters than before. */
export function missingVotersProblem(members: readonly MemberOverview[]): Problem | undefined {
  const recovered = members.find(({ state }) => state?.machine?.expectedVoters !== undefined);
  if (recovered === undefined) return undefined;
  const { expectedVoters, dataDir } = recovered.state!.machine!;
  const voters = members.filter(isShownAsVoter).length;
  const command = `${recoveryCommand({ at: { name: recovered.name, dataDir } })} --voters ${voters}`;
  return {
    subject: "voters",
    state: "error",
    text: `the cluster had ${expectedVoters} voters before its recovery, and has ${voters}`,
    remedy:
      "Start the other members, with or without their data, or add new ones. " +
      `If the cluster is to stay this small, run \`${command}\` on the machine of ${recovered.name}.`,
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

/** Describes quarantined data with writes that the cluster may lack. */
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
 * @param text What the leader's healing does or waits for.
 */
export function healingProblem(text: string): Problem {
  const remedy = "The cluster heals itself. If this lasts, see docs/troubleshooting/members.md.";
  return { subject: "healing", state: "warning", text: text.replace(/\.$/, ""), remedy };
}

/**
 * Reports that watches get no events.
 *
 * @param text What the gateway's probe of watches has found.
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
  const other = otherCluster!;
  const isHarmless =
    other.mayBeIdle === true && other.split !== "serving" && other.restorePoints === undefined;
  const state = isHarmless ? "warning" : "error";
  return {
    subject: "two clusters",
    state,
    text: otherClusterText(other),
    ...remedyFields(remedyFor(other, { name, dataDir })),
  };
}

/**
 * Describes a leaderless member whose data last ran at another address, and so may be a clone of a live
 * cluster. `quorate recover` on a clone would declare the original lost, so this advice must come before the
 * advice for a quorum loss.
 */
export function leaderlessCopyProblem(members: readonly MemberOverview[]): Problem | undefined {
  const moved = members.find(({ peerUrls: listedUrls, state }) => {
    const { peerUrls = [], vacated = [] } = state?.machine ?? {};
    return (
      vacated.some((url) => listedUrls.includes(url)) && !peerUrls.some((url) => listedUrls.includes(url))
    );
  });
  if (moved === undefined) return undefined;
  return {
    subject: "copy",
    state: "error",
    text: `the data of ${moved.name} have run at ${moved.peerUrls.join()} before, so they may be a copy of a live cluster`,
    remedy: `Never run \`quorate recover\` on a copy: it would stop the original from being ready. ${remedyText({ kind: "separate-copy" })}`,
  };
}

/** Returns a problem if a member runs at another peer URL than the member list has for it. */
export function addressProblem(
  member: MemberOverview,
  members: readonly MemberOverview[],
): Problem | undefined {
  const { id, name, peerUrls: listedUrls, state } = member;
  const { peerUrls = [], vacated = [] } = state?.machine ?? {};
  if (peerUrls.some((url) => listedUrls.includes(url))) return undefined;
  const text = `it runs at ${peerUrls.join()}, but its data are those of the member at ${listedUrls.join()}`;
  const problem = { subject: name, state: "warning", text } as const;
  if (members.some((other) => other.peerUrls.some((url) => peerUrls.includes(url))))
    return {
      ...problem,
      remedy: "Members have got each other's data directories. Stop them, and give each its own.",
    };
  if (!vacated.some((url) => listedUrls.includes(url))) return undefined;
  const update = `If it has moved, run \`etcdctl member update ${id} --peer-urls=${peerUrls.join()}\`.`;
  return { ...problem, remedy: `${update} ${remedyText({ kind: "separate-copy" })}` };
}

/** What one member or gateway knows about a voter. */
export interface VoterStatus {
  /** In hexadecimal. */
  readonly id: string;
  readonly isUnstarted: boolean;
  readonly isResponding: boolean;
}

/**
 * Returns a problem if a voter that was added but never started costs the quorum. A new voter counts at once,
 * and removing it needs a quorum too.
 */
export function unstartedVoterProblem(voters: readonly VoterStatus[]): Problem | undefined {
  const unresponsive = voters.filter(({ isResponding }) => !isResponding);
  const unstarted = unresponsive.filter(({ isUnstarted }) => isUnstarted);
  if (unstarted.length === 0 || includesMajority(voters, ({ isResponding }) => isResponding))
    return undefined;
  const ids = unstarted.map(({ id }) => id);
  const startedCount = voters.length - unstarted.length;
  const canRemove = isMajority(startedCount, voters.length);
  const survivorAdvice =
    startedCount === 1
      ? "stop the member that runs, and start it"
      : "stop all members, and start the one with the greatest raft index";
  return {
    subject: "majority",
    state: "error",
    text: `this member sees no majority: member ${ids.join(", ")} was added as a voter, and has never started`,
    remedy:
      "Start it with --initial-cluster-state existing. " +
      (canRemove
        ? `Or start the voters that are down, and then remove it: quorate member remove ${ids[0]}. If none of them can come, `
        : "It can't be removed without a majority. If it will never come, ") +
      `${survivorAdvice} once with --force-new-cluster (a raft-node also needs a new ` +
      "--cluster-id). It keeps its data, and is then the only member. Add later members with --learner, which doesn't change the quorum.",
    action: { kind: "start", members: ids.map((id) => `member ${id}`) },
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
 * Warns if the store is near its quota, or will reach it within a day.
 *
 * @param growingPrefix The prefix or key that gets most of the written bytes.
 */
export function spaceProblem(
  space: Partial<SpaceFacts> & { readonly usedBytes: number; readonly quotaBytes: number },
  growingPrefix: string | undefined,
): Problem | undefined {
  const { usedBytes, quotaBytes, keptBytes = 0, secondsLeft, compaction } = space;
  // etcd reports no compaction mode, and a newer build may report one that this build doesn't know.
  const { usageRatio, remedy } = (compaction && SPACE_ADVICE[compaction]) ?? {
    usageRatio: 0.5,
    remedy: GENERAL_REMEDY,
  };
  const isFullSoon = keptBytes > usageRatio * quotaBytes && (secondsLeft ?? Infinity) < DAY_SECONDS;
  if (quotaBytes === 0 || (!isFullSoon && usedBytes <= QUOTA_USAGE_RATIO_MAX * quotaBytes)) return undefined;
  const text = [
    `${sizeText(usedBytes)} of the quota of ${sizeText(quotaBytes)} are used`,
    secondsLeft !== undefined &&
      `at this pace the store is full in ${durationText(Math.max(1, secondsLeft))}`,
    growingPrefix !== undefined && `most written bytes go to ${growingPrefix}`,
  ];
  return { subject: "space", state: "warning", text: text.filter(Boolean).join("; "), remedy };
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
 * Describes which writes a restore would lose now. Returns `undefined` if the backup agent doesn't report
 * that.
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
 * Returns the reason why the agent can't confirm that its backups are restorable, without a full stop.
 * `undefined` if they are confirmed.
 */
export function unconfirmedText({ unconfirmed }: BackupFacts): string | undefined {
  return unconfirmed?.replace(/\.$/, "");
}

/** Returns all problems of backups. Those that put a restore in doubt come first. */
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
    unconfirmedProblem,
    lateBackupProblem,
    verificationProblem,
    foreignBackupsProblem,
    unusableBackupsProblem,
  ].flatMap((rule) => rule(backups) ?? []);
}

function backupWarning(text: string, remedy: string): Problem {
  return { subject: "backups", state: "warning", text, remedy };
}

function unconfirmedProblem(backups: BackupFacts): Problem | undefined {
  const reason = unconfirmedText(backups);
  if (reason === undefined) return undefined;
  return backupWarning(
    `they are unconfirmed: ${reason}`,
    `A restore may lose writes. ${BACKUP_STATUS_REMEDY}`,
  );
}

/** Checks only whether backups are missing, overdue or lagging. {@link backupProblems} applies all rules. */
export function lateBackupProblem(backups: BackupFacts): Problem | undefined {
  const { late, last, lastFailure, continuous, lagMs = 0, unconfirmed } = backups;
  const isBehind = continuous === true && lagMs > BACKUP_LAG_MS_MAX;
  if (!late && !isBehind && last !== undefined) return undefined;
  // The last failure may be long past. If `unconfirmed` is set, that is the current cause, and it has its own
  // warning.
  const reasonSuffix =
    lastFailure === undefined || unconfirmed !== undefined ? "" : `: ${lastFailure.reason}`;
  const symptom = isBehind
    ? backupLagText(backups)
    : `the last one is ${last === undefined ? "missing" : "too old"}`;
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
  const { own, foreign } = histories;
  const others = foreign.length === 1 ? "another cluster" : "other clusters";
  const noun = foreign.length === 1 ? "history" : "histories";
  return backupWarning(
    `${target} also has backups of ${others} with the same name (${noun} ${foreign.join(", ")}). This cluster's history is ${own}`,
    "Compare them in `quorate backup list`: if this cluster has begun on an emptied disk, restore the other one. Otherwise give each cluster its own target or prefix, or remove backups that nobody needs with `quorate backup prune --remove-history ID`.",
  );
}

function unusableBackupsProblem({ target, unusable }: BackupFacts): Problem | undefined {
  if (unusable === undefined || unusable.count === 0) return undefined;
  const { count, newest } = unusable;
  const faults = "corrupt, incomplete or unreadable";
  return backupWarning(
    count === 1
      ? `1 backup in ${target} is ${faults}: ${newest}`
      : `${count} backups in ${target} are ${faults}. The newest of them is ${newest}`,
    "A restore that depends on such a backup fails. `quorate backup list` says what is wrong with each.",
  );
}
