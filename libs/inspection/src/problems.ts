import { isMajority } from "@quorate/quorum";
import {
  notAcknowledgingProblem,
  addressProblem,
  alarmProblem,
  backupProblems,
  healingProblem,
  quarantinedWritesProblem,
  lagProblem,
  missingVotersProblem,
  noLeaderProblem,
  unresponsiveMemberProblem,
  spaceProblem,
  otherClusterProblem,
  unstartedVoterProblem,
  versionProblem,
  watchProblem,
  type Problem,
  type RemedyContext,
} from "./advice";
import { durationText, numberText, sizeText, formatUtcMinute } from "./amounts";
import { assessFaultTolerance, singleServiceProblem } from "./fault-tolerance";
import {
  HEALING_SETTING,
  type BasicOverview,
  type GatewayFacts,
  type MemberOverview,
  type Overview,
  type MemoryFacts,
} from "./overview";
import type { OwnedCredential } from "./processes";
import { queueProblems } from "./queue-problems";
import { fullQuotaProblems } from "./quota-problems";
import { linkProblem, assessQuorum } from "./quorum-status";
import { credentialProblem, lostBrokerProblem, serviceProblems } from "./service-problems";
import { isShownAsVoter } from "./shown-role";
import { standbySiteProblems } from "./sites";
import { summarizeWitness, witnessProblem } from "./witness";

/**
 * The median fsync latency above which a disk counts as slow. A good disk nearly always syncs within 10 ms.
 */
const SLOW_FSYNC_MS = 25;
/** A disk gets a warning if less than this fraction of it is free. */
const FREE_DISK_RATIO_MIN = 0.1;
/** A disk with this much free space gets no warning, even if that is only a small fraction of the disk. */
const SUFFICIENT_FREE_BYTES = 16 * 2 ** 30;
/** A certificate that expires within this many days gets a warning. */
export const CERTIFICATE_DAYS_MIN = 30;
/** A gateway gets a warning if one of its watch clients lags by more revisions than this. */
const WATCH_LAG_REVISIONS_MAX = 10_000;
/**
 * The clock skew between members above which a warning is shown. The threshold includes a margin, because the
 * members' responses for one overview may be two seconds apart.
 */
const CLOCK_SKEW_MS_MAX = 5000;

export interface HealthSummary {
  readonly state: "ok" | Problem["state"];
  readonly text: string;
}

/** Says whether the cluster works, and how many more failures it survives. */
export function summarizeHealth(overview: Overview): HealthSummary {
  const { members, alarms, watchFault } = overview;
  const { voters, up: votersUp, margin: tolerableVoterFailures } = assessQuorum(members);
  const votersUpText = `${votersUp} of ${voters} voting members ${votersUp === 1 ? "is" : "are"} up.`;
  if (overview.isWithoutBroker === true && !getRemedyContext(overview).hasLeader)
    return { state: "error", text: "This gateway has no broker, so it can't reach the members." };
  if (voters === 0) return { state: "error", text: "No member answers." };
  if (tolerableVoterFailures < 0 && isMajority(votersUp, voters))
    return {
      state: "error",
      text: `${votersUpText} No majority of them can reach each other, so writes wait.`,
    };
  if (tolerableVoterFailures < 0)
    return {
      state: "error",
      text: `As this gateway sees it, ${votersUpText} Writes need a majority: start ${-tolerableVoterFailures} more.`,
    };
  if (otherClusterProblems(members)[0]?.state === "error")
    return { state: "error", text: `${votersUpText} Another cluster runs beside this one.` };
  if (members.every(({ role }) => role !== "leader"))
    return { state: "error", text: `${votersUpText} This gateway sees no leader, so its writes wait.` };
  if (alarms.some(({ type }) => type === "NOSPACE"))
    return { state: "error", text: `${votersUpText} The quota is used up, so puts are refused.` };
  if (watchFault !== undefined) return { state: "error", text: `${votersUpText} Watches get no events.` };
  if (missingVotersProblem(members) !== undefined)
    return { state: "error", text: `${votersUpText} It had more before its recovery.` };
  const { state, text } = assessFaultTolerance(overview);
  return { state, text: `${votersUpText} ${text.charAt(0).toUpperCase()}${text.slice(1)}.` };
}

/**
 * Returns all problems of a cluster, errors first. The web UI, `quorate top` and `quorate doctor` all show
 * this list.
 *
 * @param context The state of the whole cluster. Needed if the overview lists only some of the members.
 */
