import { hexId, maxOf } from "@quorate/base";
import type { Alarm, Member, MemberStatus } from "@quorate/client";
import {
  backupLagText,
  backupProblems,
  FAULT_TOLERANCE,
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
  /** Why there is no response. */
  readonly failure: string | undefined;
  /** The member's entry in the cluster overview. etcd has no overview. */
  readonly overviewEntry?: MemberOverview | undefined;
}

/** Everything that `quorate doctor` has collected about a cluster. */
export interface DiagnosisInput {
  /** The cluster overview. `undefined` for etcd, which has none. */
  readonly overview: Overview | undefined;
  readonly members: readonly ExaminedMember[];
  /** The active alarms. They are only read if there is no overview. */
  readonly alarms: readonly Alarm[];
  /** The backup agent's status, or the reason why no agent responds. `undefined` if no agent was queried. */
  readonly backups: BackupFacts | { readonly failure: string } | undefined;
  /**
   * True if the cluster stores the data of a Kubernetes. Such a store is usually backed up by snapshots,
   * without an agent.
   */
  readonly servesKubernetes?: boolean;
  /** Hints about the numbers of members and brokers. */
  readonly topologyAdvice: readonly Advice[];
  /** Findings of other checks. */
  readonly otherFindings: readonly Finding[];
}

const SEVERITY: Readonly<Record<Finding["state"], number>> = { error: 0, warning: 1, ok: 2 };

/**
 * Returns the findings about a cluster that has a leader, the worst first. `findProblems` finds the problems,
 * as it does for the web UI. This file adds only the "ok" findings, and what only `quorate doctor` can
 * detect.
 */
export function diagnose(input: DiagnosisInput): Finding[] {
  const overview = input.overview ?? overviewFromStatuses(input);
  const { members } = overview;
  // Without an overview, a member that can't be queried from here may still be running, so it isn't judged.
  const membersWithKnownState = members.filter(
    ({ state, isUnstarted }) => state !== undefined || isUnstarted,
  );
  const witness = summarizeWitness(members);
  const sites = groupBySite(members);
  const standbySites = sites.filter(({ standby }) => standby).map(({ name }) => name);
  const findings = [
    majorityFinding(overview, input),
    ...(input.overview
      ? [...faultToleranceFindings(input.overview), ...gatewayChoiceFindings(input.overview)]
      : []),
    ...(input.overview
      ? findProblems(overview)
      : findProblems(
          { ...overview, members: membersWithKnownState },
          { hasLeader: true, hasAutoHeal: undefined },
        )),
    ...input.members.flatMap(clientAddressFindings),
    // A topology that can't lose a site is the operator's choice, so it is no warning.
    ...sites.map((site) => ok(`site ${site.name}`, siteText(site))),
    ...(witness ? [ok("witness", `${witness.address}: ${witnessText(witness, members)}`)] : []),
    ...members.flatMap((member) => healthyFindings(member, standbySites)),
    ...serviceFindings(overview),
    ...backupFindings(input),
    ...input.topologyAdvice.map((advice) => warning("members", advice)),
    ...input.otherFindings,
  ];
  const subjectsWithProblems = new Set(
    findings.filter(({ state }) => state !== "ok").map(({ subject }) => subject),
  );
  return findings
    .filter(({ state, subject }) => state !== "ok" || !subjectsWithProblems.has(subject))
    .sort((a, b) => SEVERITY[a.state] - SEVERITY[b.state]);
}

/** Builds an overview from the members' statuses, for a cluster that provides none. */
function overviewFromStatuses({ members, alarms }: DiagnosisInput): BasicOverview {
  const committed = maxOf(members.map(({ status }) => status?.raftIndex ?? 0));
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
        lagEntries: committed - status.appliedIndex,
        fault: status.leaderId === 0n ? "it sees no leader" : undefined,
      },
    })),
  };
}

