/**
 * Lets the members of a stopped etcd cluster choose the *source*: the member whose data the new cluster
 * continues.
 *
 * The logs of etcd's members may end at different entries, and the source must have every committed one. The
 * rule of a Raft election finds such a member: it is the one with the newest log among a majority (thesis
 * §3.6.1).
 *
 * But it isn't enough that each member applies this rule to the members that it reaches. Suppose that A has
 * the newest log, and B the second newest. A and C reach each other, and choose A. Then A crashes, and B and
 * C choose B. There would be two clusters with different data.
 *
 * So the choice is one instance of Paxos (Lamport, "Paxos Made Simple"), which never changes a value once it
 * is chosen. A proposer first gets promises from a majority, and then asks them to accept its choice. If one
 * of the promises reports an accepted choice, the proposer must repeat the latest such choice. Only otherwise
 * does the rule of the newest log decide. In the example, C has accepted A, so the second ballot chooses A
 * again.
 *
 * The last change of members in etcd's log may be uncommitted. So a majority is needed in each configuration
 * that may still be in force. docs/internals/data-of-etcd.md describes the steps before and after the ballot.
 */
import { maxOf } from "@quorate/base";
import type { EtcdEntryId } from "@quorate/etcd-data";
import { compareLogEnds } from "@quorate/lineage";
import { includesMajority } from "@quorate/quorum";

/** A Paxos ballot number. The ballot numbers of different proposers are never equal. */
export interface Ballot {
  readonly round: number;
  readonly proposer: bigint;
}

/** The value on which the members agree by Paxos. */
export interface SourceChoice {
  /** The member whose data the new cluster continues. */
  readonly source: bigint;
  /**
   * The data directory id of each member that voted in the ballot, by member id. If such a member later has a
   * different directory id, it has lost its data since the ballot.
   */
  readonly directories: ReadonlyMap<bigint, string>;
  /**
   * The name of the new cluster. It is part of the choice because the etcd members may have had different
   * cluster tokens.
   */
  readonly cluster?: string | undefined;
}

/**
 * The Paxos acceptor state of a member: what it has promised and accepted. The state must be on disk before a
 * response is sent.
 */
export interface Acceptor {
  readonly promised: Ballot;
  readonly accepted: { readonly ballot: Ballot; readonly choice: SourceChoice } | undefined;
  /** The final choice, once this member knows that a majority has accepted it. */
  readonly chosen: SourceChoice | undefined;
}

/** What a member that is taking over etcd's data reports about itself to the other members. */
export interface TakeoverReport {
  readonly memberId: bigint;
  /** The id of the member's data directory. It changes if the member loses its data. */
  readonly directoryId: string;
  /** The last entry of the member's etcd log. */
  readonly last: EtcdEntryId;
  /**
   * The voter sets that may be in force according to the member's etcd log, oldest first. There are several
   * if the log ends with uncommitted membership changes.
   */
  readonly voters: readonly (readonly bigint[])[];
  readonly acceptor: Acceptor;
  /**
   * The revision of the data. Only set if they come from `etcdutl snapshot restore`, and no etcd has served
   * from them since.
   */
  readonly restoredRevision?: number | undefined;
  /**
   * The cluster name that the member uses. It is only set in the local member's report, and is not sent to
   * others.
   */
  readonly cluster?: string;
}

export const NO_BALLOT: Ballot = { round: 0, proposer: 0n };
export const FRESH_ACCEPTOR: Acceptor = { promised: NO_BALLOT, accepted: undefined, chosen: undefined };

export type BallotRequest =
  /** Only asks for the member's `TakeoverReport`, and changes no Paxos state. */
  | { readonly kind: "report" }
  | { readonly kind: "prepare"; readonly ballot: Ballot }
  | { readonly kind: "accept"; readonly ballot: Ballot; readonly choice: SourceChoice };

/**
 * Handles a request as a Paxos acceptor.
 *
 * @returns The new state of the acceptor, and whether it agrees. The state is the same object if nothing has
 *   changed.
 */
export function handleBallotRequest(
  acceptor: Acceptor,
  request: BallotRequest,
): { readonly acceptor: Acceptor; readonly agrees: boolean } {
  if (request.kind === "report") return { acceptor, agrees: true };
  const { ballot } = request;
  const ballotOrder = compareBallots(ballot, acceptor.promised);
  if (request.kind === "prepare") {
    // A ballot that equals the promised one is accepted again, so that a repeated request gets the same
    // response.
    if (ballotOrder < 0) return { acceptor, agrees: false };
    return { acceptor: ballotOrder === 0 ? acceptor : { ...acceptor, promised: ballot }, agrees: true };
  }
  if (ballotOrder < 0) return { acceptor, agrees: false };
  const accepted = { ballot, choice: request.choice };
  return { acceptor: { ...acceptor, promised: ballot, accepted }, agrees: true };
}

