import { hexId, maxOf } from "@quorate/base";
import type { Alarm, Member, MemberStatus } from "@quorate/client";
import {
  alarmProblem,
  backupProblem,
  healingProblem,
  lagProblem,
  memberProblems,
  quotaProblem,
  reserveOf,
  silenceProblem,
  sizeText,
  versionProblem,
  type BackupFacts,
  type MemberOverview,
  type Situation,
  memoryText,
} from "@quorate/inspection";
import type { Advice } from "@quorate/service";
import { failure, ok, warning, type Finding } from "@quorate/member";

/** A member, and what it has answered at its client address. */
export interface ExaminedMember {
  readonly member: Member;
  readonly status: MemberStatus | undefined;
  /** Why there is no answer. */
  readonly silence: string | undefined;
  /** The member in the cluster's own overview. etcd and earlier builds have none. */
  readonly seen?: MemberOverview | undefined;
}

export interface ClusterFacts {
  /** What the leader's healing does or waits for. */
  readonly healing?: string | undefined;
  /** See `Situation`. */
  readonly heals?: boolean | undefined;
  readonly members: readonly ExaminedMember[];
  readonly alarms: readonly Alarm[];
  /** `silence`: why no agent tells. `undefined`: nobody was asked. */
  readonly backups: BackupFacts | { readonly silence: string } | undefined;
  /** The store of a Kubernetes is usually backed up by snapshots, without an agent. */
  readonly isOfKubernetes?: boolean;
  /** Hints about the numbers of members and brokers. */
  readonly shape: readonly Advice[];
  /** Findings of other checks. */
  readonly others: readonly Finding[];
}

const SEVERITY: Readonly<Record<Finding["state"], number>> = { error: 0, warning: 1, ok: 2 };

/** Returns what is wrong with a cluster that has a leader, the worst first. */
export function diagnose(facts: ClusterFacts): Finding[] {
  const situation = { hasLeader: true, heals: facts.heals };
  const findings = [
    majorityFinding(facts.members),
    facts.healing === undefined ? undefined : healingProblem(facts.healing),
    ...facts.alarms.map(({ type, memberId }) => alarmProblem(type, hexId(memberId), situation)),
    ...facts.members.flatMap((one) => memberFindings(one, facts.members, situation)),
    ...facts.members.flatMap(memoryFindings),
    versionProblem(facts.members.flatMap(({ status }) => status?.version ?? [])),
    ...backupFindings(facts),
    ...facts.shape.map((advice) => warning("members", advice)),
    ...facts.others,
  ];
  const troubled = new Set(facts.others.filter(({ state }) => state !== "ok").map(({ subject }) => subject));
  return findings
    .filter((finding) => finding !== undefined)
    .filter(({ state, subject }) => state !== "ok" || !troubled.has(subject))
    .sort((a, b) => SEVERITY[a.state] - SEVERITY[b.state]);
}

function majorityFinding(members: readonly ExaminedMember[]): Finding {
  const voters = members.filter(({ member }) => !member.isLearner);
  // Without an overview, a member's word that it has a leader must do.
  const { up, spare } = reserveOf(
    voters.map(({ status, seen }) => seen ?? { role: "follower", state: status?.leaderId ? {} : undefined }),
  );
  const answering = voters.filter(({ status, seen }) => (status ?? seen?.state) !== undefined).length;
  const count = `${up} of ${voters.length} voters ${up === answering ? "answer" : "can vote"}`;
  const unasked = voters.filter(isUnasked).length;
  if (unasked > 0)
    return ok(
      "majority",
      `there is a leader; ${unasked} of ${voters.length} voters have no client address to ask`,
    );
  const remedy = "First see to the other voters.";
  if (spare < 0 && voters.every(({ seen }) => seen !== undefined))
    return failure("majority", { text: `only ${count}, so writes wait`, remedy });
  // There is a leader, so the others run, too.
  if (spare < 0)
    return warning("majority", {
      text: `only ${count} at their client addresses`,
      remedy: "Check that this machine reaches these addresses, and give --cacert for members with TLS.",
    });
  const survives = `${count}, and the cluster survives the loss of ${spare === 0 ? "no" : spare} more`;
  if (spare > 0 || voters.length === 1) return ok("majority", survives);
  return warning("majority", {
    text: survives,
    remedy: up === voters.length ? "Add a third voter." : remedy,
  });
}

