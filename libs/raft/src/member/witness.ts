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
 * The longest time, in election timeouts, for which other members let a leader claim first. It also applies
 * until the store's latency is known.
 */
const HEAD_START_TIMEOUTS = 2;
/**
 * For how many election timeouts a member that has announced its shutdown counts as stopping. After that it
 * counts again, if it still runs.
 */
export const STOP_TIMEOUTS = 10;
/** How often a voter reads a witness object, in election timeouts. */
const READ_TIMEOUTS = 10;
/**
 * A claim that has failed is repeated after this fraction of an election timeout, so that the leader gets
 * several attempts.
 */
const RETRY_TIMEOUTS = 0.2;
/**
 * How long, in election timeouts, a majority must keep up before a claimed witness object is renewed. The
 * wait grows on a flapping link, where each new claim would pause the writes.
 */
const RENEWAL_TIMEOUTS = { first: 5, max: 60 };

/** What this member knows about a witness object of the applied configuration. Its times are ticks. */
interface TrackedObject {
  readonly voters: readonly MemberId[];
  state: WitnessObjectState["kind"];
  lastRequestAt: number;
  nextClaimAt: number;
}

/** A claim of a witness object for one half of its voters. */
export interface WitnessClaim {
  readonly object: string;
  readonly half: readonly MemberId[];
}

/**
 * Reads and claims the objects of the applied configuration, and remembers the confirmed claims until the
 * member ends.
 */
export class Witness {
  readonly #objects = new Map<string, TrackedObject>();
  readonly #claims = new Map<string, readonly MemberId[]>();
  #now = 0;
  #leaderSeenAt = 0;
  #stoppingUntil = 0;
  /**
   * The claims that have followed each other closely, and the last tick at which the newest of them was in
   * use.
   */
  #recentClaims = { count: 0, object: "", at: 0 };
  /** True if a configuration has had an object since this member started. */
  wasInUse = false;
  /** For how many ticks other members let a leader claim first. See the input `witness-handleResponse`. */
  headStartTicks = Infinity;

  constructor(
    private readonly options: Pick<RaftOptions, "memberId" | "electionTimeoutTicks">,
    private readonly member: { readonly configuration: Configuration; emit(effect: RaftEffect): void },
  ) {
    this.reconfigured();
  }

  get isInUse(): boolean {
    return this.#objects.size > 0;
  }

  get claims(): Claims<MemberId> {
    return this.#claims;
  }

  /**
   * Whether this member has announced its shutdown. A claim would then only lock out the other half, which
   * may be the only one that comes back.
   */
  get isStopping(): boolean {
    return this.#now < this.#stoppingUntil;
  }

  /**
   * True one tick before the leader's head start ends. A member must ask for pre-votes by then, whatever its
   * random timeout.
   */
  get isClaimDue(): boolean {
    if (!this.isInUse) return false;
    const { incoming } = this.member.configuration;
    // If the others are a majority, they would split their votes by asking at the same time.
    const staggerTicks = incoming.length > 2 ? incoming.indexOf(this.options.memberId) : 0;
    return this.#now - this.#leaderSeenAt === this.#claimDelayTicks - 1 + Math.max(0, staggerTicks);
  }

