import { isMajority } from "@quorate/quorum";
import type { Configuration, MemberId } from "@quorate/raft";

/**
 * Decides when a removed member may end. It must not end as soon as it knows of its removal. A configuration
 * counts once it is *applied*. Members that have not applied it yet, or lost it in a crash, still need this
 * vote to elect a leader. So this member keeps voting until a majority of the remaining voters have applied
 * its removal. It asks them until then.
 */
export class RemovalHandshake {
  readonly #memberId: MemberId;
  readonly #confirmedBy = new Set<MemberId>();
  #voters: readonly MemberId[] = [];
  #removed = false;
  #retired = false;

  constructor(
    options: { readonly memberId: MemberId },
    private readonly dependencies: {
      /**
       * Asks a member whether it has applied the removal of this one. The response arrives through `confirm`.
       */
      readonly queryRemoval: (member: MemberId) => void;
      /** Called when no election needs the vote of this member any more, once at most. */
      readonly retire: (why: string) => void;
    },
  ) {
    this.#memberId = options.memberId;
  }

  /** @param removed Whether this member was removed. */
  configurationApplied(configuration: Configuration, removed: boolean): void {
    this.#voters = configuration.incoming.filter((id) => id !== this.#memberId);
    this.#removed = removed;
    this.tick();
  }

  /** Records that the member `by` has applied the removal of this member. */
  confirm(by: MemberId): void {
    this.#confirmedBy.add(by);
    const confirmed = this.#voters.filter((id) => this.#confirmedBy.has(id)).length;
    if (this.#retired || !isMajority(confirmed, this.#voters.length)) return;
    this.#retired = true;
    this.dependencies.retire(`${confirmed} of ${this.#voters.length} other voters have applied its removal`);
  }

  tick(): void {
    if (!this.#removed || this.#retired) return;
    for (const voter of this.#voters)
      if (!this.#confirmedBy.has(voter)) this.dependencies.queryRemoval(voter);
  }
}