export function findProblems(overview: BasicOverview, context = getRemedyContext(overview)): Problem[] {
  const { members, alarms, healing, details } = overview;
  const brokerProblem = overview.isWithoutBroker
    ? lostBrokerProblem(details?.lostBroker, context.hasLeader)
    : undefined;
  // Without a broker all members seem unresponsive, so the advice to start them or to recover would be wrong.
  if (brokerProblem?.state === "error")
    return [brokerProblem, ...machineProblems({ ...overview, watchFault: undefined })];
  const quorumBlockedProblem = context.hasLeader ? undefined : blockedQuorumProblem(overview);
  // If no member answers, the gateway knows nothing about their leader.
  const isLeaderless = !context.hasLeader && members.some(({ state }) => state !== undefined);
  const witnessIssue = witnessProblem(members);
  // A witness error can explain why there is no leader, for example if the unreachable half of the voters has
  // claimed the witness. So a witness error is listed before the "no leader" problem.
  const witnessError = witnessIssue?.state === "error" ? witnessIssue : undefined;
  // The members that were restored from another backup point than the rest. They get no warning of their own,
  // because the split-brain problem already has the advice for them.
  const membersRestoredToOtherPoint = members
    .flatMap(({ state }) => state?.machine?.otherCluster?.restorePoints?.slice(1) ?? [])
    .flatMap((side) => side.members);
  return [
    brokerProblem,
    witnessError,
    quorumBlockedProblem ??
      (isLeaderless && !isSplitBrain(otherClusterProblems(members)[0])
        ? noLeaderProblem(members)
        : undefined),
    context.hasLeader ? missingVotersProblem(members) : undefined,
    healing === undefined ? undefined : healingProblem(healing),
    ...alarms.map(({ type, memberId }) => alarmProblem(type, memberId, context)),
    ...members
      .filter(({ isUnstarted }) => !(quorumBlockedProblem && isUnstarted))
      .filter(({ name, state }) => state !== undefined || !membersRestoredToOtherPoint.includes(name))
      .map((member) => memberProblem(member, context, overview.time)),
    // Unresponsive standby sites are reported only if there is a leader. Without a leader, this gateway
    // itself may be partitioned.
    ...(context.hasLeader ? standbySiteProblems(members) : []),
    ...serviceProblems(details?.services ?? [], overview.time),
    context.hasLeader ? singleServiceProblem(overview) : undefined,
    linkProblem(members),
    witnessError ? undefined : witnessIssue,
    ...machineProblems(overview),
    versionProblem(members),
    ...fullQuotaProblems(details?.quotas ?? []),
    ...queueProblems(details?.queues ?? []),
    ...(details?.backups ? backupProblems(details.backups) : []),
  ]
    .filter((problem) => problem !== undefined)
    .sort((a, b) => Number(isSplitBrain(b)) - Number(isSplitBrain(a)) || errorsFirst(a, b));
}

/**
 * Returns whether a problem reports a split brain. A split brain is listed first, because it explains why
 * members are missing, and the usual advice to remove those members would be wrong.
 */
function isSplitBrain(problem: Problem | undefined): boolean {
  return problem?.action?.kind === "keep-side" || problem?.action?.kind === "choose-restore";
}

function errorsFirst(a: Problem, b: Problem): number {
  return Number(b.state === "error") - Number(a.state === "error");
}

/**
 * Derives from an overview the cluster facts that determine which remedies can be advised. A leader that has
 * lost its quorum doesn't count as a leader: it is about to step down, and can't commit anything meanwhile.
 */
export function getRemedyContext({ members }: BasicOverview): RemedyContext {
  const autoHealSettings = members.flatMap(({ state }) => state?.machine?.settings[HEALING_SETTING] ?? []);
  return {
    hasLeader: members.some(({ role }) => role === "leader") && hasMajority(members),
    hasAutoHeal:
      autoHealSettings.length === 0 ? undefined : autoHealSettings.every((setting) => setting === "on"),
    restoredRevision: members.flatMap(({ state }) => state?.machine?.restoredRevision ?? [])[0],
    awaitedMembers: members.find(({ state }) => state?.machine?.awaitedMembers)?.state!.machine!
      .awaitedMembers,
  };
}

