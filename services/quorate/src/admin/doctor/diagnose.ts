import { hexId, maxOf } from "@quorate/base";
import type { Alarm, Member, MemberStatus } from "@quorate/client";
import {
  backupLagText,
  backupProblems,
  FAULT_TOLERANCE,
  faultToleranceOf,
  isUp,
  memoryText,
  problemsOf,
  reserveOf,
  singleServiceProblem,
  sitesOf,
  siteText,
  sizeText,
  type BackupFacts,
  type BasicOverview,
  type MemberOverview,
  type Overview,
  shownRole,
  witnessOf,
  witnessText,
  expiryText,
  minuteText,
} from "@quorate/inspection";
import type { Advice } from "@quorate/service";
import { ok, warning, type Finding } from "@quorate/member";
import { hasVote, isMajority, roleOfLearnerFlag } from "@quorate/quorum";
import { gatewayChoiceFindings } from "./gateway-choice";

/** A member, and what it has answered at its client address. */
export interface ExaminedMember {
  readonly member: Member;
  readonly status: MemberStatus | undefined;
  /** Why there is no response. */
  readonly silence: string | undefined;
  /** The member in the cluster's own overview. etcd has none. */
  readonly seen?: MemberOverview | undefined;
}

export interface ClusterFacts {
  /** etcd has no overview. */
  readonly overview: Overview | undefined;
  readonly members: readonly ExaminedMember[];
  /** Only read without an overview. */
  readonly alarms: readonly Alarm[];
  /** `silence` says why no agent answers. `undefined`: no agent was asked. */
  readonly backups: BackupFacts | { readonly silence: string } | undefined;
  /** The store of a Kubernetes is usually backed up by snapshots, without an agent. */
  readonly isOfKubernetes?: boolean;
  /** Hints about the numbers of members and brokers. */
  readonly shape: readonly Advice[];
  /** Findings of other checks. */
  readonly others: readonly Finding[];
}

const SEVERITY: Readonly<Record<Finding["state"], number>> = { error: 0, warning: 1, ok: 2 };

/**
 * Returns the findings about a cluster that has a leader, the worst first. `problemsOf` judges the cluster, as it does for the page. This
 * file adds only what is well, and what doctor alone has found out.
 */
export function diagnose(facts: ClusterFacts): Finding[] {
  const overview = facts.overview ?? overviewFromStatuses(facts);
  const { members } = overview;
  // Without an overview, a member that doctor can't ask may well be running.
  const judged = members.filter(({ state, isUnstarted }) => state !== undefined || isUnstarted);
  const witness = witnessOf(members);
  const sites = sitesOf(members);
  const standbySites = sites.filter(({ standby }) => standby).map(({ name }) => name);
  const findings = [
    majorityFinding(overview, facts),
    ...(facts.overview
      ? [...faultToleranceFindings(facts.overview), ...gatewayChoiceFindings(facts.overview)]
      : []),
    ...(facts.overview
      ? problemsOf(overview)
      : problemsOf({ ...overview, members: judged }, { hasLeader: true, heals: undefined })),
    ...facts.members.flatMap(clientAddressFindings),
    // A topology that can't lose a site is the operator's choice, so it is no warning.
    ...sites.map((site) => ok(`site ${site.name}`, siteText(site))),
    ...(witness ? [ok("witness", `${witness.address}: ${witnessText(witness, members)}`)] : []),
    ...members.flatMap((member) => wellFindings(member, standbySites)),
    ...serviceFindings(overview),
    ...backupFindings(facts),
    ...facts.shape.map((advice) => warning("members", advice)),
    ...facts.others,
  ];
  const troubled = new Set(findings.filter(({ state }) => state !== "ok").map(({ subject }) => subject));
  return findings
    .filter(({ state, subject }) => state !== "ok" || !troubled.has(subject))
    .sort((a, b) => SEVERITY[a.state] - SEVERITY[b.state]);
}

