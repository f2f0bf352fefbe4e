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

/** A Paxos ballot number. Those of different proposers are never equal. */
export interface Ballot {
  readonly round: number;
  readonly proposer: bigint;
}

/** The value on which the members agree by Paxos. */
export interface SourceChoice {
  /** The member whose data the new cluster continues. */
  readonly source: bigint;
  /**
   * The data directories of the members that took part. A member with another directory has lost what it had
   * since then.
   */
  readonly directories: ReadonlyMap<bigint, string>;
  /** The name of the new cluster. The members may have different tokens. */
  readonly cluster?: string | undefined;
}

/**
 * The Paxos acceptor state of a member: what it has promised to the others. It must be on disk before a
 * response is sent.
 */
export interface Acceptor {
  readonly promised: Ballot;
  readonly accepted: { readonly ballot: Ballot; readonly choice: SourceChoice } | undefined;
  /** A majority has accepted this choice. */
  readonly chosen: SourceChoice | undefined;
}

/** What a member with data of etcd reports about itself to the others. */
export interface TakeoverReport {
  readonly memberId: bigint;
  readonly directoryId: string;
  /** The last entry of its log. */
  readonly last: EtcdEntryId;
  /** See `EtcdDirectory.voters`. */
  readonly voters: readonly (readonly bigint[])[];
  readonly acceptor: Acceptor;
  /** Set if the data come from `etcdutl snapshot restore`, and no etcd has served from them. */
  readonly restoredRevision?: number | undefined;
  /** The name of the cluster. Only the own report has it. */
  readonly cluster?: string;
}

export const NO_BALLOT: Ballot = { round: 0, proposer: 0n };
export const FRESH_ACCEPTOR: Acceptor = { promised: NO_BALLOT, accepted: undefined, chosen: undefined };

export type BallotRequest =
  /** Only asks for the report. */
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
  const order = compareBallots(ballot, acceptor.promised);
  if (request.kind === "prepare") {
    // A repeated request gets the same response.
    if (order < 0) return { acceptor, agrees: false };
    return { acceptor: order === 0 ? acceptor : { ...acceptor, promised: ballot }, agrees: true };
  }
  if (order < 0) return { acceptor, agrees: false };
  const accepted = { ballot, choice: request.choice };
  return { acceptor: { ...acceptor, promised: ballot, accepted }, agrees: true };
}

/**
 * Returns the voters whose responses are missing for a majority; empty if there is one. The majority is
 * counted in the configurations of the newest log, in each of them, because the last one may be uncommitted.
 *
 * @param newest The member whose log decides. An accepted choice needs a majority in the configurations that
 *   the promises had.
 */
export function missingVoters(
  reports: readonly TakeoverReport[],
  newest: TakeoverReport | undefined = newestVoter(reports),
): readonly bigint[] {
  const present = new Set(reports.map(({ memberId }) => memberId));
  const missing = (newest?.voters ?? [])
    .filter((voters) => !includesMajority(voters, (id) => present.has(id)))
    .flatMap((voters) => voters.filter((id) => !present.has(id)));
  return [...new Set(missing)];
}

/**
 * Whether members were restored from different snapshots. The logs of all restores end at the same entry, so
 * no rule can prefer one. Only the operator knows which snapshot is wanted.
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
  const accepted = promises
    .flatMap(({ acceptor }) => (acceptor.accepted === undefined ? [] : [acceptor.accepted]))
    .reduce<Acceptor["accepted"]>(
      (last, vote) => (last === undefined || compareBallots(vote.ballot, last.ballot) > 0 ? vote : last),
      undefined,
    );
  // An accepted choice may have been chosen already, so it stays.
  if (accepted !== undefined) return accepted.choice;
  return {
    source: newestVoter(promises)!.memberId,
    directories: new Map(promises.map(({ memberId, directoryId }) => [memberId, directoryId])),
    cluster: promises.find(({ cluster }) => cluster !== undefined)?.cluster,
  };
}

/**
 * Proposes a choice if `proposer` is the member that should propose, and a majority is present.
 *
 * @param reports Those of `proposer` and of all members that it has reached.
 * @param broadcast Returns the reports of the members that agree, `proposer` among them; empty if it does not
 *   agree itself.
 * @returns `undefined` if there was no majority. Then the same or another member tries again.
 */
export async function proposeSource(
  proposer: bigint,
  reports: readonly TakeoverReport[],
  broadcast: (request: BallotRequest) => Promise<readonly TakeoverReport[]>,
): Promise<SourceChoice | undefined> {
  // Only one member proposes, so that ballots rarely compete. It is the member with the newest log. If a
  // choice was accepted in an earlier ballot, it is the member with the lowest id.
  const isInterrupted = reports.some(({ acceptor }) => acceptor.accepted !== undefined);
  const ids = reports.map(({ memberId }) => memberId);
  const designatedProposer = isInterrupted
    ? ids.reduce((lowest, other) => (lowest < other ? lowest : other))
    : newestVoter(reports)?.memberId;
  if (proposer !== designatedProposer || missingVoters(reports).length > 0) return undefined;

  const round = 1 + maxOf(reports.map(({ acceptor }) => acceptor.promised.round));
  const ballot = { round, proposer };
  const promises = await broadcast({ kind: "prepare", ballot });
  if (promises.length === 0 || missingVoters(promises).length > 0 || areFromDifferentSnapshots(promises))
    return undefined;
  const choice = choiceToPropose(promises);
  const accepted = await broadcast({ kind: "accept", ballot, choice });
  const isChosen = accepted.length > 0 && missingVoters(accepted, newestVoter(promises)).length === 0;
  return isChosen ? choice : undefined;
}

export function compareBallots(a: Ballot, b: Ballot): number {
  if (a.round !== b.round) return a.round - b.round;
  if (a.proposer === b.proposer) return 0;
  return a.proposer < b.proposer ? -1 : 1;
}

function isNewer(report: TakeoverReport, other: TakeoverReport): boolean {
  const order = compareLogEnds(report.last, other.last);
  return order === 0 ? report.memberId < other.memberId : order > 0;
}
