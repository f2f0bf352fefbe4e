import { includesMajority, votersOf } from "@quorate/quorum";
import { isJoint } from "../configuration/change";
import type { RaftMember } from "../member/member";
import { STOPPING_ELECTION_TIMEOUTS } from "../member/witness";
import type { WitnessStatus } from "../status";
import type { LogIndex, MemberId } from "../types";

/**
 * How many election timeouts a responsive voter may take to persist an entry. After that, the leader claims
 * the witness for the voters that keep up.
 */
const PERSIST_ELECTION_TIMEOUTS_MAX = 3;
/**
 * How many election timeouts check-quorum waits for the response to a witness claim. The wait is safe,
 * because a leader without a quorum commits nothing.
 */
const CLAIM_RESPONSE_ELECTION_TIMEOUTS = 1;

export interface LeaderWitnessPolicyDependencies {
  readonly member: RaftMember;
  /**
   * Returns another voter's match index. Returns 0 if that index is not known, or if the voter needs a
   * snapshot.
   */
  readonly matchOf: (voter: MemberId) => LogIndex;
  /**
   * Whether another voter has responded to a heartbeat round that was sent within the last election timeout.
   */
  readonly isResponsive: (voter: MemberId) => boolean;
}

/**
 * Decides when a leader claims a witness object, when the object must be replaced by a fresh one, and when
 * such a replacement is finished.
 */
export class LeaderWitnessPolicy {
  /** The last index of the log at each recent tick, the newest first. */
  readonly #lastIndexHistory: LogIndex[] = [];
  /** For each member that has announced its shutdown, the tick until which it counts as stopping. */
  readonly #stoppingUntil = new Map<MemberId, number>();
  #currentTick = 0;
  #ticksWithoutQuorum = 0;
  #isClaiming = false;
  /** For how many ticks in a row a majority has kept up with the log while the witness object is claimed. */
  #ticksMajorityKeptUp = 0;
  /**
   * For each voter whose match index is unknown, the tick since which it has been unknown. Such a voter is
   * new, has restarted, or needs a snapshot.
   */
  readonly #matchUnknownSince = new Map<MemberId, number>();
  /**
   * The index of the barrier entry: an empty entry that this leader appended after it applied the current
   * configuration. Every append with that entry carries a commit index that covers the configuration change.
   * So a follower that has stored the barrier has also stored that commit index.
   */
  #barrierIndex: LogIndex | undefined;

  constructor(private readonly dependencies: LeaderWitnessPolicyDependencies) {
    const { id, witness } = dependencies.member;
    witness.readSoon();
    if (witness.isStopping) this.#stoppingUntil.set(id, this.#toTicks(STOPPING_ELECTION_TIMEOUTS));
  }

  /**
   * True if the leader should append a barrier: an empty entry that shows which followers have stored the
   * current configuration's commit. The leader does so once no change is pending, and passes the index to
   * `barrierAppended`.
   */
  get needsBarrier(): boolean {
    return this.#barrierIndex === undefined && !isJoint(this.dependencies.member.configuration);
  }

  /**
   * True if the leader need not step down yet although it has no quorum, because it waits for the response to
   * a witness claim. Meanwhile it commits nothing and confirms no read. If the claim succeeds, no election is
   * needed.
   */
  get awaitsClaim(): boolean {
    return this.#isClaiming && this.#ticksWithoutQuorum <= this.#toTicks(CLAIM_RESPONSE_ELECTION_TIMEOUTS);
  }