/**
 * Returns whether a quorum of the voters responds. A responding voter counts even if it acknowledges no
 * writes, because its responses keep the leader from stepping down.
 */
function hasMajority(members: readonly MemberOverview[]): boolean {
  return (
    assessQuorum(
      members.map(({ id, role, state }) => ({ id, role, state: state && {} })),
      summarizeWitness(members),
    ).margin >= 0
  );
}

/**
 * Returns a problem if the cluster lacks a quorum and one of the missing voters was added but never started.
 */
export function blockedQuorumProblem({ members }: BasicOverview): Problem | undefined {
  return unstartedVoterProblem(
    members
      .filter(isShownAsVoter)
      .map(({ id, isUnstarted = false, state }) => ({ id, isUnstarted, isResponding: state !== undefined })),
  );
}

/**
 * Returns the problems that don't depend on which members are up: space, disks, certificates, watch clients,
 * settings and clocks.
 */
export function machineProblems({ members, details, time, watchFault }: BasicOverview): Problem[] {
  return [
    ...otherClusterProblems(members),
    ...members.flatMap((member) => addressProblem(member, members) ?? []),
    ...members.flatMap(({ name, state }) =>
      (state?.machine?.keptWrites ?? []).map((quarantined) => quarantinedWritesProblem(name, quarantined)),
    ),
    ...(watchFault === undefined ? [] : [watchProblem(watchFault)]),
    ...spaceProblems(members, details?.growingPrefix),
    ...members.flatMap(diskProblems),
    ...members.flatMap(memoryProblems),
    ...(details?.gateways ?? []).flatMap((gateway) =>
      gatewayProblems(gateway, details?.credentials ?? [], time),
    ),
    ...(details?.credentials ?? []).flatMap((credential) => credentialProblem(credential, time) ?? []),
    ...settingProblems(members),
    ...clockProblems(members),
  ];
}

function memberProblem(member: MemberOverview, context: RemedyContext, nowMs: number): Problem | undefined {
  const { name, state } = member;
  if (state === undefined) return unresponsiveMemberProblem(member, context, nowMs);
  // This is only a warning: one faulty member stops no writes by itself. `assessQuorum` judges the quorum.
  if (state.fault !== undefined)
    return { subject: name, state: "warning", text: state.fault, remedy: "See the log of this member." };
  return notAcknowledgingProblem(member) ?? lagProblem(name, state.lagEntries);
}

function otherClusterProblems(members: readonly MemberOverview[]): Problem[] {
  return members
    .filter(({ state }) => state?.machine?.otherCluster !== undefined)
    .map(otherClusterProblem)
    .sort(errorsFirst)
    .slice(0, 1);
}

/**
 * Returns at most one warning about the storage quota, because all members store the same keys. Members that
 * report their machine status are preferred as its source, because that status has the growth forecast. Among
 * those members, the leader is preferred.
 */
function spaceProblems(members: readonly MemberOverview[], growingPrefix: string | undefined): Problem[] {
  const preferenceScore = ({ role, state }: MemberOverview): number =>
    (state?.machine ? 2 : 0) + Number(role === "leader");
  return members
    .toSorted((a, b) => preferenceScore(b) - preferenceScore(a))
    .flatMap(({ state }) => {
      return (state && spaceProblem({ ...state, ...state.machine?.space }, growingPrefix)) ?? [];
    })
    .slice(0, 1);
}

function diskProblems({ name, state }: MemberOverview): Problem[] {
  const { syncMs = 0, disk } = state?.machine ?? {};
  const problems: Problem[] = [];
  if (syncMs > SLOW_FSYNC_MS)
    problems.push({
      subject: name,
      state: "warning",
      text: `its disk is slow: an fsync takes ${numberText(syncMs)} ms`,
      remedy: "Stop other programs that use this disk, or move the member to a faster one.",
    });
  if (
    disk !== undefined &&
    disk.freeBytes < Math.min(FREE_DISK_RATIO_MIN * disk.sizeBytes, SUFFICIENT_FREE_BYTES)
  )
    problems.push({
      subject: name,
      state: "warning",
      text: `its disk is nearly full: ${sizeText(disk.freeBytes)} of ${sizeText(disk.sizeBytes)} are free`,
      remedy: "Make room on this disk. A member stops when its disk is full.",
    });
  return problems;
}

