import { hexId, pause, type Clock } from "@quorate/base";
import type { Member } from "@quorate/client";
import { awaitFounding, type Agreement, type Founders, type FoundingDecision } from "@quorate/raft-node";
import type { Logger } from "@quorate/service";
import { foundedClusterId, type FounderIdentity } from "../folder/member-ids";
import { StoredMemberError } from "../folder/member-file";

export interface AdmissionOptions {
  readonly name: string;
  readonly peerUrls: readonly string[];
}

export interface FounderOptions extends AdmissionOptions {
  readonly memberId: bigint;
  /** Id of the member's data directory, which is empty. */
  readonly directoryId: string;
  /** All founders, including this member. */
  readonly founders: readonly FounderIdentity[];
  /** Names of founders that the others don't wait for. */
  readonly without: readonly string[];
}

/** Information about the cluster for a process that is not a member yet. */
export interface ClusterView {
  /** Returns `undefined` if the cluster doesn't answer. */
  members(): Promise<readonly Member[] | undefined>;
  clusterId(): Promise<bigint>;
}

export interface JoiningView {
  /** Answers only if the cluster lacks a majority, and gets one with the voter that `isSelf` selects. */
  awaiting(
    isSelf: (member: Pick<Member, "id" | "peerUrls" | "clientUrls">) => boolean,
    /** Members to ask in any case. The first one that answers may have no data yet, and so know no others. */
    known?: readonly bigint[],
  ): Promise<{ readonly clusterId: bigint; readonly members: readonly Member[] } | undefined>;
}

export interface AdmissionDependencies {
  readonly cluster: ClusterView & JoiningView;
  readonly clock: Clock;
  readonly logger: Logger;
}

export interface FounderDependencies extends AdmissionDependencies {
  readonly otherFounders: Founders;
}

/** The identity of a member at its first start. */
export interface Admission {
  readonly memberId: bigint;
  readonly clusterId: bigint;
  readonly origin: "founder" | "joined";
  /** Only for a founder. */
  readonly agreement?: Agreement;
}

const RETRY_MS = 300;
const LOG_EVERY_MS = 5000;

/**
 * Determines the identity of a founder without data, together with the other founders. A founder that has lost its data must not
 * start as a new one, because it has voted and acknowledged writes.
 *
 * Waits until every founder says that it has no data, or until the cluster serves or needs this founder to serve. The cluster knows
 * whether this member has run before, and whether it was removed and added again.
 *
 * @throws {StoredMemberError} This member has run before, or is not a member.
 */
export function admitFounder(
  options: FounderOptions,
  { cluster, otherFounders, clock, logger }: FounderDependencies,
): Promise<Admission> {
  const { name, memberId, directoryId, founders, peerUrls } = options;
  const ids = founders.map(({ id }) => id);
  const founded = (agreement: Agreement): Admission => ({
    ...{ memberId, clusterId: agreement.clusterId, origin: "founder", agreement },
  });
  /** The view of a cluster that needs this founder for a majority. A founder that has lost its data waits, and never votes. */
  const awaitingFounder = async (decision: FoundingDecision): ReturnType<JoiningView["awaiting"]> => {
    if (decision.kind !== "has-run") return undefined;
    return cluster.awaiting(
      (member) =>
        member.clientUrls.length === 0 &&
        (member.id === memberId ? !decision.hasLost : hasUrls(member, peerUrls)),
    );
  };
  const settle = async (decision: FoundingDecision): Promise<Admission | undefined> => {
    const confirmed = await cluster.members();
    if (confirmed === undefined && decision.kind === "begin") return founded(decision.agreement);
    const awaiting = confirmed === undefined ? await awaitingFounder(decision) : undefined;
    const members = confirmed ?? awaiting?.members;
    if (members === undefined) return undefined;
    const self = members.find(({ id }) => id === memberId);
    // The founder may have been removed and added again, which gave it a new id.
    const added = self === undefined ? memberWith(peerUrls, members) : undefined;
    mustBeUnstarted(name, self ?? added);
    const clusterId = awaiting?.clusterId ?? (await cluster.clusterId());
    if (added !== undefined) return { memberId: added.id, clusterId, origin: "joined" };
    if (decision.kind === "has-run" && decision.hasLost) throw lostData(name, memberId);
    return founded(
      decision.kind === "begin"
        ? decision.agreement
        : { clusterId, directories: new Map([[memberId, directoryId]]) },
    );
  };
  const without = founders.filter((founder) => options.without.includes(founder.name)).map(({ id }) => id);
  const clusterIdOf = (directories: ReadonlyMap<bigint, string>): bigint =>
    foundedClusterId(ids, directories);
  return awaitFounding(
    {
      situation: { self: memberId, directoryId, without, clusterIdOf },
      settle,
      remedyFor: (missing) =>
        `Start ${missing.join(", ")}. If data of this cluster may be there, wait for it: they may be the only copy. If it never ran ` +
        `or is lost for good, --initial-cluster-without ${missing.join()} lets a majority begin without it`,
    },
    { founders: otherFounders, clock, logger },
  );
}