/**
 * Returns the voters whose responses are still needed for a majority, or an empty list if a majority has
 * responded. A majority is needed in each voter set of the newest log, because the last membership change may
 * be uncommitted.
 *
 * @param newestReport The report of the member with the newest log. For Paxos's accept phase, the caller
 *   passes the one from the prepare phase, so that both phases use the same voter sets.
 */
export function missingVoters(
  reports: readonly TakeoverReport[],
  newestReport: TakeoverReport | undefined = newestVoter(reports),
): readonly bigint[] {
  const respondedIds = new Set(reports.map(({ memberId }) => memberId));
  const missingIds = (newestReport?.voters ?? [])
    .filter((voters) => !includesMajority(voters, (id) => respondedIds.has(id)))
    .flatMap((voters) => voters.filter((id) => !respondedIds.has(id)));
  return [...new Set(missingIds)];
}

/**
 * Whether the members were restored from different etcd snapshots. Every restore produces a log that ends at
 * the same entry, so comparing logs can't pick one. Only the operator knows which snapshot is wanted.
 */
export function areFromDifferentSnapshots(reports: readonly TakeoverReport[]): boolean {
  return new Set(reports.flatMap(({ restoredRevision }) => restoredRevision ?? [])).size > 1;
}

/**
 * Returns the voter with the newest log, by term and then index. The lowest id decides between equal logs.
 */
export function newestVoter(reports: readonly TakeoverReport[]): TakeoverReport | undefined {
  return reports
    .filter(({ memberId, voters }) => voters.at(-1)!.includes(memberId))
    .reduce<TakeoverReport | undefined>(
      (best, report) => (best === undefined || isNewer(report, best) ? report : best),
      undefined,
    );
}

/**
 * Returns the choice to propose: the latest accepted one, or else the member with the newest log.
 *
 * @param promises The reports of a majority, given with their promises for one ballot.
 */
export function choiceToPropose(promises: readonly TakeoverReport[]): SourceChoice {
  const latestAccepted = promises
    .flatMap(({ acceptor }) => (acceptor.accepted === undefined ? [] : [acceptor.accepted]))
    .reduce<Acceptor["accepted"]>(
      (last, vote) => (last === undefined || compareBallots(vote.ballot, last.ballot) > 0 ? vote : last),
      undefined,
    );
  // A majority may have accepted this choice already, so Paxos requires proposing it again.
  if (latestAccepted !== undefined) return latestAccepted.choice;
  return {
    source: newestVoter(promises)!.memberId,
    directories: new Map(promises.map(({ memberId, directoryId }) => [memberId, directoryId])),
    cluster: promises.find(({ cluster }) => cluster !== undefined)?.cluster,
  };
}

/**
 * Runs one Paxos ballot to choose the member whose etcd log the new cluster continues. Does nothing unless
 * `proposer` is the member that should propose, and a majority has reported.
 *
 * @param reports The reports of `proposer` and of all members that it has reached.
 * @param broadcast Sends a request to all members, and returns the reports of those that agree, including
 *   `proposer`. The list is empty if `proposer` itself doesn't agree.
 * @returns The choice, or `undefined` if there was no majority. The same or another member then tries again.
 */
export async function proposeSource(
  proposer: bigint,
  reports: readonly TakeoverReport[],
  broadcast: (request: BallotRequest) => Promise<readonly TakeoverReport[]>,
): Promise<SourceChoice | undefined> {
  // Only one member proposes, so that ballots rarely compete. It is the member with the newest log. If a
  // choice was accepted in an earlier ballot, it is the member with the lowest id.
  const hasEarlierAcceptedChoice = reports.some(({ acceptor }) => acceptor.accepted !== undefined);
  const ids = reports.map(({ memberId }) => memberId);
  const designatedProposer = hasEarlierAcceptedChoice
    ? ids.reduce((lowest, other) => (lowest < other ? lowest : other))
    : newestVoter(reports)?.memberId;
  if (proposer !== designatedProposer || missingVoters(reports).length > 0) return undefined;

  const round = 1 + maxOf(reports.map(({ acceptor }) => acceptor.promised.round));
  const ballot = { round, proposer };
  const promises = await broadcast({ kind: "prepare", ballot });
  if (promises.length === 0 || missingVoters(promises).length > 0 || areFromDifferentSnapshots(promises))
    return undefined;
  const choice = choiceToPropose(promises);
  const acceptances = await broadcast({ kind: "accept", ballot, choice });
  const isChosen = acceptances.length > 0 && missingVoters(acceptances, newestVoter(promises)).length === 0;
  return isChosen ? choice : undefined;
}

export function compareBallots(a: Ballot, b: Ballot): number {
  if (a.round !== b.round) return a.round - b.round;
  if (a.proposer === b.proposer) return 0;
  return a.proposer < b.proposer ? -1 : 1;
}

function isNewer(report: TakeoverReport, other: TakeoverReport): boolean {
  const logEndOrder = compareLogEnds(report.last, other.last);
  return logEndOrder === 0 ? report.memberId < other.memberId : logEndOrder > 0;
}