function memoryProblems({ name, state }: MemberOverview): Problem[] {
  const memory = state?.machine?.memory;
  if (memory === undefined) return [];
  const { limitBytes, availableBytes, wasShort: wasNearLimit } = memory;
  const warningList = (text: string, remedy: string): Problem[] => [
    { subject: name, state: "warning", text, remedy },
  ];
  if (availableBytes !== undefined)
    return warningList(
      `it has only ${sizeText(availableBytes)} of memory, so a high load may get it killed`,
      `Give its container or machine at least ${sizeText(limitBytes)}.`,
    );
  if (!wasNearLimit) return [];
  return warningList(
    `it was short of memory in the last minute, and takes ${memoryText(memory)}`,
    "It delays or refuses large requests then. Raise --memory-limit, or the limit of its container.",
  );
}

/** Says how much memory a member takes, and for what. */
export function memoryText({ limitBytes, uses }: MemoryFacts): string {
  const nonZeroUses = Object.entries(uses).filter(([, bytes]) => bytes > 0);
  const totalBytes = nonZeroUses.reduce((sum, [, bytes]) => sum + bytes, 0);
  const usesText = nonZeroUses.map(([use, bytes]) => `${use} ${sizeText(bytes)}`).join(", ");
  return `${sizeText(totalBytes)} of ${sizeText(limitBytes)} (${usesText})`;
}

function gatewayProblems(
  { name, certificates, watchLag }: GatewayFacts,
  credentials: readonly OwnedCredential[],
  nowMs: number,
): Problem[] {
  const problems: Problem[] = [];
  for (const { flag, path, expiresAt } of certificates) {
    // Skips a certificate if the process also logs in to the brokers with it. `credentialProblem` warns about
    // such a certificate instead, at a time that depends on the certificate's lifetime.
    if (credentials.some(({ source, owner }) => source === flag && [name, `gateway ${name}`].includes(owner)))
      continue;
    const secondsUntilExpiry = (expiresAt - nowMs) / 1000;
    if (secondsUntilExpiry >= CERTIFICATE_DAYS_MIN * 86_400) continue;
    problems.push({
      subject: name,
      state: secondsUntilExpiry < 0 ? "error" : "warning",
      text: `the certificate of ${flag} ${secondsUntilExpiry < 0 ? "has expired" : `expires in ${durationText(secondsUntilExpiry)}`}`,
      remedy: `Renew ${path}: from ${formatUtcMinute(expiresAt)} on, new TLS connections that use it fail. Replaced files are read without a restart.`,
    });
  }
  if (watchLag > WATCH_LAG_REVISIONS_MAX)
    problems.push({
      subject: name,
      state: "warning",
      text: `a watch client is ${numberText(watchLag)} revisions behind`,
      remedy: "Look for a client that hangs or reads slowly. A compaction may cancel its watches.",
    });
  return problems;
}

function settingProblems(members: readonly MemberOverview[]): Problem[] {
  const machineStatuses = members.flatMap(({ name, state }) =>
    state?.machine ? [{ name, ...state.machine }] : [],
  );
  return Object.keys(machineStatuses[0]?.settings ?? {})
    .filter((setting) => new Set(machineStatuses.flatMap(({ settings }) => settings[setting] ?? [])).size > 1)
    .map((setting) => ({
      subject: "settings",
      state: "warning",
      text: `the ${setting} differs: ${machineStatuses.map(({ name, settings }) => `${name} has ${settings[setting]}`).join(", ")}`,
      remedy: "Give all members the same value, or the cluster behaves differently under each leader.",
    }));
}

function clockProblems(members: readonly MemberOverview[]): Problem[] {
  const clockReadings = members
    .flatMap(({ name, state }) =>
      state?.machine?.time === undefined ? [] : { name, time: state.machine.time },
    )
    .sort((a, b) => a.time - b.time);
  const earliestReading = clockReadings[0];
  const latestReading = clockReadings.at(-1);
  if (
    earliestReading === undefined ||
    latestReading === undefined ||
    latestReading.time - earliestReading.time <= CLOCK_SKEW_MS_MAX
  )
    return [];
  return [
    {
      subject: "clocks",
      state: "warning",
      text: `the clock of ${earliestReading.name} is ${durationText((latestReading.time - earliestReading.time) / 1000)} behind that of ${latestReading.name}`,
      remedy:
        "Synchronise them with a time server (NTP). JSON Web Tokens, certificates and the times in logs depend on them.",
    },
  ];
}