function majorityFinding(overview: BasicOverview, input: DiagnosisInput): Finding {
  const { voters, up, margin: spare, state } = assessQuorum(overview.members);
  const examined = input.members.filter(({ member }) =>
    hasVote({ role: roleOfLearnerFlag(member.isLearner) }),
  );
  const withoutAddress = examined.filter(cannotBeQueried).length;
  if (input.overview === undefined && withoutAddress > 0)
    return ok(
      "majority",
      `there is a leader; ${withoutAddress} of ${voters} voters have no client address to ask`,
    );
  const respondingCount = examined.filter(
    ({ status, overviewEntry }) => (status ?? overviewEntry?.state) !== undefined,
  ).length;
  const count = `${up} of ${voters} voters ${up === respondingCount ? "answer" : "can vote"}`;
  // The cluster has a leader, so a majority runs, although doctor can't reach it.
  if (input.overview === undefined && spare < 0)
    return warning("majority", {
      text: `only ${count} at their client addresses`,
      remedy: "Check that this machine reaches these addresses, and give --cacert for members with TLS.",
    });
  if (spare < 0 && isMajority(up, voters)) {
    const text = `${count}, but no majority of them can reach each other`;
    return { subject: "majority", state, text, remedy: "Repair the network between them." };
  }
  const text =
    spare < 0
      ? `only ${count}, so writes wait`
      : `${count}, and the cluster survives the loss of ${spare === 0 ? "no" : spare} more ${spare === 1 ? "voter" : "voters"}`;
  const remedyForTwoVoters = summarizeWitness(overview.members)
    ? "First follow the advice for the witness."
    : "Add a third voter.";
  const remedyIfAllAreUp = voters > 2 ? "Repair the network between the voters." : remedyForTwoVoters;
  const remedy = up === voters ? remedyIfAllAreUp : "First follow the advice for the other voters.";
  return { subject: "majority", state, text, ...(state !== "ok" && { remedy }) };
}

/**
 * Returns a finding about the fault tolerance of the whole cluster, unless the finding about the majority or
 * `findProblems` already covers it.
 */
function faultToleranceFindings(overview: Overview): Finding[] {
  if (assessQuorum(overview.members).margin <= 0 || singleServiceProblem(overview)) return [];
  const { text } = assessFaultTolerance(overview);
  // If a voter is down, the finding about the majority warns of it.
  return [ok(FAULT_TOLERANCE, text)];
}

/**
 * Returns true if nothing could be learned about a member: it runs without a gateway of its own, and isn't in
 * an overview.
 */
function cannotBeQueried({ member, status, failure, overviewEntry }: ExaminedMember): boolean {
  const hasGateway = member.clientUrls.length > 0 && (status ?? failure) !== undefined;
  return member.name !== "" && !hasGateway && overviewEntry === undefined;
}

/** Returns the findings that only a request to the member's client address can reveal. */
function clientAddressFindings(examined: ExaminedMember): Finding[] {
  const { member, status, failure, overviewEntry } = examined;
  const { name } = member;
  if (cannotBeQueried(examined)) return [ok(name, "it has no client address to ask")];
  // `findProblems` already reports a member that is out of service.
  if (overviewEntry ? !isUp(overviewEntry) : name === "" || status?.leaderId === 0n) return [];
  if (failure === undefined)
    return (status?.errors ?? []).map((text) =>
      warning(name, { text, remedy: "See the log of this member." }),
    );
  const remedy = "If clients need TLS, give --endpoints with --cacert, --cert and --key.";
  const advice = overviewEntry
    ? {
        text: `it runs, but can't be asked at its client address: ${failure}`,
        remedy:
          overviewEntry.peerUrls.length === 0
            ? `Check that a gateway runs at this address. ${remedy}`
            : remedy,
      }
    : {
        text: `it can't be asked from here: ${failure}`,
        remedy: `Check on its machine whether it runs. ${remedy}`,
      };
  return [warning(name, advice)];
}

/** Returns the "ok" findings of a member. `diagnose` drops them if their subject also has a problem. */
function healthyFindings(
  { name, role, isSpare, isStandby, site = "", state }: MemberOverview,
  standbySites: readonly string[],
): Finding[] {
  if (state === undefined) return [];
  const spare = standbySites.includes(site) ? "spare that replaces no voter until its site votes" : "spare";
  const roleText = {
    leader: "leads",
    follower: "follows",
    learner: `follows as a ${isSpare ? spare : isStandby ? "standby" : "learner"}`,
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
 * Returns "ok" findings that list the running instances of each separate service, and the credentials that
 * don't need renewal yet.
 */
function serviceFindings({ details, time }: BasicOverview): Finding[] {
  const { services = [], credentials = [] } = details ?? {};
  const kinds = new Set(services.filter(({ isSeparate }) => isSeparate).map(({ kind }) => kind));
  const running = services.filter(({ kind, silentSince }) => kinds.has(kind) && silentSince === undefined);
  return [
    ...[...Map.groupBy(running, ({ kind }) => kind)].map(([kind, instances]) =>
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

function backupFindings({ overview, backups, servesKubernetes: isOfKubernetes }: DiagnosisInput): Finding[] {
  if (backups === undefined) return [];
  if ("failure" in backups && isOfKubernetes === true)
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
  // `findProblems` has listed the problems of an overview.
  if (problems.length > 0) return overview?.details?.backups ? [] : problems;
  const texts = [`the last one has revision ${backups.last?.revision}`, backupLagText(backups) ?? []].flat();
  return [ok("backups", texts.join(", and "))];
}
