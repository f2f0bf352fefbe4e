/**
 * One member's side of the witness, which lets a cluster with an even number of voters survive the loss of
 * half of them.
 *
 * If A hears nothing from B, then B may be dead, or may be cut off and think the same of A. At most one of
 * them may go on alone. So each even voter set has an *object* in a store outside the cluster. The object
 * begins *open*, and changes at most once: a member *claims* it for one half of the set, by an atomic swap.
 * That half is then a quorum, beside the majorities. Every majority overlaps with it, so any two quorums
 * still overlap, and Raft's proof needs no more.
 *
 * This holds for any half and any moment. So safety rests only on `handleResponse`, which accepts no claim
 * but one that the store has confirmed. The times here and in `LeaderWitnessPolicy` decide only how soon the
 * cluster serves again, and which half does.
 *
 * An object is never opened again, because a member might still use its claim. The leader gives the voters a
 * new object instead, through a joint configuration. `docs/internals/witness.md` has the whole protocol.
 */
import { invariant } from "@quorate/base";
import { includesMajority, isHalf, isVoter, type Claims } from "@quorate/quorum";
import type { RaftEffect } from "../effect";
import type { RaftOptions } from "../options";
import type { Configuration, MemberId, WitnessObjectState } from "../types";

/**
 * The maximum head start, in election timeouts: how long other members wait so that the leader can claim the
 * witness first. This value is also used until the witness store's latency is known.
 */
const HEAD_START_ELECTION_TIMEOUTS_MAX = 2;
/**
 * For how many election timeouts a member that has announced its shutdown counts as stopping. If the member
 * still runs after that time, it counts as a normal voter again.
 */
export const STOPPING_ELECTION_TIMEOUTS = 10;
/** The interval between a voter's reads of a witness object, in election timeouts. */
const READ_INTERVAL_ELECTION_TIMEOUTS = 10;
/**
 * A failed witness claim is retried after this fraction of an election timeout. The interval is short, so
 * that the leader gets several attempts.
 */
const CLAIM_RETRY_ELECTION_TIMEOUTS = 0.2;
/**
 * A claimed witness object is renewed (replaced by an unclaimed one) once a majority of the voters has kept
 * up with the leader for this many election timeouts. On a flapping link the wait doubles from `first` up to
 * `max`, because each new claim would pause the writes.
 */
const RENEWAL_ELECTION_TIMEOUTS = { first: 5, max: 60 };

/** What this member knows about a witness object of the applied configuration. Times are in ticks. */
interface TrackedWitnessObject {
  readonly voters: readonly MemberId[];
  state: WitnessObjectState["kind"];
  lastRequestAt: number;
  /** The earliest tick at which another claim may be sent. */
  nextClaimAt: number;
}

/** A claim of a witness object for one half of its voters. */
export interface WitnessClaim {
  /** The witness key. */
  readonly object: string;
  readonly half: readonly MemberId[];
}

/**
 * Reads and claims the witness objects of the applied configuration. Claims that the witness store has
 * confirmed are remembered in memory.
 */
export class Witness {
  readonly #witnessObjects = new Map<string, TrackedWitnessObject>();
  readonly #confirmedClaims = new Map<string, readonly MemberId[]>();
  #currentTick = 0;
  #leaderSeenAtTick = 0;
  #stoppingUntilTick = 0;
  /**
   * Tracks flapping, for the backoff of renewals: the number of witness claims in quick succession, the key
   * of the newest claimed object, and the last tick at which that claim was in use.
   */
  #recentClaims = { count: 0, object: "", at: 0 };
  /** True if any configuration has had a witness object since this member started. */
  wasInUse = false;
  /**
   * For how many ticks other members wait so that the leader can claim the witness first. See the input
   * `witness-answered`.
   */
  headStartTicks = Infinity;

  constructor(
    private readonly options: Pick<RaftOptions, "memberId" | "electionTimeoutTicks">,
    private readonly member: { readonly configuration: Configuration; emit(effect: RaftEffect): void },
  ) {
    this.reconfigured();
  }

  get isInUse(): boolean {
    return this.#witnessObjects.size > 0;
  }

  get claims(): Claims<MemberId> {
    return this.#confirmedClaims;
  }

  /**
   * Whether this member has announced its shutdown. It must then not claim the witness: the claim would only
   * lock out the other half of the voters, which may be the only half that comes back.
   */
  get isStopping(): boolean {
    return this.#currentTick < this.#stoppingUntilTick;
  }