/** True if the member runs without a gateway of its own, and nothing else tells about it. */
function isUnasked({ member, status, silence, seen }: ExaminedMember): boolean {
  const hasGateway = member.clientUrls.length > 0 && (status ?? silence) !== undefined;
  return member.name !== "" && !hasGateway && seen === undefined;
}

function memberFindings(
  one: ExaminedMember,
  all: readonly ExaminedMember[],
  situation: Situation,
): Finding[] {
  const { member, status, silence, seen } = one;
  const name = nameOf(member);
  if (isUnasked(one)) return [ok(name, "it has no client address to ask")];
  if (seen?.state !== undefined && (status ?? silence) === undefined) {
    const problems = memberProblems(seen, situation, Date.now());
    return problems.length > 0 ? problems : [wellFinding(one, seen.role === "leader", seen.state)];
  }
  if (status === undefined && seen?.state !== undefined)
    return [
      warning(name, {
        text: `it runs, but can't be asked at its client address: ${silence}`,
        remedy: "If clients need TLS, give --endpoints with --cacert, --cert and --key.",
      }),
      ...memberProblems(seen, situation, Date.now()),
    ];
  const isUnstarted = member.name === "";
  // Only the cluster's own overview tells that a member is down.
  if (status === undefined && (seen !== undefined || isUnstarted))
    return [
      silenceProblem(
        seen ?? {
          name,
          id: hexId(member.id),
          clientUrls: [],
          isUnstarted,
          role: member.isLearner ? "learner" : "follower",
        },
        situation,
        Date.now(),
      ),
    ];
  if (status === undefined)
    return [
      warning(name, {
        text: `it can't be asked from here: ${silence}`,
        remedy:
          "Look on its machine whether it runs. If clients need TLS, give --endpoints with --cacert, --cert and --key.",
      }),
    ];
  // A member that is cut off from the others still answers at its client address.
  if (seen !== undefined && (seen.state === undefined || seen.absence !== undefined))
    return memberProblems(seen, situation, Date.now());
  const newest = maxOf(all.map((other) => other.status?.raftIndex ?? 0));
  const lag = newest - status.appliedIndex;
  const { usedBytes = 0, quotaBytes = 0 } = status;
  const findings = [
    ...status.errors.map((text) => warning(name, { text, remedy: "See the log of this member." })),
    lagProblem(name, lag),
    // The overview says more about the space, if the member gives a forecast.
    seen?.state?.machine?.space === undefined ? quotaProblem(name, usedBytes, quotaBytes) : undefined,
  ].filter((finding) => finding !== undefined);
  if (findings.length > 0) return findings;
  return [wellFinding(one, status.leaderId === status.memberId, status)];
}

function nameOf({ id, name }: Member): string {
  return name === "" ? `member ${hexId(id)}` : name;
}

function wellFinding(
  { member, seen }: ExaminedMember,
  leads: boolean,
  { revision, usedBytes = 0 }: Pick<MemberStatus, "revision" | "usedBytes">,
): Finding {
  const follows = member.isLearner ? `follows as a ${seen?.isSpare ? "spare" : "learner"}` : "follows";
  return ok(
    nameOf(member),
    `${leads ? "leads" : follows}, at revision ${revision}, with ${sizeText(usedBytes)} of data`,
  );
}

function memoryFindings({ member, seen }: ExaminedMember): Finding[] {
  const memory = seen?.state?.machine?.memory;
  return memory === undefined ? [] : [ok("memory", `${member.name} takes ${memoryText(memory)}`)];
}

function backupFindings({ backups, isOfKubernetes }: ClusterFacts): Finding[] {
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
  return [backupProblem(backups) ?? ok("backups", `the last one has revision ${backups.last?.revision}`)];
}
