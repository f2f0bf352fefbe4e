/**
 * One member's side of the witness, which lets a cluster with an even number of voters survive the loss of half of them.
 *
 * If A hears nothing from B, then B may be dead, or may be cut off and think the same of A. At most one of them may go on alone. So each
 * even voter set has an *object* in a store outside the cluster. The object begins *open*, and changes at most once: a member *claims* it
 * for one half of the set, by an atomic swap. That half is then a quorum, beside the majorities. Every majority overlaps with it, so any
 * two quorums still overlap, and Raft's proof needs no more.
 *
 * This holds for any half and any moment. So safety rests only on `answered`, which accepts no claim but one that the store has confirmed.
 * The times here and in `WitnessKeeper` decide only how soon the cluster serves again, and which half does.
 *
 * An object is never opened again, because a member might still use its claim. The leader gives the voters a new object instead, through a
 * joint configuration. `docs/internals/witness.md` has the whole protocol.
 */
import { invariant } from "@quorate/base";
import { includesMajority, isHalf, isVoter, type Claims } from "@quorate/quorum";
import type { RaftEffect } from "../effect";
import type { RaftOptions } from "../options";
import type { Configuration, MemberId, ObjectState } from "../types";

/** The longest head start of a leader, in election timeouts. It also holds until the store's latency is known. */
const HEAD_START_TIMEOUTS = 2;
/** A member that has announced its stop counts again after so many election timeouts, if it still runs. */
export const STOP_TIMEOUTS = 10;
/** How often a voter reads an object, in election timeouts. */
const READ_TIMEOUTS = 10;
/** A claim that has failed is repeated after this share of an election timeout, so that the leader gets several attempts. */
const RETRY_TIMEOUTS = 0.2;
/** How long a majority must keep up before a renewal. The wait grows on a flapping link, where each new claim would pause the writes. */
const RENEWAL_TIMEOUTS = { first: 5, max: 60 };

/** An object of the applied configuration. Its times are ticks. */
interface KnownObject {
  readonly voters: readonly MemberId[];
  state: ObjectState["kind"];
  askedAt: number;
  nextClaimAt: number;
}

export interface Claim {
  readonly object: string;
  readonly half: readonly MemberId[];
}

/** Reads and claims the objects of the applied configuration, and remembers the confirmed claims until the member ends. */
export class Witness {
  readonly #objects = new Map<string, KnownObject>();
  readonly #claims = new Map<string, readonly MemberId[]>();
  #now = 0;
  #leaderAt = 0;
  #stoppingUntil = 0;
  /** The claims that have followed each other closely, and the last tick at which the newest of them was in use. */
  #recentClaims = { count: 0, object: "", at: 0 };
  /** True if a configuration has had an object since this member started. */
  wasInUse = false;
  /** See the input `witness-answered`. */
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

  /** A claim would then only lock out the other half, which may be the only one that comes back. */
  get isStopping(): boolean {
    return this.#now < this.#stoppingUntil;
  }

  /** True one tick before the leader's head start ends. A member must ask for pre-votes by then, whatever its random timeout. */
  get isClaimDue(): boolean {
    if (!this.isInUse) return false;
    const { incoming } = this.member.configuration;
    // If the others are a majority, they would split their votes by asking at the same time.
    const place = incoming.length > 2 ? incoming.indexOf(this.options.memberId) : 0;
    return this.#now - this.#leaderAt === this.#leaderlessTicks - 1 + Math.max(0, place);
  }

