import { hexId, maxOf } from "@quorate/base";
import type { Alarm, Member, MemberStatus } from "@quorate/client";
import {
  backupLagText,
  backupProblems,
  FAULT_TOLERANCE_SUBJECT,
  assessFaultTolerance,
  isUp,
  memoryText,
  findProblems,
  assessQuorum,
  singleServiceProblem,
  groupBySite,
  siteText,
  sizeText,
  type BackupFacts,
  type BasicOverview,
  type MemberOverview,
  type Overview,
  shownRole,
  summarizeWitness,
  witnessText,
  expiryText,
  formatUtcMinute,
} from "@quorate/inspection";
import { ok, warning, type Advice, type Finding } from "@quorate/options";
import { hasVote, isMajority, roleOfLearnerFlag } from "@quorate/quorum";
import { gatewayChoiceFindings } from "./gateway-choice";

/** A member, with the status that it returned at its client address. */
export interface ExaminedMember {
  readonly member: Member;
  readonly status: MemberStatus | undefined;
  /** Why the status request failed, if it did. */
  readonly failure: string | undefined;
  /** The member's entry in the cluster overview. etcd has no overview. */
  readonly overviewEntry?: MemberOverview | undefined;
}

/** Everything that `quorate doctor` has collected about a cluster. */
export interface DiagnosisInput {
  /** The cluster overview. `undefined` for etcd, which has none. */
  readonly overview: Overview | undefined;
  readonly members: readonly ExaminedMember[];
  /**
   * The active alarms. This field is filled only if the cluster has no overview, because an overview includes
   * the alarms.
   */
  readonly alarms: readonly Alarm[];
  /** The backup agent's status, or the reason why no agent responds. `undefined` if no agent was queried. */
  readonly backups: BackupFacts | { readonly failure: string } | undefined;
  /**
   * True if the cluster is the datastore of Kubernetes. Such a cluster is usually backed up by snapshots,
   * without a backup agent.
   */
  readonly servesKubernetes?: boolean;
  /** Hints about the numbers of members and brokers. */
  readonly topologyAdvice: readonly Advice[];
  /** Findings of other checks. */
  readonly otherFindings: readonly Finding[];
}

const SORT_RANK_BY_STATE: Readonly<Record<Finding["state"], number>> = { error: 0, warning: 1, ok: 2 };

/**
 * Returns the findings about a cluster that has a leader, the most severe first. Most problems come from
 * `findProblems`, which the web UI also uses. This file adds the "ok" findings, and the problems that only
 * `quorate doctor` can detect.
 */
export function diagnose(clusterFacts: DiagnosisInput): Finding[] {
  const overview = clusterFacts.overview ?? overviewFromStatuses(clusterFacts);
  const { members } = overview;
  // Without an overview, a member that this command can't query may still be running. So such a member is
  // left out of the search for problems.
  const membersWithKnownState = members.filter(
    ({ state, isUnstarted }) => state !== undefined || isUnstarted,
  );
  const witness = summarizeWitness(members);
  const sites = groupBySite(members);
  const standbySiteNames = sites.filter(({ standby }) => standby).map(({ name }) => name);
  const findings = [
    majorityFinding(overview, clusterFacts),
    ...(clusterFacts.overview
      ? [...faultToleranceFindings(clusterFacts.overview), ...gatewayChoiceFindings(clusterFacts.overview)]
      : []),
    ...(clusterFacts.overview
      ? findProblems(overview)
      : findProblems(
          { ...overview, members: membersWithKnownState },
          { hasLeader: true, hasAutoHeal: undefined },
        )),
    ...clusterFacts.members.flatMap(clientAddressFindings),
    // Sites are always reported as "ok": if the topology can't survive the loss of a site, that is the
    // operator's choice.
    ...sites.map((site) => ok(`site ${site.name}`, siteText(site))),
    ...(witness ? [ok("witness", `${witness.address}: ${witnessText(witness, members)}`)] : []),
    ...members.flatMap((member) => healthyFindings(member, standbySiteNames)),
    ...serviceFindings(overview),
    ...backupFindings(clusterFacts),
    ...clusterFacts.topologyAdvice.map((advice) => warning("members", advice)),
    ...clusterFacts.otherFindings,
  ];
  const subjectsWithProblems = new Set(
    findings.filter(({ state }) => state !== "ok").map(({ subject }) => subject),
  );
  return findings
    .filter(({ state, subject }) => state !== "ok" || !subjectsWithProblems.has(subject))
    .sort((a, b) => SORT_RANK_BY_STATE[a.state] - SORT_RANK_BY_STATE[b.state]);
}