  get status(): WitnessStatus {
    const { configuration, witness } = this.dependencies.member;
    const { incoming, incomingObject } = configuration;
    const objectState = incomingObject === undefined ? undefined : witness.stateOf(incomingObject);
    const barrierIndex = this.#barrierIndex;
    return {
      object: objectState,
      claims: new Map(witness.claims),
      stopping: [...this.#stoppingUntil].flatMap(([member, until]) =>
        this.#currentTick < until ? member : [],
      ),
      isChangeFinished:
        barrierIndex !== undefined && incoming.every((voter) => this.#durableIndexOf(voter) >= barrierIndex),
      isRenewalDue:
        !isJoint(configuration) &&
        (objectState === "missing" || this.#ticksMajorityKeptUp >= witness.renewalTicks),
    };
  }

  barrierAppended(index: LogIndex): void {
    this.#barrierIndex = index;
  }

  /**
   * Resets the barrier and the renewal timer when a joint configuration is applied. A leader applies each
   * change before it proposes the next, so it sees every joint configuration.
   */
  reconfigured(): void {
    if (!isJoint(this.dependencies.member.configuration)) return;
    this.#barrierIndex = undefined;
    this.#ticksMajorityKeptUp = 0;
  }

  markStopping(member: MemberId): void {
    this.#stoppingUntil.set(member, this.#currentTick + this.#toTicks(STOPPING_ELECTION_TIMEOUTS));
    this.claimIfNeeded();
  }

  restarted(member: MemberId): void {
    this.#stoppingUntil.delete(member);
  }

  tick(hasQuorum: boolean): void {
    const { log, witness, configuration } = this.dependencies.member;
    this.#currentTick += 1;
    this.#ticksWithoutQuorum = hasQuorum ? 0 : this.#ticksWithoutQuorum + 1;
    this.#lastIndexHistory.unshift(log.lastIndex);
    if (this.#lastIndexHistory.length > this.#toTicks(PERSIST_ELECTION_TIMEOUTS_MAX) + 1)
      this.#lastIndexHistory.pop();
    for (const voter of votersOf(configuration)) {
      if (this.#durableIndexOf(voter) > 0) this.#matchUnknownSince.delete(voter);
      else if (!this.#matchUnknownSince.has(voter)) this.#matchUnknownSince.set(voter, this.#currentTick);
    }
    witness.leaderSeen();
    this.claimIfNeeded();
    this.#countTowardsRenewal();
  }

  /**
   * Claims the witness if only half of the voters keep up with the log. A leader that is stopping, or that
   * can't store or apply entries, makes no claim. That leaves the witness to the other half.
   */
  claimIfNeeded(): void {
    const { id, witness, readAhead } = this.dependencies.member;
    const canServe = readAhead === undefined && !witness.isStopping && this.#keepsUp(id, 1);
    const claim = canServe
      ? witness.neededClaim(
          (voter) => this.#keepsUp(voter, PERSIST_ELECTION_TIMEOUTS_MAX) || this.#isAwaitingFirstMatch(voter),
        )
      : undefined;
    this.#isClaiming = claim !== undefined;
    if (claim !== undefined) witness.claim(claim);
  }

  #countTowardsRenewal(): void {
    const { configuration, witness } = this.dependencies.member;
    const { incoming, incomingObject: witnessKey } = configuration;
    if (witnessKey === undefined || !witness.claims.has(witnessKey)) return;
    this.#ticksMajorityKeptUp = includesMajority(incoming, (voter) => this.#keepsUp(voter, 1))
      ? this.#ticksMajorityKeptUp + 1
      : 0;
  }

  /**
   * Whether a voter responds, but its match index is still unknown, and has been so for less than an election
   * timeout.
   */
  #isAwaitingFirstMatch(voter: MemberId): boolean {
    const matchUnknownSince = this.#matchUnknownSince.get(voter) ?? this.#currentTick;
    return (
      this.#isAvailable(voter) &&
      this.#durableIndexOf(voter) === 0 &&
      this.#currentTick - matchUnknownSince < this.#toTicks(1)
    );
  }

  #isAvailable(voter: MemberId): boolean {
    const { member, isResponsive } = this.dependencies;
    return (
      voter === member.id ||
      (isResponsive(voter) && this.#currentTick >= (this.#stoppingUntil.get(voter) ?? 0))
    );
  }

  /**
   * Whether a voter responds, and has stored all entries that are older than `electionTimeouts` election
   * timeouts.
   */
  #keepsUp(voter: MemberId, electionTimeouts: number): boolean {
    return (
      this.#isAvailable(voter) &&
      this.#durableIndexOf(voter) >= (this.#lastIndexHistory[this.#toTicks(electionTimeouts)] ?? 0)
    );
  }

  #durableIndexOf(voter: MemberId): LogIndex {
    const { member, matchOf } = this.dependencies;
    return voter === member.id ? member.log.durable : matchOf(voter);
  }

  #toTicks(electionTimeouts: number): number {
    return electionTimeouts * this.dependencies.member.options.electionTimeoutTicks;
  }
}
