import { isMajority } from "@quorate/quorum";
import { stillVacated } from "../addresses";
import type { Notice, OtherCluster, RunningFacts, RunningMember, Surroundings } from "../facts";
import { isUnledRestore, observe, otherRestores, restoredSides, type Observations } from "../observations";
import { mayBeClone, vacatedUrls, type RecordChange } from "../record";
import { knowsNoWrite, reactAsPredecessor, reactAsSuccessor, type Reaction } from "../split-brain";
import { refuse, type Refusal } from "../step";
import { reportOf, staysReady } from "./other-cluster";

/**
 * A member of a replaced cluster stops within this time once it meets the successor. So the brokers of another cluster are reported only
 * if they are met for longer.
 */
const GIVE_WAY_MS = 8000;

/** What a running member must do, and what it must report. */
export interface Review extends Omit<Reaction, "conflict"> {
  /** The process must end. Then nothing is changed. */
  readonly refusal?: Refusal | undefined;
  /** For the log and the health pages. */
  readonly otherCluster?: OtherCluster | undefined;
  /** For its leader notices: see `Surroundings`. */
  readonly rival?: OtherCluster | undefined;
  /** The host measures for how long this is true, and tells that in `metMs`. */
  readonly meetsOtherBrokers?: boolean;
  /** The members that were restored to another point. The host gives them to the next review. */
  readonly otherRestores?: readonly Notice[] | undefined;
  /** Only for a possible clone: further peer URLs that its broker may call. */
  readonly calls?: readonly string[] | undefined;
}

export function review(facts: RunningFacts): Review {
  if (facts.hasOrder === true) return { restarts: true };
  const seen = observe(facts);
  const calls = seen.safeUrls;
  const reaction = reactAsPredecessor(facts, seen) ?? reactAsSuccessor(facts, seen);
  if (reaction !== undefined) {
    const { conflict, ...effects } = reaction;
    // The serving side of a split brain would stay ready, so a third cluster matters more. The fenced side still reports the split brain.
    const third = conflict?.kind === "serving" ? seen.thirdCluster : undefined;
    return { ...effects, otherCluster: third ?? (conflict && reportOf(conflict)), calls };
  }
  // A leader that doesn't list this member never calls it, so the next start must ask for a place.
  if (facts.record.recovery.state === "following" && !facts.own.hasLeader && seen.peers.includeLeader)
    return { restarts: true };
  if (seen.ignoredSuccessor !== undefined) {
    const rival = reportOf({ kind: "ignored-successor", where: seen.ignoredSuccessor.where });
    return { otherCluster: rival, rival, calls };
  }
  // A restored member runs on, because the others would not learn of its restore point otherwise.
  const refusal = isUnledRestore(facts) ? undefined : refuseIfAbandoned(facts, seen);
  const strangers = reportStrangers(seen, facts.metMs);
  return {
    ...strangers,
    ...reportRestores(facts, strangers),
    ...(refusal ? { refusal } : { changes: tidyUp(facts, seen) }),
    calls,
  };
}

/** Returns what a member tells its peers in its leader notices. @param last Its last review. */
export function surroundingsOf(member: Pick<RunningMember, "writes" | "record">, last: Review): Surroundings {
  const { vacated } = member.record.addresses;
  return { vacated, rival: last.rival, sideReport: last.tells?.report, isUnused: knowsNoWrite(member) };
}

function reportStrangers({ onSameBrokers, onOtherBrokers, peers }: Observations, metMs: number): Review {
  const stranger = onSameBrokers ?? (metMs >= GIVE_WAY_MS ? onOtherBrokers : undefined);
  const report = stranger && reportOf(stranger);
  const rival = stranger === undefined || staysReady(stranger) ? undefined : report;
  // The other cluster calls only the addresses that it knows. So a member that has joined later hears of it only from its peers.
  return {
    otherCluster: rival ?? peers.rivals[0] ?? report,
    rival,
    meetsOtherBrokers: onOtherBrokers !== undefined,
  };
}

/** At most one side of a restore has a leader, and that one stays ready. */
function reportRestores(facts: RunningFacts, { rival }: Review): Review {
  const others = otherRestores(facts);
  if (others.length === 0) return {};
  const otherCluster = {
    ...reportOf({ kind: "unrelated", where: others[0]!.name, mayHaveLeader: rival !== undefined }),
    restorePoints: restoredSides(facts, others),
  };
  return { otherCluster, otherRestores: others };
}

/** If most other voters have begun another cluster, this member's own will never have a majority again. */
function refuseIfAbandoned(
  { flags, cluster, own }: RunningMember,
  { voters }: Observations,
): Refusal | undefined {
  const { copies, empty, silent, inOtherCluster } = voters;
  const staying = 1 + copies.length + empty.length + silent.length;
  if (isMajority(staying, staying + inOtherCluster.length)) return undefined;
  return refuse({
    kind: "voters-began-other-cluster",
    cluster,
    voters: inOtherCluster,
    own: { name: flags.name, copy: own },
  });
}

/** Drops from the record what is over. */
function tidyUp(member: RunningMember, seen: Observations): RecordChange[] {
  const { record, members, own } = member;
  const { addresses } = record;
  const changes: RecordChange[] = [];
  // A former peer that is listed again is called like any member. So the calls end if it is removed later.
  const formerPeers = addresses.formerPeers?.filter(
    (url) => !members.some(({ peerUrls }) => peerUrls.includes(url)),
  );
  if (formerPeers?.length !== addresses.formerPeers?.length)
    changes.push({ kind: "set-addresses", addresses: { formerPeers } });
  const vacated = mayBeClone(addresses) ? stillVacated(member, seen) : [];
  if (vacatedUrls({ vacated }).join() !== vacatedUrls(addresses).join())
    changes.push({ kind: "set-addresses", addresses: { vacated } });
  if (own.hasLeader && (record.proposedFailovers !== undefined || record.recovery.state === "following"))
    changes.push({ kind: "found-leader" });
  return changes;
}