  /**
   * For how many ticks a member must lack a leader before it claims. A leader claims at the first tick after
   * an election timeout without responses, and then has its head start.
   */
  get #claimDelayTicks(): number {
    const { electionTimeoutTicks: timeout } = this.options;
    return timeout + Math.min(1 + this.headStartTicks, HEAD_START_TIMEOUTS * timeout);
  }

  get renewalTicks(): number {
    const { first, max } = RENEWAL_TIMEOUTS;
    return Math.min(max, first * 2 ** (this.#recentClaims.count - 1)) * this.options.electionTimeoutTicks;
  }

  stateOf(witnessKey: string): WitnessObjectState["kind"] {
    const { state } = this.#objects.get(witnessKey)!;
    return state !== "missing" && this.#claims.has(witnessKey) ? "claimed" : state;
  }

  reconfigured(): void {
    const sets = voterSetsOf(this.member.configuration);
    for (const trackedKey of this.#objects.keys()) {
      if (sets.some(({ object: witnessKey }) => witnessKey === trackedKey)) continue;
      this.#objects.delete(trackedKey);
      this.#claims.delete(trackedKey);
    }
    for (const { object: witnessKey, voters } of sets)
      if (witnessKey !== undefined && !this.#objects.has(witnessKey))
        this.#objects.set(witnessKey, { voters, state: "unknown", lastRequestAt: -Infinity, nextClaimAt: 0 });
    this.wasInUse ||= this.isInUse;
  }

  /** Records that there is a leader, so that this member doesn't claim as a candidate for a while. */
  leaderSeen(): void {
    this.#leaderSeenAt = this.#now;
  }

  markStopping(): void {
    this.#stoppingUntil = this.#now + STOP_TIMEOUTS * this.options.electionTimeoutTicks;
  }

  /** Makes the next tick read the witness objects, because another member may just have claimed one. */
  readSoon(): void {
    for (const tracked of this.#objects.values()) tracked.lastRequestAt = -Infinity;
  }

  tick(): void {
    this.#now += 1;
    const { memberId, electionTimeoutTicks: timeout } = this.options;
    if (!this.isInUse || !isVoter(this.member.configuration, memberId)) return;
    this.#countClaims();
    // Once is enough, because the response to a claim tells the same as a read.
    if (this.#now - this.#leaderSeenAt === timeout) this.readSoon();
    for (const [witnessKey, tracked] of this.#objects) {
      if (this.#now - tracked.lastRequestAt < READ_TIMEOUTS * timeout) continue;
      tracked.lastRequestAt = this.#now;
      this.member.emit({ kind: "ask-witness", object: witnessKey });
    }
  }

  /**
   * Returns the next claim that the members selected by `counts` need for a quorum. The outgoing set comes
   * first, so that two racing halves don't get one set each.
   *
   * @returns `undefined` if they are a quorum already, or if no claims would make them one.
   */
  neededClaim(counts: (member: MemberId) => boolean): WitnessClaim | undefined {
    let first: WitnessClaim | undefined;
    for (const { object: witnessKey, voters } of voterSetsOf(this.member.configuration)) {
      if (includesMajority(voters, counts)) continue;
      const half = voters.filter(counts);
      if (witnessKey === undefined || !isHalf(half, voters)) return undefined;
      const confirmed = this.#claims.get(witnessKey);
      if (confirmed === undefined) first ??= { object: witnessKey, half };
      else if (!confirmed.every(counts)) return undefined;
    }
    return first;
  }

  /** Sends a claim, unless the last one may still be answered. */
  claim({ object: witnessKey, half }: WitnessClaim): void {
    const tracked = this.#objects.get(witnessKey)!;
    if (this.#now < tracked.nextClaimAt) return;
    tracked.lastRequestAt = this.#now;
    tracked.nextClaimAt = this.#now + this.options.electionTimeoutTicks;
    this.member.emit({ kind: "ask-witness", object: witnessKey, claim: half });
  }

  /** Claims for the members that have granted a pre-vote, once a leader has had its time to claim first. */
  claimAsCandidate(hasGranted: (member: MemberId) => boolean): void {
    const claim = this.neededClaim(hasGranted);
    if (claim === undefined) return;
    const { memberId, electionTimeoutTicks } = this.options;
    // If two members of a half heard of their claim at the same time, they would split its votes.
    const stagger = Math.max(0, claim.half.indexOf(memberId)) / claim.half.length;
    if (this.#now - this.#leaderSeenAt >= this.#claimDelayTicks + stagger * electionTimeoutTicks)
      this.claim(claim);
  }

  /**
   * Records what the store has said about a witness object.
   *
   * @returns True if the response brings a claim that was not known.
   * @throws {InvariantError} The store has confirmed two halves, so both may have committed entries.
   */
  handleResponse(witnessKey: string, state: WitnessObjectState): boolean {
    const tracked = this.#objects.get(witnessKey);
    if (tracked === undefined) return false;
    const confirmed = this.#claims.get(witnessKey);
    // An object that names other members is not this set's.
    tracked.state = state.kind === "claimed" && !isHalf(state.half, tracked.voters) ? "missing" : state.kind;
    if (state.kind === "unknown")
      tracked.nextClaimAt = Math.min(
        tracked.nextClaimAt,
        this.#now + RETRY_TIMEOUTS * this.options.electionTimeoutTicks,
      );
    // The response is late, or the store was restored from a backup. In that case the other half must not
    // find the object open.
    if (state.kind === "open" && confirmed !== undefined) this.claim({ object: witnessKey, half: confirmed });
    if (state.kind !== "claimed" || tracked.state !== "claimed") return false;
    const isSame = confirmed?.every((id) => state.half.includes(id)) ?? true;
    invariant(isSame, "the witness confirms only one half", { object: witnessKey });
    this.#claims.set(witnessKey, state.half);
    return confirmed === undefined;
  }

  #countClaims(): void {
    const witnessKey = this.member.configuration.incomingObject;
    if (witnessKey === undefined || !this.#claims.has(witnessKey)) return;
    const recent = this.#recentClaims;
    const wasStable = this.#now - recent.at > RENEWAL_TIMEOUTS.max * this.options.electionTimeoutTicks;
    this.#recentClaims = {
      count: wasStable ? 1 : recent.count + Number(witnessKey !== recent.object),
      object: witnessKey,
      at: this.#now,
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