  /** A leader claims at the first tick after an election timeout of silence. */
  get #leaderlessTicks(): number {
    const { electionTimeoutTicks: timeout } = this.options;
    return timeout + Math.min(1 + this.headStartTicks, HEAD_START_TIMEOUTS * timeout);
  }

  get renewalTicks(): number {
    const { first, max } = RENEWAL_TIMEOUTS;
    return Math.min(max, first * 2 ** (this.#recentClaims.count - 1)) * this.options.electionTimeoutTicks;
  }

  stateOf(object: string): ObjectState["kind"] {
    const { state } = this.#objects.get(object)!;
    return state !== "missing" && this.#claims.has(object) ? "claimed" : state;
  }

  reconfigured(): void {
    const sets = setsOf(this.member.configuration);
    for (const known of this.#objects.keys()) {
      if (sets.some(({ object }) => object === known)) continue;
      this.#objects.delete(known);
      this.#claims.delete(known);
    }
    for (const { object, voters } of sets)
      if (object !== undefined && !this.#objects.has(object))
        this.#objects.set(object, { voters, state: "unknown", askedAt: -Infinity, nextClaimAt: 0 });
    this.wasInUse ||= this.isInUse;
  }

  /** There is a leader, so this member is not to claim as a candidate for a while. */
  leaderSeen(): void {
    this.#leaderAt = this.#now;
  }

  stops(): void {
    this.#stoppingUntil = this.#now + STOP_TIMEOUTS * this.options.electionTimeoutTicks;
  }

  /** The objects are read at the next tick, because another member may just have claimed one. */
  readSoon(): void {
    for (const known of this.#objects.values()) known.askedAt = -Infinity;
  }

  tick(): void {
    this.#now += 1;
    const { memberId, electionTimeoutTicks: timeout } = this.options;
    if (!this.isInUse || !isVoter(this.member.configuration, memberId)) return;
    this.#countClaims();
    // Once is enough, because the response to a claim tells the same as a read.
    if (this.#now - this.#leaderAt === timeout) this.readSoon();
    for (const [object, known] of this.#objects) {
      if (this.#now - known.askedAt < READ_TIMEOUTS * timeout) continue;
      known.askedAt = this.#now;
      this.member.emit({ kind: "ask-witness", object });
    }
  }

  /**
   * Returns the next claim that the members that count need for a quorum. The outgoing set comes first, so that two halves that race don't
   * get one set each.
   *
   * @returns `undefined` if they are a quorum already, or if no claims would make them one.
   */
  neededClaim(counts: (member: MemberId) => boolean): Claim | undefined {
    let first: Claim | undefined;
    for (const { object, voters } of setsOf(this.member.configuration)) {
      if (includesMajority(voters, counts)) continue;
      const half = voters.filter(counts);
      if (object === undefined || !isHalf(half, voters)) return undefined;
      const confirmed = this.#claims.get(object);
      if (confirmed === undefined) first ??= { object, half };
      else if (!confirmed.every(counts)) return undefined;
    }
    return first;
  }

  /** Sends a claim, unless the last one may still be answered. */
  claim({ object, half }: Claim): void {
    const known = this.#objects.get(object)!;
    if (this.#now < known.nextClaimAt) return;
    known.askedAt = this.#now;
    known.nextClaimAt = this.#now + this.options.electionTimeoutTicks;
    this.member.emit({ kind: "ask-witness", object, claim: half });
  }

  /** Claims for the members that have granted a pre-vote, once a leader has had its time to claim first. */
  claimAsCandidate(hasGranted: (member: MemberId) => boolean): void {
    const claim = this.neededClaim(hasGranted);
    if (claim === undefined) return;
    const { memberId, electionTimeoutTicks } = this.options;
    // If two members of a half heard of their claim at the same time, they would split its votes.
    const stagger = Math.max(0, claim.half.indexOf(memberId)) / claim.half.length;
    if (this.#now - this.#leaderAt >= this.#leaderlessTicks + stagger * electionTimeoutTicks)
      this.claim(claim);
  }

  /**
   * @returns True if the response brings a claim that was not known.
   * @throws {InvariantError} The store has confirmed two halves, so both may have committed entries.
   */
  answered(object: string, state: ObjectState): boolean {
    const known = this.#objects.get(object);
    if (known === undefined) return false;
    const confirmed = this.#claims.get(object);
    // An object that names other members is not this set's.
    known.state = state.kind === "claimed" && !isHalf(state.half, known.voters) ? "missing" : state.kind;
    if (state.kind === "unknown")
      known.nextClaimAt = Math.min(
        known.nextClaimAt,
        this.#now + RETRY_TIMEOUTS * this.options.electionTimeoutTicks,
      );
    // The response is late, or the store was restored from a backup. In that case the other half must not find the object open.
    if (state.kind === "open" && confirmed !== undefined) this.claim({ object, half: confirmed });
    if (state.kind !== "claimed" || known.state !== "claimed") return false;
    const isSame = confirmed?.every((id) => state.half.includes(id)) ?? true;
    invariant(isSame, "the witness confirms only one half", { object });
    this.#claims.set(object, state.half);
    return confirmed === undefined;
  }

  #countClaims(): void {
    const object = this.member.configuration.incomingObject;
    if (object === undefined || !this.#claims.has(object)) return;
    const recent = this.#recentClaims;
    const wasCalm = this.#now - recent.at > RENEWAL_TIMEOUTS.max * this.options.electionTimeoutTicks;
    this.#recentClaims = {
      count: wasCalm ? 1 : recent.count + Number(object !== recent.object),
      object,
      at: this.#now,
    };
  }
}

/** The outgoing set comes first, if there is one. */
function setsOf(
  configuration: Configuration,
): { readonly voters: readonly MemberId[]; readonly object: string | undefined }[] {
  return [
    { voters: configuration.outgoing, object: configuration.outgoingObject },
    { voters: configuration.incoming, object: configuration.incomingObject },
  ].filter(({ voters }) => voters.length > 0);
}