/** Builds an overview from the members' statuses, for a cluster that provides none. */
function overviewFromStatuses({ members, alarms }: DiagnosisInput): BasicOverview {
  const highestRaftIndex = maxOf(members.map(({ status }) => status?.raftIndex ?? 0));
  return {
    time: Date.now(),
    alarms: alarms.map(({ type, memberId }) => ({ type, memberId: hexId(memberId) })),
    members: members.map(({ member: { id, name, clientUrls, peerUrls, isLearner }, status }) => ({
      id: hexId(id),
      name: name || `member ${hexId(id)}`,
      clientUrls,
      peerUrls,
      ...(name === "" && { isUnstarted: true }),
      role: shownRole(roleOfLearnerFlag(isLearner), status?.leaderId === id),
      state: status && {
        usedBytes: 0,
        quotaBytes: 0,
        clusterVersion: 0,
        ...status,
        version: status.build ?? status.version,
        lagEntries: highestRaftIndex - status.appliedIndex,
        fault: status.leaderId === 0n ? "it sees no leader" : undefined,
      },
    })),
  };
}

function majorityFinding(overview: BasicOverview, clusterFacts: DiagnosisInput): Finding {
  const {
    voters: voterCount,
    up: upVoterCount,
    margin: tolerableVoterLosses,
    state,
  } = assessQuorum(overview.members);
  const examinedVoters = clusterFacts.members.filter(({ member }) =>
    hasVote({ role: roleOfLearnerFlag(member.isLearner) }),
  );
  const unqueryableCount = examinedVoters.filter(cannotBeQueried).length;
  if (clusterFacts.overview === undefined && unqueryableCount > 0)
    return ok(
      "majority",
      `there is a leader; ${unqueryableCount} of ${voterCount} voters have no client address to ask`,
    );
  const respondingCount = examinedVoters.filter(
    ({ status, overviewEntry }) => (status ?? overviewEntry?.state) !== undefined,
  ).length;
  const voterCountText = `${upVoterCount} of ${voterCount} voters ${upVoterCount === respondingCount ? "answer" : "can vote"}`;
  // The cluster has a leader, so a majority of the voters must be running. This command just can't reach
  // them, which is only a warning.
  if (clusterFacts.overview === undefined && tolerableVoterLosses < 0)
    return warning("majority", {
      text: `only ${voterCountText} at their client addresses`,
      remedy: "Check that this machine reaches these addresses, and give --cacert for members with TLS.",
    });
  if (tolerableVoterLosses < 0 && isMajority(upVoterCount, voterCount)) {
    const text = `${voterCountText}, but no majority of them can reach each other`;
    return { subject: "majority", state, text, remedy: "Repair the network between them." };
  }
  const text =
    tolerableVoterLosses < 0
      ? `only ${voterCountText}, so writes wait`
      : `${voterCountText}, and the cluster survives the loss of ${tolerableVoterLosses === 0 ? "no" : tolerableVoterLosses} more ${tolerableVoterLosses === 1 ? "voter" : "voters"}`;
  const remedyForTwoVoters = summarizeWitness(overview.members)
    ? "First follow the advice for the witness."
    : "Add a third voter.";
  const remedyIfAllAreUp = voterCount > 2 ? "Repair the network between the voters." : remedyForTwoVoters;
  const remedy =
    upVoterCount === voterCount ? remedyIfAllAreUp : "First follow the advice for the other voters.";
  return { subject: "majority", state, text, ...(state !== "ok" && { remedy }) };
}

/**
 * Returns a finding about the fault tolerance of the whole cluster. Returns nothing if the cluster can't
 * tolerate any failure, because `majorityFinding` or `findProblems` already reports that.
 */
function faultToleranceFindings(overview: Overview): Finding[] {
  if (assessQuorum(overview.members).margin <= 0 || singleServiceProblem(overview)) return [];
  const { text } = assessFaultTolerance(overview);
  // This finding is "ok" even if a voter is down, because `majorityFinding` warns about that.
  return [ok(FAULT_TOLERANCE_SUBJECT, text)];
}

/**
 * Returns true if the member has started, but this command can't learn its state. That is so if the member
 * has no gateway of its own to query, and no cluster overview lists it.
 */
