import type { MemberId } from "@quorate/raft";
import type { EffectDigest } from "@quorate/wire";
import { judgeHashes, type HashVerdict } from "./hash-verdict";

/** An index at which members differ, and the known hashes of all members there. */
interface Dispute {
  readonly index: number;
  readonly hashes: Map<MemberId, number>;
  readonly since: number;
}

/**
 * Compares the effect hashes that members report, on the leader. Each member reports the hash at its own
 * applied index. This member keeps its hashes of all recent indexes, so it can compare each report with its
 * own hash. If one differs, either of the two members may be wrong. So all voters are asked for their hash at
 * that index, and the majority decides.
 */
export class EffectComparison {
  readonly #self: MemberId;
  /** The last reports of members that are ahead of this one. */
  readonly #ahead = new Map<MemberId, EffectDigest>();
  #dispute: Dispute | undefined;

  constructor(
    options: { readonly memberId: MemberId },
    private readonly dependencies: { readonly history: EffectHistory },
  ) {
    this.#self = options.memberId;
  }

  /** The time at which the current dispute began. `undefined` if there is none. */
  get disputedSince(): number | undefined {
    return this.#dispute?.since;
  }

  /** The index at which members differ, for the log. */
  get disputedIndex(): number | undefined {
    return this.#dispute?.index;
  }

  /**
   * Compares a member's hash with this member's hash at the same index.
   *
   * @returns Whether the two members agree. `undefined` if that can't be decided, or not yet.
   */
  compare(from: MemberId, digest: EffectDigest, now: number): boolean | undefined {
    const { history } = this.dependencies;
    const own = history.at(digest.index);
    if (own === undefined) {
      if (digest.index > history.lastIndex) this.#ahead.set(from, digest);
      return undefined;
    }
    const agrees = own.hash === digest.hash;
    if (!agrees) {
      this.#dispute ??= { index: digest.index, hashes: new Map([[this.#self, own.hash]]), since: now };
    }
    if (this.#dispute?.index === digest.index) this.#dispute.hashes.set(from, digest.hash);
    return agrees;
  }

  /**
   * Returns the reports of members that were ahead, once this member has applied as much. The caller must
   * pass them to `compare` again.
   */
  takeComparable(): readonly (readonly [MemberId, EffectDigest])[] {
    if (this.#ahead.size === 0) return [];
    const comparable = [...this.#ahead].filter(
      ([, { index }]) => index <= this.dependencies.history.lastIndex,
    );
    for (const [member] of comparable) this.#ahead.delete(member);
    return comparable;
  }

  /** Judges the current dispute by the hashes known so far. */
  judge(voters: readonly MemberId[]): HashVerdict {
    return this.#dispute === undefined ? { kind: "equal" } : judgeHashes(voters, this.#dispute.hashes);
  }

  /** Returns the members to ask for a hash, each with the index. */
  missingHashes(voters: readonly MemberId[]): readonly (readonly [MemberId, number])[] {
    const dispute = this.#dispute;
    if (dispute === undefined) return [];
    return voters.filter((voter) => !dispute.hashes.has(voter)).map((voter) => [voter, dispute.index]);
  }

  /** Ends the dispute. If a member still differs, its next report opens another one. */
  close(): void {
    this.#dispute = undefined;
  }

  /** Called when a leadership ends or begins. */
  reset(): void {
    this.#dispute = undefined;
    this.#ahead.clear();
  }
}

/**
 * How many of the newest effect hashes are kept, a power of two. Members that answer heartbeats are much
 * closer together than this.
 */
const HASHES_KEPT = 16_384;

/** The effect hashes of the newest applied entries, to compare with those of other members. */
export class EffectHistory {
  readonly #hashes = new Uint32Array(HASHES_KEPT);
  /** The first and last known index. There is none if `first` is greater than `last`. */
  #first = 1;
  #last = 0;

  /** The applied index and its hash. `undefined` before anything was applied. */
  get newest(): EffectDigest | undefined {
    return this.at(this.#last);
  }

  get lastIndex(): number {
    return this.#last;
  }

  /** Entries up to `last` were applied. `hashes` holds the hash after each of them. */
  applied(last: number, hashes: readonly number[]): void {
    const first = last - hashes.length + 1;
    if (first !== this.#last + 1) this.#first = first;
    hashes.forEach((hash, offset) => (this.#hashes[(first + offset) % HASHES_KEPT] = hash));
    this.#last = last;
    this.#first = Math.max(this.#first, last - HASHES_KEPT + 1);
  }

  /** Called after the state was replaced. The hashes before it are unknown. */
  restart(digest: EffectDigest): void {
    this.#first = digest.index;
    this.#last = digest.index;
    this.#hashes[digest.index % HASHES_KEPT] = digest.hash;
  }

  at(index: number): EffectDigest | undefined {
    if (index <= 0 || index < this.#first || index > this.#last) return undefined;
    return { index, hash: this.#hashes[index % HASHES_KEPT]! };
  }
}
