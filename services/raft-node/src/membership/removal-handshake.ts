import { isMajority } from "@quorate/quorum";
import type { Configuration, MemberId } from "@quorate/raft";

/**
 * Decides when a removed member may exit. The member must not exit as soon as it learns of its removal,
 * because a configuration takes effect only once it is *applied*. Members that have not applied the removal
 * yet, or have lost it in a crash, still need this member's vote to elect a leader. So this member keeps
 * voting, and polls the remaining voters, until a majority of them have applied its removal.
 */
export class RemovalHandshake {
  readonly #memberId: MemberId;
  readonly #confirmedBy = new Set<MemberId>();
  #remainingVoters: readonly MemberId[] = [];
  #isRemoved = false;
  #hasCalledRetire = false;

  constructor(
    options: { readonly memberId: MemberId },
    private readonly dependencies: {
      /**
       * Asks another member whether it has applied the removal of this member. The response arrives through
       * `confirm`.
       */
      readonly queryRemoval: (member: MemberId) => void;
      /**
       * Called at most once, when no election needs this member's vote any more, so that the process may
       * exit.
       */
      readonly retire: (why: string) => void;
    },
  ) {
    this.#memberId = options.memberId;
  }

  /** @param isRemoved Whether this member was removed. */
  configurationApplied(configuration: Configuration, isRemoved: boolean): void {
    this.#remainingVoters = configuration.incoming.filter((id) => id !== this.#memberId);
    this.#isRemoved = isRemoved;
    this.tick();
  }

  /** Records that another member has applied the removal of this member. */
  confirm(confirmingMember: MemberId): void {
    this.#confirmedBy.add(confirmingMember);
    const confirmationCount = this.#remainingVoters.filter((id) => this.#confirmedBy.has(id)).length;
    if (this.#hasCalledRetire || !isMajority(confirmationCount, this.#remainingVoters.length)) return;
    this.#hasCalledRetire = true;
    this.dependencies.retire(
      `${confirmationCount} of ${this.#remainingVoters.length} other voters have applied its removal`,
    );
  }

  tick(): void {
    if (!this.#isRemoved || this.#hasCalledRetire) return;
    for (const voter of this.#remainingVoters)
      if (!this.#confirmedBy.has(voter)) this.dependencies.queryRemoval(voter);
  }
}
