// The single rules behind `problemsOf`. A rule returns `undefined` if all is well.
import {
  keptRevisionsText,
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

/** Something that an operator should know, and the next step. */
export interface Problem {
  readonly subject: string;
  readonly state: "warning" | "error";
  readonly text: string;
  readonly remedy: string;
  /** The step of `remedy` for a program, if it is one of a member's life. */
  readonly action?: Remedy | undefined;
}

/** Returns the advice of a problem. @param more Sentences that follow it. */
export function advised(
  action: Remedy,
  ...more: readonly (string | false)[]
): Pick<Problem, "remedy" | "action"> {
  return { action, remedy: [remedyText(action), ...more].filter(Boolean).join(" ") };
}

/** Entries that a member may still have to apply under load. */
const LAG_ENTRIES_MAX = 1000;
const QUOTA_PART_MAX = 0.8;
const DAY_SECONDS = 86_400;
const GENERAL_REMEDY =
  "Compact, delete, or raise --quota-backend-bytes on all members before writes are refused.";
const SCHEDULED_REMEDY =
  "Automatic compaction is on. Lower --auto-compaction-retention, use --auto-compaction-mode space, delete keys, or raise --quota-backend-bytes.";

/** By mode of compaction: a store that will be full within a day gets a warning once `part` of its quota is used. */
const SPACE_ADVICE: Readonly<Record<SpaceFacts["compaction"], { part: number; remedy: string }>> = {
  off: {
    part: 0.1,
    remedy:
      "Automatic compaction is off, and no client has compacted lately. Start the members with --auto-compaction-mode space.",
  },
  clients: {
    part: 0.5,
    remedy:
      "Automatic compaction is off, but a client compacts. Add --auto-compaction-mode space, delete keys, or raise --quota-backend-bytes.",
  },
  periodic: { part: 0.5, remedy: SCHEDULED_REMEDY },
  revision: { part: 0.5, remedy: SCHEDULED_REMEDY },
  space: {
    part: 0.5,
    remedy:
      "Automatic compaction is on, and clients that write too much history are refused first. Lower --auto-compaction-retention, delete keys, or raise --quota-backend-bytes.",
  },
};

/** What decides which advice can work now. */
export interface Situation {
  /** Only a leader can change the members. */
  readonly hasLeader: boolean;
  /** `undefined`: no member tells, as in etcd. */
  readonly heals: boolean | undefined;
  /** Set if a restore has made the cluster. */
  readonly restoredRevision?: number | undefined;
  /** The ids of its members that have not taken part yet. */
  readonly awaitedMembers?: readonly string[] | undefined;
}

const WITHOUT_PERSON = "With --auto-heal, a member that has lost its data replaces itself.";

/** @param memberId In hexadecimal. */
export function alarmProblem(
  type: string,
  memberId: string,
  { hasLeader, heals }: Situation = { hasLeader: true, heals: undefined },
): Problem {
  const mending =
    heals === true
      ? "It heals itself when it starts again, once the others are a healthy majority."
      : `Run \`quorate member recover\` on its machine.${heals === false ? ` ${WITHOUT_PERSON}` : ""}`;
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
          ? mending
          : `It needs a leader to fetch intact data from, so start the other members first. ${mending}`,
      };
}

/** A restart of a machine can take minutes, and a removed member can't come back with its data. So removal is advised only after this time. */
const REMOVAL_AFTER_SECONDS = 600;

/** For a member that the cluster itself doesn't hear. @param time The time of the overview. */
export function silenceProblem(
  { name, id, isUnstarted = false, role, silentSince }: MemberOverview,
  { hasLeader, heals, restoredRevision, awaitedMembers }: Situation,
  time: number,
): Problem {
  const silence = `it doesn't answer ${hasLeader ? "the other members" : "here"}`;
  const problem = (...more: readonly (string | false)[]): Problem => ({
    subject: name,
    state: "warning",
    text: isUnstarted ? "it was added, and has never started" : silence,
    ...advised({ kind: "start", members: [name] }, ...more),
  });
  // Until a member takes part, nobody knows what its disk has.
  if (restoredRevision !== undefined && awaitedMembers?.includes(id) === true && !isUnstarted)
    return problem(
      `This cluster was restored to revision ${restoredRevision}. Leave the data directory of ${name} as it is: if that has another restore point, the start shows it.`,
    );
  if (!hasLeader)
    return problem(
      "Start it with its data: only a majority can replace a member.",
      heals === true && "Healing waits for a majority.",
    );
  // A member that has never started has no data to lose.
  const mayRemove = isUnstarted || time - (silentSince ?? time) >= 1000 * REMOVAL_AFTER_SECONDS;
  const removal = (condition: string): string =>
    mayRemove
      ? `${condition}, remove it: quorate member remove ${id}.`
      : `If ${name} is only restarting, wait: it catches up by itself.`;
  if (!isShownAsVoter({ role }))
    return problem("It has no vote, so the majority doesn't need it.", removal("If it won't come"));
  if (heals !== true || isUnstarted)
    return problem(removal("If it won't come"), heals === false && !isUnstarted && WITHOUT_PERSON);
  return problem(
    "The cluster heals itself if this member starts with an empty disk, or if a --spare or a new machine with --join takes its place.",
    removal("If none will come"),
  );
}

