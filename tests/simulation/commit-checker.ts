import type { Configuration, EntryId, MemberId } from "@quorate/raft";
import { HistoryViolation } from "../consistency/checkers/violation";
import { isAtLeast } from "./log-order";
import type { CheckedMember } from "./checked-member";

/**
 * How many recent configurations are tracked. A leader that hasn't applied the newest one yet counts quorums
 * in an older one, which may be joint.
 */
const CONFIGURATIONS_KEPT = 3;

export type IsQuorum = (agrees: (id: MemberId) => boolean) => boolean;

/**
 * Checks that committed entries can't be lost. When a member first commits an entry, it must be synced on the
 * disks of a quorum, and no member without it can win an election any more. Without this check, only a crash
 * and a campaign at the right moment would show the mistake, and few seeds have both.
 */
export class CommitChecker {
  /**
   * The votes of members in repair that can't vouch for the candidate's log, each as "voter candidate term".
   */
  readonly #unsureVotes = new Set<string>();
  #newest = { term: 0, index: 0 } as EntryId;
  #appliedIndex = 0;
  /** The last applied configurations, the newest first. */
  #configurations: readonly Configuration[];

  /**
   * @param memberOf Looks up a member. It is called when an entry is committed.
   * @param claimOf Returns the half of the voters that has ever claimed a witness key.
   */
  constructor(
    initialMembers: Configuration,
    private readonly memberOf: (id: MemberId) => CheckedMember | undefined,
    private readonly claimOf: (object: string) => readonly bigint[] | undefined = () => undefined,
  ) {
    this.#configurations = [initialMembers];
  }

  /** Records that `member` has applied everything up to `index`. */
  onApplied(member: CheckedMember, index: number): void {
    if (index <= this.#appliedIndex) return;
    this.#appliedIndex = index;
    this.#recordConfiguration(member);
  }

  /**
   * Checks that `member` may commit everything up to `entry`. This runs before the entry is applied, because
   * it may end a joint configuration, and is not counted in the configuration that it creates.
   *
   * @throws {HistoryViolation}
   */
  onCommitted(member: CheckedMember, entry: EntryId): void {
    if (entry.index <= this.#newest.index) return;
    this.#newest = entry;
    const what = `${member.name} commits entry ${entry.index}`;
    const hasEntry = (id: MemberId): boolean => this.memberOf(id)?.hasEntry(entry) === true;
    const countedIn = this.#configurations.find((configuration) => this.#isQuorumOf(configuration, hasEntry));
    if (countedIn === undefined) throw new HistoryViolation(`${what}, which no quorum has on its disks`);
    const rival = [...countedIn.incoming, ...countedIn.outgoing].find(
      (id) => !hasEntry(id) && this.#canWin(id, countedIn),
    );
    if (rival !== undefined)
      throw new HistoryViolation(`${what}, and ${this.memberOf(rival)!.name} can be elected without it`);
  }

  /**
   * Returns a function that tells if members are a quorum of a configuration in which some member may count
   * now. The function keeps using these configurations.
   */
  get isQuorum(): IsQuorum {
    const configurations = this.#configurations;
    return (agrees) => configurations.some((configuration) => this.#isQuorumOf(configuration, agrees));
  }

  /**
   * Checks Leader Completeness (thesis §3.6.3) when `member` starts to lead `term`.
   *
   * @throws {HistoryViolation}
   */
  checkNewLeader(member: CheckedMember, term: number): void {
    if (member.isRepairing)
      throw new HistoryViolation(`${member.name} leads although its log has lost entries`);
    if (this.#newest.term < term && !member.hasEntry(this.#newest))
      throw new HistoryViolation(`${member.name} leads term ${term} without entry ${this.#newest.index}`);
    const voted = (id: MemberId): boolean => this.memberOf(id)?.mayHaveVoted(member.id, term) === true;
    if (!this.isQuorum(voted))
      throw new HistoryViolation(`${member.name} leads term ${term}, and no quorum has voted for it`);
    const vouched = (id: MemberId): boolean =>
      voted(id) && !this.#unsureVotes.has(`${id} ${member.id} ${term}`);
    if (
      !this.isQuorum(vouched) &&
      !this.#configurations.some((configuration) => isVouchedIn(configuration, vouched))
    )
      throw new HistoryViolation(
        `${member.name} leads term ${term} by votes that may hide a committed entry`,
      );
  }

  /**
   * A candidate must have a log at least as complete as that of each member that votes for it, including
   * entries that the voter has lost. A voter in repair may overlook those, but then votes unsure.
   * `checkNewLeader` checks how that was counted.
   *
   * @returns True if the vote must be unsure.
   */
  votes(voter: CheckedMember, candidate: MemberId, term: number): boolean {
    const campaign = this.memberOf(candidate)?.campaign;
    if (campaign?.term !== term || isAtLeast(campaign.end, voter.logEnd)) return false;
    const { lastTerm, lastIndex } = voter.node!.status();
    if (voter.isRepairing && isAtLeast(campaign.end, { term: lastTerm, index: lastIndex } as EntryId)) {
      this.#unsureVotes.add(`${voter.id} ${candidate} ${term}`);
      return true;
    }
    const ends = `its log ends at ${campaign.end.index}, and not at ${voter.logEnd.index}`;
    throw new HistoryViolation(
      `${voter.name} votes for ${this.memberOf(candidate)!.name} in term ${term}: ${ends}`,
    );
  }

  #recordConfiguration(member: CheckedMember): void {
    const { isBootstrapped: founded, configuration } = member.state!.stateMachine.membership;
    const [newest] = this.#configurations;
    if (!founded || formatConfiguration(configuration) === formatConfiguration(newest!)) return;
    this.#configurations = [configuration, ...this.#configurations].slice(0, CONFIGURATIONS_KEPT);
  }

  /** True if a quorum would vote for this member, judging by their logs. */
  #canWin(id: MemberId, configuration: Configuration): boolean {
    const end = this.memberOf(id)?.logEnd;
    if (end === undefined) return false;
    return this.#isQuorumOf(configuration, (voter) => isAtLeast(end, this.memberOf(voter)?.logEnd ?? end));
  }

  /** Doesn't use the core's own counting, because that is being tested. */
  #isQuorumOf(configuration: Configuration, agrees: (id: MemberId) => boolean): boolean {
    const hasQuorum = (voters: readonly MemberId[], witnessKey: string | undefined): boolean =>
      voters.length === 0 ||
      voters.filter(agrees).length * 2 > voters.length ||
      (witnessKey !== undefined && this.claimOf(witnessKey)?.every((id) => agrees(id as MemberId)) === true);
    const { incoming, outgoing, incomingObject, outgoingObject } = configuration;
    return hasQuorum(incoming, incomingObject) && hasQuorum(outgoing, outgoingObject);
  }
}

function formatConfiguration({ incoming, outgoing, incomingObject, outgoingObject }: Configuration): string {
  return [incoming, outgoing, incomingObject, outgoingObject].join("/");
}

/**
 * Whether the configuration is joint, and the voters that don't vouch could not have committed an entry in
 * either of its sets.
 */
function isVouchedIn(configuration: Configuration, vouched: (id: MemberId) => boolean): boolean {
  const { incoming, incomingObject, outgoing, outgoingObject } = configuration;
  const areTooFew = (voters: readonly MemberId[], witnessKey: string | undefined): boolean =>
    2 * voters.filter((id) => !vouched(id)).length < voters.length + Number(witnessKey === undefined);
  return outgoing.length > 0 && areTooFew(incoming, incomingObject) && areTooFew(outgoing, outgoingObject);
}