/** Makes an overview for a cluster that gives none, from the responses at the client addresses. */
function overviewFromStatuses({ members, alarms }: ClusterFacts): BasicOverview {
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

function majorityFinding(overview: BasicOverview, facts: ClusterFacts): Finding {
  const { voters, up, spare, state } = reserveOf(overview.members);
  const examined = facts.members.filter(({ member }) =>
    hasVote({ role: roleOfLearnerFlag(member.isLearner) }),
  );
  const unasked = examined.filter(isUnasked).length;
  if (facts.overview === undefined && unasked > 0)
    return ok("majority", `there is a leader; ${unasked} of ${voters} voters have no client address to ask`);
  const answering = examined.filter(({ status, seen }) => (status ?? seen?.state) !== undefined).length;
  const count = `${up} of ${voters} voters ${up === answering ? "answer" : "can vote"}`;
  // The cluster has a leader, so a majority runs, although doctor can't reach it.
  if (facts.overview === undefined && spare < 0)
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
  const forTwo = witnessOf(overview.members)
    ? "First follow the advice for the witness."
    : "Add a third voter.";
  const whileAllAreUp = voters > 2 ? "Repair the network between the voters." : forTwo;
  const remedy = up === voters ? whileAllAreUp : "First follow the advice for the other voters.";
  return { subject: "majority", state, text, ...(state !== "ok" && { remedy }) };
}

/** Returns the fault tolerance of the whole cluster, unless the finding about the majority or `problemsOf` has the response. */
function faultToleranceFindings(overview: Overview): Finding[] {
  if (reserveOf(overview.members).spare <= 0 || singleServiceProblem(overview)) return [];
  const { text } = faultToleranceOf(overview);
  // If a voter is down, the finding about the majority warns of it.
  return [ok(FAULT_TOLERANCE, text)];
}

/** True if the member runs without a gateway of its own, and no overview tells about the member. */
function isUnasked({ member, status, silence, seen }: ExaminedMember): boolean {
  const hasGateway = member.clientUrls.length > 0 && (status ?? silence) !== undefined;
  return member.name !== "" && !hasGateway && seen === undefined;
}

/** Returns what only a call at the member's client address shows. */
function clientAddressFindings(examined: ExaminedMember): Finding[] {
  const { member, status, silence, seen } = examined;
  const { name } = member;
  if (isUnasked(examined)) return [ok(name, "it has no client address to ask")];
  // `problemsOf` already tells of a member that is out of service.
  if (seen ? !isUp(seen) : name === "" || status?.leaderId === 0n) return [];
  if (silence === undefined)
    return (status?.errors ?? []).map((text) =>
      warning(name, { text, remedy: "See the log of this member." }),
    );
  const remedy = "If clients need TLS, give --endpoints with --cacert, --cert and --key.";
  const advice = seen
    ? {
        text: `it runs, but can't be asked at its client address: ${silence}`,
        remedy: seen.peerUrls.length === 0 ? `Check that a gateway runs at this address. ${remedy}` : remedy,
      }
    : {
        text: `it can't be asked from here: ${silence}`,
        remedy: `Check on its machine whether it runs. ${remedy}`,
      };
  return [warning(name, advice)];
}

/** `diagnose` drops these findings for a subject that has a problem. */
function wellFindings(
  { name, role, isSpare, isStandby, site = "", state }: MemberOverview,
  standbySites: readonly string[],
): Finding[] {
  if (state === undefined) return [];
  const spare = standbySites.includes(site) ? "spare that replaces no voter until its site votes" : "spare";
  const work = {
    leader: "leads",
    follower: "follows",
    learner: `follows as a ${isSpare ? spare : isStandby ? "standby" : "learner"}`,
  }[role];
  const memory = state.machine?.memory;
  return [
    ok(
      name,
      `${work}, at revision ${state.revision}, with ${sizeText(state.usedBytes)} of data, in version ${state.version}`,
    ),
    ...(memory ? [ok("memory", `${name} takes ${memoryText(memory)}`)] : []),
  ];
}

/** Returns what runs of each kind that has separate services, and the expiries that are no problem yet. */
function serviceFindings({ details, time }: BasicOverview): Finding[] {
  const { services = [], credentials = [] } = details ?? {};
  const kinds = new Set(services.filter(({ isSeparate }) => isSeparate).map(({ kind }) => kind));
  const running = services.filter(({ kind, silentSince }) => kinds.has(kind) && silentSince === undefined);
  return [
    ...[...Map.groupBy(running, ({ kind }) => kind)].map(([kind, same]) =>
      ok(`${kind}s`, `running: ${same.map(({ name }) => name).join(", ")}`),
    ),
    ...credentials
      .filter(({ renewBy }) => time < renewBy)
      .map((each) =>
        ok("credentials", `${each.owner}: ${expiryText(each, time)}, on ${minuteText(each.expiresAt)}`),
      ),
  ];
}

function backupFindings({ overview, backups, isOfKubernetes }: ClusterFacts): Finding[] {
  if (backups === undefined) return [];
  if ("silence" in backups && isOfKubernetes === true)
    return [
      ok(
        "backups",
        "not checked: no agent answers, and snapshots of `etcdctl snapshot save` can't be seen from here",
      ),
    ];
  if ("silence" in backups)
    return [
      warning("backups", {
        text: backups.silence,
        remedy: "Without backups, a mistake or the loss of all disks can't be undone.",
      }),
    ];
  const problems = backupProblems(backups);
  // `problemsOf` has listed the problems of an overview.
  if (problems.length > 0) return overview?.details?.backups ? [] : problems;
  const texts = [`the last one has revision ${backups.last?.revision}`, backupLagText(backups) ?? []].flat();
  return [ok("backups", texts.join(", and "))];
}