function cannotBeQueried({ member, status, failure, overviewEntry }: ExaminedMember): boolean {
  const hasGateway = member.clientUrls.length > 0 && (status ?? failure) !== undefined;
  return member.name !== "" && !hasGateway && overviewEntry === undefined;
}

/** Returns the findings that only a request to the member's client address can reveal. */
function clientAddressFindings(examinedMember: ExaminedMember): Finding[] {
  const { member, status, failure, overviewEntry } = examinedMember;
  const { name } = member;
  if (cannotBeQueried(examinedMember)) return [ok(name, "it has no client address to ask")];
  // `findProblems` already reports a member that is out of service.
  if (overviewEntry ? !isUp(overviewEntry) : name === "" || status?.leaderId === 0n) return [];
  if (failure === undefined)
    return (status?.errors ?? []).map((text) =>
      warning(name, { text, remedy: "See the log of this member." }),
    );
  const tlsRemedy = "If clients need TLS, give --endpoints with --cacert, --cert and --key.";
  const advice = overviewEntry
    ? {
        text: `it runs, but can't be asked at its client address: ${failure}`,
        remedy:
          overviewEntry.peerUrls.length === 0
            ? `Check that a gateway runs at this address. ${tlsRemedy}`
            : tlsRemedy,
      }
    : {
        text: `it can't be asked from here: ${failure}`,
        remedy: `Check on its machine whether it runs. ${tlsRemedy}`,
      };
  return [warning(name, advice)];
}

/**
 * Returns the "ok" findings of a member. `diagnose` drops an "ok" finding if there is a problem with the same
 * subject.
 */
function healthyFindings(
  { name, role, isSpare, isStandby, site = "", state }: MemberOverview,
  standbySiteNames: readonly string[],
): Finding[] {
  if (state === undefined) return [];
  const spareText = standbySiteNames.includes(site)
    ? "spare that replaces no voter until its site votes"
    : "spare";
  const roleText = {
    leader: "leads",
    follower: "follows",
    learner: `follows as a ${isSpare ? spareText : isStandby ? "standby" : "learner"}`,
  }[role];
  const memory = state.machine?.memory;
  return [
    ok(
      name,
      `${roleText}, at revision ${state.revision}, with ${sizeText(state.usedBytes)} of data, in version ${state.version}`,
    ),
    ...(memory ? [ok("memory", `${name} takes ${memoryText(memory)}`)] : []),
  ];
}

/**
 * Returns two kinds of "ok" findings. The first kind lists the running instances of each service that runs as
 * a separate process. The second kind lists the credentials that don't need renewal yet.
 */
function serviceFindings({ details, time }: BasicOverview): Finding[] {
  const { services = [], credentials = [] } = details ?? {};
  const separateServiceKinds = new Set(
    services.filter(({ isSeparate }) => isSeparate).map(({ kind }) => kind),
  );
  const runningInstances = services.filter(
    ({ kind, silentSince }) => separateServiceKinds.has(kind) && silentSince === undefined,
  );
  return [
    ...[...Map.groupBy(runningInstances, ({ kind }) => kind)].map(([kind, instances]) =>
      ok(`${kind}s`, `running: ${instances.map(({ name }) => name).join(", ")}`),
    ),
    ...credentials
      .filter(({ renewBy }) => time < renewBy)
      .map((credential) =>
        ok(
          "credentials",
          `${credential.owner}: ${expiryText(credential, time)}, on ${formatUtcMinute(credential.expiresAt)}`,
        ),
      ),
  ];
}

function backupFindings({
  overview,
  backups,
  servesKubernetes: isKubernetesStore,
}: DiagnosisInput): Finding[] {
  if (backups === undefined) return [];
  if ("failure" in backups && isKubernetesStore === true)
    return [
      ok(
        "backups",
        "not checked: no agent answers, and snapshots of `etcdctl snapshot save` can't be seen from here",
      ),
    ];
  if ("failure" in backups)
    return [
      warning("backups", {
        text: backups.failure,
        remedy: "Without backups, a mistake or the loss of all disks can't be undone.",
      }),
    ];
  const problems = backupProblems(backups);
  // If the overview includes the backup status, `findProblems` has already reported these problems.
  if (problems.length > 0) return overview?.details?.backups ? [] : problems;
  const texts = [`the last one has revision ${backups.last?.revision}`, backupLagText(backups) ?? []].flat();
  return [ok("backups", texts.join(", and "))];
}