  /**
   * True if this member must start a pre-vote now, even if its randomised election timeout has not expired.
   * Members give the leader a head start for claiming the witness, and the pre-vote is due one tick before
   * that time ends.
   */
  get isClaimDue(): boolean {
    if (!this.isInUse) return false;
    const { incoming } = this.member.configuration;
    // The pre-votes are staggered: if the remaining voters are a majority, simultaneous campaigns would split
    // their votes.
    const staggerTicks = incoming.length > 2 ? incoming.indexOf(this.options.memberId) : 0;
    return (
      this.#currentTick - this.#leaderSeenAtTick === this.#claimDelayTicks - 1 + Math.max(0, staggerTicks)
    );
  }

  /**
   * For how many ticks a member must be without a leader before it claims the witness. A leader claims one
   * tick after an election timeout without responses. The leader's head start is added to that.
   */
  get #claimDelayTicks(): number {
    const { electionTimeoutTicks: timeout } = this.options;
    return timeout + Math.min(1 + this.headStartTicks, HEAD_START_ELECTION_TIMEOUTS_MAX * timeout);
  }

  /**
   * For how many ticks a majority must keep up with the leader before a claimed witness object is replaced.
   */
  get renewalTicks(): number {
    const { first, max } = RENEWAL_ELECTION_TIMEOUTS;
    return Math.min(max, first * 2 ** (this.#recentClaims.count - 1)) * this.options.electionTimeoutTicks;
  }

  stateOf(witnessKey: string): WitnessObjectState["kind"] {
    const { state } = this.#witnessObjects.get(witnessKey)!;
    return state !== "missing" && this.#confirmedClaims.has(witnessKey) ? "claimed" : state;
  }

  reconfigured(): void {
    const voterSets = voterSetsOf(this.member.configuration);
    for (const trackedKey of this.#witnessObjects.keys()) {
      if (voterSets.some(({ object: witnessKey }) => witnessKey === trackedKey)) continue;
      this.#witnessObjects.delete(trackedKey);
      this.#confirmedClaims.delete(trackedKey);
    }
    for (const { object: witnessKey, voters } of voterSets)
      if (witnessKey !== undefined && !this.#witnessObjects.has(witnessKey))
        this.#witnessObjects.set(witnessKey, {
          voters,
          state: "unknown",
          lastRequestAt: -Infinity,
          nextClaimAt: 0,
        });
    this.wasInUse ||= this.isInUse;
  }

  /**
   * Records that there is a leader. This restarts the delay before this member may claim the witness as a
   * candidate.
   */
  leaderSeen(): void {
    this.#leaderSeenAtTick = this.#currentTick;
  }

  markStopping(): void {
    this.#stoppingUntilTick =
      this.#currentTick + STOPPING_ELECTION_TIMEOUTS * this.options.electionTimeoutTicks;
  }

  /** Makes the next tick read the witness objects, because another member may just have claimed one. */
  readSoon(): void {
    for (const witnessObject of this.#witnessObjects.values()) witnessObject.lastRequestAt = -Infinity;
  }

  tick(): void {
    this.#currentTick += 1;
    const { memberId, electionTimeoutTicks: timeout } = this.options;
    if (!this.isInUse || !isVoter(this.member.configuration, memberId)) return;
    this.#updateRecentClaims();
    // Read the witness objects once when the leader is lost. Further reads are not needed, because the
    // response to a claim also reports the object's state.
    if (this.#currentTick - this.#leaderSeenAtTick === timeout) this.readSoon();
    for (const [witnessKey, witnessObject] of this.#witnessObjects) {
      if (this.#currentTick - witnessObject.lastRequestAt < READ_INTERVAL_ELECTION_TIMEOUTS * timeout)
        continue;
      witnessObject.lastRequestAt = this.#currentTick;
      this.member.emit({ kind: "ask-witness", object: witnessKey });
    }
  }

  /**
   * Returns the next witness claim that the members selected by `isIncluded` need in order to be a quorum. In
   * a joint configuration the outgoing voter set is claimed first, so that two racing halves can't win one
   * set each.
   *
   * @returns `undefined` if the members are a quorum already, or if no claims would make them a quorum.
   */
  neededClaim(isIncluded: (member: MemberId) => boolean): WitnessClaim | undefined {
    let firstNeededClaim: WitnessClaim | undefined;
    for (const { object: witnessKey, voters } of voterSetsOf(this.member.configuration)) {
      if (includesMajority(voters, isIncluded)) continue;
      const half = voters.filter(isIncluded);
      if (witnessKey === undefined || !isHalf(half, voters)) return undefined;
      const confirmedHalf = this.#confirmedClaims.get(witnessKey);
      if (confirmedHalf === undefined) firstNeededClaim ??= { object: witnessKey, half };
      else if (!confirmedHalf.every(isIncluded)) return undefined;
    }
    return firstNeededClaim;
  }

  /** Sends a claim to the witness store, unless the response to the previous claim may still arrive. */
  claim({ object: witnessKey, half }: WitnessClaim): void {
    const witnessObject = this.#witnessObjects.get(witnessKey)!;
    if (this.#currentTick < witnessObject.nextClaimAt) return;
    witnessObject.lastRequestAt = this.#currentTick;
    witnessObject.nextClaimAt = this.#currentTick + this.options.electionTimeoutTicks;
    this.member.emit({ kind: "ask-witness", object: witnessKey, claim: half });
  }

  /**
   * Claims the witness for the members that have granted a pre-vote, but only after the leader has had time
   * to claim it first.
   */
  claimAsCandidate(hasGranted: (member: MemberId) => boolean): void {
    const claim = this.neededClaim(hasGranted);
    if (claim === undefined) return;
    const { memberId, electionTimeoutTicks } = this.options;
    // The claims are staggered: if two members of the same half had the claim confirmed at the same time,
    // both would campaign and split the votes.
    const stagger = Math.max(0, claim.half.indexOf(memberId)) / claim.half.length;
    if (this.#currentTick - this.#leaderSeenAtTick >= this.#claimDelayTicks + stagger * electionTimeoutTicks)
      this.claim(claim);
  }

  /**
   * Records the witness store's response about a witness object.
   *
   * @returns True if the response brings a claim that was not known.
   * @throws {InvariantError} The store has confirmed two halves, so both may have committed entries.
   */
  handleResponse(witnessKey: string, state: WitnessObjectState): boolean {
    const witnessObject = this.#witnessObjects.get(witnessKey);
    if (witnessObject === undefined) return false;
    const confirmedHalf = this.#confirmedClaims.get(witnessKey);
    // A claim that doesn't name half of this voter set belongs to some other set, so the object counts as
    // missing.
    witnessObject.state =
      state.kind === "claimed" && !isHalf(state.half, witnessObject.voters) ? "missing" : state.kind;
    if (state.kind === "unknown")
      witnessObject.nextClaimAt = Math.min(
        witnessObject.nextClaimAt,
        this.#currentTick + CLAIM_RETRY_ELECTION_TIMEOUTS * this.options.electionTimeoutTicks,
      );
    // The object is reported as open although a claim was confirmed: the response is late, or the witness
    // store was restored from a backup. Claim again, so that the other half does not find the object open.
    if (state.kind === "open" && confirmedHalf !== undefined)
      this.claim({ object: witnessKey, half: confirmedHalf });
    if (state.kind !== "claimed" || witnessObject.state !== "claimed") return false;
    const isSameHalf = confirmedHalf?.every((id) => state.half.includes(id)) ?? true;
    invariant(isSameHalf, "the witness confirms only one half", { object: witnessKey });
    this.#confirmedClaims.set(witnessKey, state.half);
    return confirmedHalf === undefined;
  }

  #updateRecentClaims(): void {
    const witnessKey = this.member.configuration.incomingObject;
    if (witnessKey === undefined || !this.#confirmedClaims.has(witnessKey)) return;
    const recent = this.#recentClaims;
    const wasStable =
      this.#currentTick - recent.at > RENEWAL_ELECTION_TIMEOUTS.max * this.options.electionTimeoutTicks;
    this.#recentClaims = {
      count: wasStable ? 1 : recent.count + Number(witnessKey !== recent.object),
      object: witnessKey,
      at: this.#currentTick,
    };
  }
}

/** Returns the voter sets with their witness keys. The outgoing set comes first, if there is one. */
function voterSetsOf(
  configuration: Configuration,
): { readonly voters: readonly MemberId[]; readonly object: string | undefined }[] {
  return [
    { voters: configuration.outgoing, object: configuration.outgoingObject },
    { voters: configuration.incoming, object: configuration.incomingObject },
  ].filter(({ voters }) => voters.length > 0);
}
