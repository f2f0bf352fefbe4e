import type { MemberId } from "@quorate/raft";
import type { EffectDigest } from "@quorate/wire";
import { judgeHashes, type HashVerdict } from "./hash-verdict";

/**
 * A log index at which the members' effect hashes differ, and each member's hash at that index, as far as
 * known.
 */
interface HashDispute {
  readonly index: number;
  readonly hashes: Map<MemberId, number>;
  /** When the mismatch was first seen. */
  readonly since: number;
}

/**
 * On the leader, compares the effect hashes (hashes of all applied changes) that members report. Each member
 * reports the hash at its own applied index. The leader keeps its own hashes of all recent indexes, so it can
 * check each report. If a report differs, either of the two members may be wrong. So all voters are asked for
 * their hash at that index, and the majority decides.
 */
export class EffectComparison {
  readonly #ownMemberId: MemberId;
  /** The last hash reported by each member whose applied index is ahead of this member's. */
  readonly #hashesAheadOfOwnIndex = new Map<MemberId, EffectDigest>();
  #dispute: HashDispute | undefined;

  constructor(
    options: { readonly memberId: MemberId },
    private readonly dependencies: { readonly history: EffectHistory },
  ) {
    this.#ownMemberId = options.memberId;
  }

  /** When the current hash mismatch was first seen. `undefined` if there is no mismatch. */
  get disputedSince(): number | undefined {
    return this.#dispute?.since;
  }

  /** The index at which the members' hashes differ, for log messages. */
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
    const ownDigest = history.at(digest.index);
    if (ownDigest === undefined) {
      if (digest.index > history.lastIndex) this.#hashesAheadOfOwnIndex.set(from, digest);
      return undefined;
    }
    const agrees = ownDigest.hash === digest.hash;
    if (!agrees) {
      this.#dispute ??= {
        index: digest.index,
        hashes: new Map([[this.#ownMemberId, ownDigest.hash]]),
        since: now,
      };
    }
    if (this.#dispute?.index === digest.index) this.#dispute.hashes.set(from, digest.hash);
    return agrees;
  }

  /**
   * Removes and returns the reported hashes that can be compared now. Each was reported for an index that
   * this member had not applied at the time, but has applied since. The caller must pass them to `compare`
   * again.
   */
  takeComparable(): readonly (readonly [MemberId, EffectDigest])[] {
    if (this.#hashesAheadOfOwnIndex.size === 0) return [];
    const comparableDigests = [...this.#hashesAheadOfOwnIndex].filter(
      ([, { index }]) => index <= this.dependencies.history.lastIndex,
    );
    for (const [member] of comparableDigests) this.#hashesAheadOfOwnIndex.delete(member);
    return comparableDigests;
  }

  /** Decides which members are wrong in the current hash mismatch, from the hashes known so far. */
  judge(voters: readonly MemberId[]): HashVerdict {
    return this.#dispute === undefined ? { kind: "equal" } : judgeHashes(voters, this.#dispute.hashes);
  }

  /** Returns the voters whose hash at the disputed index is still unknown, each paired with that index. */
  missingHashes(voters: readonly MemberId[]): readonly (readonly [MemberId, number])[] {
    const dispute = this.#dispute;
    if (dispute === undefined) return [];
    return voters.filter((voter) => !dispute.hashes.has(voter)).map((voter) => [voter, dispute.index]);
  }

  /** Forgets the current hash mismatch. If a member still differs, its next report opens a new dispute. */
  closeDispute(): void {
    this.#dispute = undefined;
  }

  /** Called when a leadership ends or begins. */
  reset(): void {
    this.#dispute = undefined;
    this.#hashesAheadOfOwnIndex.clear();
  }
}

/**
 * How many of the newest effect hashes are kept; a power of two. That is enough to check any responsive
 * member, because the applied indexes of such members differ by far less.
 */
const HASHES_KEPT = 16_384;

/** The effect hashes of the newest applied entries, to compare with those of other members. */
export class EffectHistory {
  readonly #hashes = new Uint32Array(HASHES_KEPT);
  /**
   * The first and last index with a known hash. No hash is known if `#firstIndex` is greater than
   * `#lastIndex`.
   */
  #firstIndex = 1;
  #lastIndex = 0;

  /** The applied index and its hash. `undefined` before anything was applied. */
  get newest(): EffectDigest | undefined {
    return this.at(this.#lastIndex);
  }

  get lastIndex(): number {
    return this.#lastIndex;
  }

  /**
   * Records the hash after each newly applied entry. `lastIndex` is the index of the last of these entries.
   */
  applied(lastIndex: number, hashes: readonly number[]): void {
    const firstIndex = lastIndex - hashes.length + 1;
    if (firstIndex !== this.#lastIndex + 1) this.#firstIndex = firstIndex;
    hashes.forEach((hash, offset) => (this.#hashes[(firstIndex + offset) % HASHES_KEPT] = hash));
    this.#lastIndex = lastIndex;
    this.#firstIndex = Math.max(this.#firstIndex, lastIndex - HASHES_KEPT + 1);
  }

  /**
   * Restarts the history at `digest`, after the state was opened or replaced. The hashes of earlier indexes
   * are unknown.
   */
  restart(digest: EffectDigest): void {
    this.#firstIndex = digest.index;
    this.#lastIndex = digest.index;
    this.#hashes[digest.index % HASHES_KEPT] = digest.hash;
  }

  at(index: number): EffectDigest | undefined {
    if (index <= 0 || index < this.#firstIndex || index > this.#lastIndex) return undefined;
    return { index, hash: this.#hashes[index % HASHES_KEPT]! };
  }
}
