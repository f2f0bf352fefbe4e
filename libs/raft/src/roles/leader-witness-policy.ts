import { includesMajority, votersOf } from "@quorate/quorum";
import { isJoint } from "../configuration/change";
import type { RaftMember } from "../member/member";
import { STOP_TIMEOUTS } from "../member/witness";
import type { WitnessStatus } from "../status";
import type { LogIndex, MemberId } from "../types";

/**
 * How long a responsive voter may take to store an entry before the leader claims the witness without it, in
 * election timeouts.
 */
const STORE_TIMEOUTS = 3;
/**
 * How long check-quorum waits for the response to a claim, in election timeouts. A leader without a quorum
 * commits nothing, so it may stay.
 */
const RESPONSE_TIMEOUTS = 1;

export interface LeaderWitnessPolicyDependencies {
  readonly member: RaftMember;
  /** The last entry that another voter holds durably. 0 if that is not known, or if it needs a snapshot. */
  readonly matchOf: (voter: MemberId) => LogIndex;
  /** Whether another voter has answered a round of the last election timeout. */
  readonly isResponsive: (voter: MemberId) => boolean;
}

/**
 * Decides for a leader when it claims a witness object, when it needs a new one, and when a change of the
 * objects is finished.
 */
export class LeaderWitnessPolicy {
  /** The last index of the log at each recent tick, the newest first. */
  readonly #lastIndexes: LogIndex[] = [];
  readonly #stoppingUntil = new Map<MemberId, number>();
  #now = 0;
  #ticksWithoutQuorum = 0;
  #isClaiming = false;
  #ticksKeptUp = 0;
  /**
   * Since when nothing is known of the log of a voter, because it is new, has restarted, or needs a snapshot.
   */
  readonly #unknownSince = new Map<MemberId, number>();
  /**
   * The index of a barrier: an empty entry that this leader has appended after it applied the current voters.
   * Any append with this entry says that their change is committed, and a follower stores that together with
   * the entry.
   */
  #barrierIndex: LogIndex | undefined;

  constructor(private readonly dependencies: LeaderWitnessPolicyDependencies) {
    const { id, witness } = dependencies.member;
    witness.readSoon();
    if (witness.isStopping) this.#stoppingUntil.set(id, this.#toTicks(STOP_TIMEOUTS));
  }

  /**
   * True if the leader should append an empty entry once no change is pending, and pass its index to
   * `barrierAppended`.
   */
  get needsBarrier(): boolean {
    return this.#barrierIndex === undefined && !isJoint(this.dependencies.member.configuration);
  }

  /**
   * True if the leader may stay without a quorum. Meanwhile it commits nothing and confirms no read, but a
   * claim needs no election.
   */
  get awaitsClaim(): boolean {
    return this.#isClaiming && this.#ticksWithoutQuorum <= this.#toTicks(RESPONSE_TIMEOUTS);
  }

  get status(): WitnessStatus {
    const { configuration, witness } = this.dependencies.member;
    const { incoming, incomingObject } = configuration;
    const objectState = incomingObject === undefined ? undefined : witness.stateOf(incomingObject);
    const barrierIndex = this.#barrierIndex;
    return {
      object: objectState,
      claims: new Map(witness.claims),
      stopping: [...this.#stoppingUntil].flatMap(([member, until]) => (this.#now < until ? member : [])),
      isChangeFinished:
        barrierIndex !== undefined && incoming.every((voter) => this.#durableIndexOf(voter) >= barrierIndex),
      isRenewalDue:
        !isJoint(configuration) && (objectState === "missing" || this.#ticksKeptUp >= witness.renewalTicks),
    };
  }

  barrierAppended(index: LogIndex): void {
    this.#barrierIndex = index;
  }

  /**
   * Starts over when a joint configuration is applied. A leader applies each change before the next, so it
   * sees every joint configuration.
   */
  reconfigured(): void {
    if (!isJoint(this.dependencies.member.configuration)) return;
    this.#barrierIndex = undefined;
    this.#ticksKeptUp = 0;
  }

  markStopping(member: MemberId): void {
    this.#stoppingUntil.set(member, this.#now + this.#toTicks(STOP_TIMEOUTS));
    this.claimIfNeeded();
  }

  restarted(member: MemberId): void {
    this.#stoppingUntil.delete(member);
  }

  tick(hasQuorum: boolean): void {
    const { log, witness, configuration } = this.dependencies.member;
    this.#now += 1;
    this.#ticksWithoutQuorum = hasQuorum ? 0 : this.#ticksWithoutQuorum + 1;
    this.#lastIndexes.unshift(log.lastIndex);
    if (this.#lastIndexes.length > this.#toTicks(STORE_TIMEOUTS) + 1) this.#lastIndexes.pop();
    for (const voter of votersOf(configuration)) {
      if (this.#durableIndexOf(voter) > 0) this.#unknownSince.delete(voter);
      else if (!this.#unknownSince.has(voter)) this.#unknownSince.set(voter, this.#now);
    }
    witness.leaderSeen();
    this.claimIfNeeded();
    this.#countTowardsRenewal();
  }

  /**
   * Claims the witness if the voters that keep up are only a half. A leader that is stopping, or can't store
   * or apply entries, leaves the claim to the other half.
   */
  claimIfNeeded(): void {
    const { id, witness, readAhead } = this.dependencies.member;
    const canServe = readAhead === undefined && !witness.isStopping && this.#keepsUp(id, 1);
    const claim = canServe
      ? witness.neededClaim((voter) => this.#keepsUp(voter, STORE_TIMEOUTS) || this.#isNew(voter))
      : undefined;
    this.#isClaiming = claim !== undefined;
    if (claim !== undefined) witness.claim(claim);
  }

  #countTowardsRenewal(): void {
    const { configuration, witness } = this.dependencies.member;
    const { incoming, incomingObject: witnessKey } = configuration;
    if (witnessKey === undefined || !witness.claims.has(witnessKey)) return;
    this.#ticksKeptUp = includesMajority(incoming, (voter) => this.#keepsUp(voter, 1))
      ? this.#ticksKeptUp + 1
      : 0;
  }

  /** Whether a voter responds, and has had no time yet to report what its log holds. */
  #isNew(voter: MemberId): boolean {
    const since = this.#unknownSince.get(voter) ?? this.#now;
    return (
      this.#isPresent(voter) && this.#durableIndexOf(voter) === 0 && this.#now - since < this.#toTicks(1)
    );
  }

  #isPresent(voter: MemberId): boolean {
    const { member, isResponsive } = this.dependencies;
    return voter === member.id || (isResponsive(voter) && this.#now >= (this.#stoppingUntil.get(voter) ?? 0));
  }

  /** Whether a voter responds, and has stored all entries that are so many election timeouts old. */
  #keepsUp(voter: MemberId, timeouts: number): boolean {
    return (
      this.#isPresent(voter) &&
      this.#durableIndexOf(voter) >= (this.#lastIndexes[this.#toTicks(timeouts)] ?? 0)
    );
  }

  #durableIndexOf(voter: MemberId): LogIndex {
    const { member, matchOf } = this.dependencies;
    return voter === member.id ? member.log.durable : matchOf(voter);
  }

  #toTicks(timeouts: number): number {
    return timeouts * this.dependencies.member.options.electionTimeoutTicks;
  }
}