/** For a member that answers, while the leader gets no acknowledgements from it. */
export function absenceProblem({ name, id, peerUrls, absence }: MemberOverview): Problem | undefined {
  if (absence === undefined) return undefined;
  const problem = { subject: name, state: "warning" } as const;
  if (absence === "snapshot")
    return {
      ...problem,
      text: "it acknowledges no writes until it has fetched a snapshot",
      remedy: "If this lasts, see the log of this member.",
    };
  const [why, suspect] =
    absence === "stalled" ? ["its log doesn't grow", "disk"] : ["the leader doesn't hear it", "network"];
  const { action, remedy } = advised({ kind: "replace-member", name, id, peerUrls });
  return {
    ...problem,
    text: `it runs, but acknowledges no writes: ${why}`,
    remedy: `Look at its ${suspect} and its log. If the member still acknowledges no writes after ${durationText(REMOVAL_AFTER_SECONDS)}, stop it, and move its data directory away. ${remedy}`,
    action,
  };
}

/** Whoever asks may be the one that is cut off, so this never says that the cluster has no leader. */
/** @param members As far as they are known. They decide which command applies. */
export function noLeaderProblem(members: readonly MemberOverview[] = []): Problem {
  const answering = members.filter(({ state }) => state !== undefined);
  const held = answering.find(({ state }) => {
    const other = state!.machine?.otherCluster;
    return other?.split === "held" || other?.restorePoints !== undefined;
  });
  if (held !== undefined) return twoClustersProblem(held);
  const endOf = ({ state }: MemberOverview): LogEnd => state!.machine?.lastEntry ?? { term: 0, index: 0 };
  const [newest] = answering.toSorted(
    (a, b) => endOf(b).term - endOf(a).term || endOf(b).index - endOf(a).index,
  );
  const advice = {
    kind: "restore-majority",
    silent: members.flatMap((one) => (one.state === undefined && isShownAsVoter(one) ? one.name : [])),
    at: newest && { name: newest.name, dataDir: newest.state!.machine?.dataDir },
    standbySite: answering.find(isStandby)?.site,
  } as const;
  const { restoredRevision, awaitedMembers } = newest?.state!.machine ?? {};
  // A restored member takes part only under its first leader.
  if (awaitedMembers?.includes(newest!.id) === true)
    return {
      subject: "leader",
      state: "error",
      text: `${newest!.name} was restored to revision ${restoredRevision}, and waits for a majority`,
      ...advised({ kind: "start-after-restore", members: advice.silent }),
    };
  return {
    subject: "leader",
    state: "error",
    text: "this member has no leader, because a majority of its voters doesn't run (quorum loss), or because it is cut off from them (network partition)",
    ...advised(advice),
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

/** @param witnesses Members that have a leader, each with the address at which it says so. */
export function cutOffProblem(witnesses: readonly Pick<MemberOverview, "name" | "clientUrls">[]): Problem {
  const names = witnesses.map(({ name }) => name).join(", ");
  const urls = witnesses.flatMap(({ clientUrls }) => clientUrls).join();
  return {
    subject: "leader",
    state: "error",
    text: `this member sees no leader, but ${names} ${witnesses.length === 1 ? "has" : "have"} one`,
    remedy: `Repair the network between this member and the others, or see its log.${urls && ` Until then, use --endpoints ${urls}.`}`,
  };
}

export function keptWritesProblem(name: string, kept: KeptWrites): Problem {
  return {
    subject: "kept writes",
    state: kept.isUnconfirmed === true ? "error" : "warning",
    text: `${name} has quarantined ${keptRevisionsText(kept)} in ${kept.path}, which the cluster may lack`,
    ...advised(
      { kind: "read-kept-writes", path: kept.path },
      `Remove ${kept.path} when you no longer need it.`,
    ),
  };
}

/** @param text What the leader's healing does or waits for. */
export function healingProblem(text: string): Problem {
  const remedy = "The cluster heals itself. If this lasts, see docs/troubleshooting/members.md.";
  return { subject: "healing", state: "warning", text: text.replace(/\.$/, ""), remedy };
}

/** @param text What the gateway's probe of watches has found. */
export function watchProblem(text: string): Problem {
  const remedy =
    "Start or restart a watch-fanout, or the member that it is part of, and see its log. Until then watches get no events, and locks are not handed over.";
  return { subject: "watches", state: "error", text, remedy };
}

/** @param member It meets another cluster. */
export function twoClustersProblem({ name, state: seen }: MemberOverview): Problem {
  const { otherCluster, dataDir } = seen!.machine!;
  const other = otherCluster!;
  const isHarmless =
    other.mayBeIdle === true && other.split !== "serving" && other.restorePoints === undefined;
  const state = isHarmless ? "warning" : "error";
  return {
    subject: "two clusters",
    state,
    text: otherClusterText(other),
    ...advised(remedyFor(other, { name, dataDir })),
  };
}

/**
 * Returns the advice for a member without a leader whose data have run at another address. `quorate recover` would declare the original of a
 * copy lost, so this advice must come before that for a lost majority.
 */
export function leaderlessCopyProblem(members: readonly MemberOverview[]): Problem | undefined {
  const moved = members.find(({ peerUrls: listed, state }) => {
    const { peerUrls = [], vacated = [] } = state?.machine ?? {};
    return vacated.some((url) => listed.includes(url)) && !peerUrls.some((url) => listed.includes(url));
  });
  if (moved === undefined) return undefined;
  return {
    subject: "copy",
    state: "error",
    text: `the data of ${moved.name} have run at ${moved.peerUrls.join()} before, so they may be a copy of a live cluster`,
    remedy: `Never run \`quorate recover\` on a copy: it would stop the original from being ready. ${remedyText({ kind: "separate-copy" })}`,
  };
}

/** Returns what is wrong if a member doesn't run at the address that the list of members has for it. */
export function addressProblem(
  member: MemberOverview,
  members: readonly MemberOverview[],
): Problem | undefined {
  const { id, name, peerUrls: listed, state } = member;
  const { peerUrls = [], vacated = [] } = state?.machine ?? {};
  if (peerUrls.some((url) => listed.includes(url))) return undefined;
  const text = `it runs at ${peerUrls.join()}, but its data are those of the member at ${listed.join()}`;
  const problem = { subject: name, state: "warning", text } as const;
  if (members.some((other) => other.peerUrls.some((url) => peerUrls.includes(url))))
    return {
      ...problem,
      remedy: "Members have got each other's data directories. Stop them, and give each its own.",
    };
  if (!vacated.some((url) => listed.includes(url))) return undefined;
  const update = `If it has moved, run \`etcdctl member update ${id} --peer-urls=${peerUrls.join()}\`.`;
  return { ...problem, remedy: `${update} ${remedyText({ kind: "separate-copy" })}` };
}

/** What one member or gateway knows about a voter. */
export interface VoterFacts {
  /** In hexadecimal. */
  readonly id: string;
  readonly isUnstarted: boolean;
  readonly answers: boolean;
}

/** A new voter counts at once. If it costs the majority and never comes, it can't be removed either: that needs a majority. */
export function unstartedVoterProblem(voters: readonly VoterFacts[]): Problem | undefined {
  const silent = voters.filter(({ answers }) => !answers);
  const unstarted = silent.filter(({ isUnstarted }) => isUnstarted);
  if (unstarted.length === 0 || includesMajority(voters, ({ answers }) => answers)) return undefined;
  const ids = unstarted.map(({ id }) => id);
  const started = voters.length - unstarted.length;
  const canRemove = isMajority(started, voters.length);
  const survivor =
    started === 1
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
      `${survivor} once with --force-new-cluster (a raft-node also needs a new ` +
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

/** @param growingPrefix The prefix or key that gets most of the written bytes. */
export function spaceProblem(
  facts: Partial<SpaceFacts> & { readonly usedBytes: number; readonly quotaBytes: number },
  growingPrefix: string | undefined,
): Problem | undefined {
  const { usedBytes, quotaBytes, keptBytes = 0, secondsLeft, compaction } = facts;
  // etcd tells no mode, and a newer build may tell an unknown mode.
  const { part, remedy } = (compaction && SPACE_ADVICE[compaction]) ?? { part: 0.5, remedy: GENERAL_REMEDY };
  const isSoon = keptBytes > part * quotaBytes && (secondsLeft ?? Infinity) < DAY_SECONDS;
  if (quotaBytes === 0 || (!isSoon && usedBytes <= QUOTA_PART_MAX * quotaBytes)) return undefined;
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
  const names = new Map<string, string[]>();
  for (const { name, state } of members)
    if (state !== undefined) names.set(state.version, [...(names.get(state.version) ?? []), name]);
  if (names.size <= 1) return undefined;
  const versions = [...names.keys()]
    .sort()
    .map((version) => `${version} (${names.get(version)!.join(", ")})`);
  const text = `members run different versions: ${versions.join(", ")}`;
  return { subject: "versions", state: "warning", text, remedy: "Complete the upgrade." };
}

/** A continuous backup is behind if it lacks a write for so many milliseconds. The alert has the same limit. */
const BACKUP_LAG_MS_MAX = 60_000;
const BACKUP_STATUS_REMEDY = "See quorate backup status.";

/** Says which writes a restore would lack now; `undefined` if the agent doesn't tell, or doesn't know. */
export function backupLagText({ lagMs, unconfirmed }: BackupFacts): string | undefined {
  if (lagMs === undefined) return undefined;
  if (lagMs === 0) return unconfirmed === undefined ? "every write is backed up" : undefined;
  const age = durationText(Math.ceil(lagMs / 1000));
  return unconfirmed === undefined
    ? `the oldest write that isn't backed up is ${age} old`
    : `the writes of the last ${age} may not be backed up`;
}

/** Says why the agent has no evidence for its backups, without a full stop; `undefined` if it has evidence. */
export function unconfirmedText({ unconfirmed }: BackupFacts): string | undefined {
  return unconfirmed?.replace(/\.$/, "");
}

/** Returns all problems of backups. Those that put a restore in doubt come first. */
export function backupProblems(facts: BackupFacts): Problem[] {
  if (facts.loss !== undefined)
    return [
      {
        subject: "backups",
        state: "error",
        text: `${facts.target} has lost its backups, so the agent makes none`,
        remedy:
          "If the target is on a share, mount that. If the backups are lost for good, run `quorate backup now --begin-anew`.",
      },
    ];
  return [
    unconfirmedProblem,
    backupProblem,
    verificationProblem,
    foreignBackupsProblem,
    unusableBackupsProblem,
  ].flatMap((rule) => rule(facts) ?? []);
}

function backupWarning(text: string, remedy: string): Problem {
  return { subject: "backups", state: "warning", text, remedy };
}

function unconfirmedProblem(facts: BackupFacts): Problem | undefined {
  const why = unconfirmedText(facts);
  if (why === undefined) return undefined;
  return backupWarning(`they are unconfirmed: ${why}`, `A restore may lose writes. ${BACKUP_STATUS_REMEDY}`);
}

/** Judges only whether backups are missing, late or behind. {@link backupProblems} has all rules. */
export function backupProblem(facts: BackupFacts): Problem | undefined {
  const { late, last, lastFailure, continuous, lagMs = 0, unconfirmed } = facts;
  const isBehind = continuous === true && lagMs > BACKUP_LAG_MS_MAX;
  if (!late && !isBehind && last !== undefined) return undefined;
  // The last failure may be long over, whereas `unconfirmed` is the present cause and has a warning of its own.
  const why = lastFailure === undefined || unconfirmed !== undefined ? "" : `: ${lastFailure.reason}`;
  const what = isBehind
    ? backupLagText(facts)
    : `the last one is ${last === undefined ? "missing" : "too old"}`;
  return backupWarning(`${what}${why}`, BACKUP_STATUS_REMEDY);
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
  const [others, noun] =
    foreign.length === 1 ? ["another cluster", "history"] : ["other clusters", "histories"];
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