/**
 * Determines the identity of a member that was added to a running cluster, by its peer URLs.
 *
 * @throws {StoredMemberError} No member has these peer URLs, or the member has run before.
 */
export async function admitJoining(
  { name, peerUrls }: AdmissionOptions,
  { cluster, clock, logger }: AdmissionDependencies,
): Promise<Admission> {
  const own = [...peerUrls].sort().join();
  let loggedAt = -Infinity;
  for (;;) {
    const confirmed = await cluster.members();
    const awaiting =
      confirmed === undefined ? await cluster.awaiting((member) => hasUrls(member, peerUrls)) : undefined;
    const members = confirmed ?? awaiting?.members;
    if (members !== undefined) {
      const added = memberWith(peerUrls, members);
      mustBeUnstarted(
        name,
        added,
        `no member has the peer URL ${own}. Add it first: \`etcdctl member add ${name} --learner --peer-urls=${own}\``,
      );
      return {
        memberId: added!.id,
        clusterId: awaiting?.clusterId ?? (await cluster.clusterId()),
        origin: "joined",
      };
    }
    if (clock.now() - loggedAt >= LOG_EVERY_MS) {
      loggedAt = clock.now();
      logger.info(
        "waiting for the cluster, which knows the id of this member. With --nats-url, --initial-cluster-token must be that of the other members",
      );
    }
    await pause(RETRY_MS, clock);
  }
}

function memberWith(peerUrls: readonly string[], members: readonly Member[]): Member | undefined {
  return members.find((member) => hasUrls(member, peerUrls));
}

function hasUrls(member: Pick<Member, "peerUrls">, peerUrls: readonly string[]): boolean {
  return member.peerUrls.toSorted().join() === peerUrls.toSorted().join();
}

/** A member that has client URLs has run before, because it publishes them at its first start. */
function mustBeUnstarted(name: string, member: Member | undefined, notThere?: string): void {
  if (member === undefined)
    throw new StoredMemberError(
      `Cannot start ${name}: ${notThere ?? "the cluster runs, and does not know it. Add the member, and start it with --initial-cluster-state existing"}.`,
    );
  if (member.clientUrls.length > 0) throw lostData(name, member.id);
}

function lostData(name: string, id: bigint): StoredMemberError {
  return new StoredMemberError(
    `Cannot start ${name} without data: member ${hexId(id)} has run before, and has voted and acknowledged what is now lost. ` +
      `Remove it from the cluster (\`etcdctl member remove ${hexId(id)}\`), add it again, and start it with ` +
      "an empty directory and --initial-cluster-state existing. With --auto-heal it does that by itself. If the others are no majority without it, see docs/operating/disasters.md.",
  );
}
