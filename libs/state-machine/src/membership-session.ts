import { EMPTY_BYTES } from "@quorate/base";
import { CLUSTER_VERSION_MAX } from "./cluster-version";
import type { CommandOutcome } from "./types";
import type { StateBatch } from "./columns";
import { changeMembership } from "./membership/change-membership";
import type { Membership, MembershipRequest } from "./membership/membership";
import { encodeMembership, storeMembership } from "./membership/membership-row";

/** The membership during one apply batch. */
export class MembershipSession {
  #membership: Membership;
  #hadCommand = false;
  #changed = false;
  #changedInEntry = false;

  constructor(
    membership: Membership,
    private readonly clusterVersionMax = CLUSTER_VERSION_MAX,
  ) {
    this.#membership = membership;
  }

  get membership(): Membership {
    return this.#membership;
  }

  /** The membership if the batch had a command about it, even a refused one. */
  get reported(): Membership | undefined {
    return this.#hadCommand ? this.#membership : undefined;
  }

  run(request: MembershipRequest): CommandOutcome {
    this.#hadCommand = true;
    const result = changeMembership(this.#membership, request, this.clusterVersionMax);
    if (!result.ok) return result;
    if (result.membership !== this.#membership) {
      this.#changedInEntry = true;
      this.#changed = true;
    }
    this.#membership = result.membership;
    return { ok: true, response: { kind: "membership", response: { membership: result.membership } } };
  }

  /** Records that a client has written for the first time since a recovery. */
  markUsed(): void {
    this.#membership = { ...this.#membership, isUnused: undefined };
    this.#changedInEntry = true;
    this.#changed = true;
    this.#hadCommand = true;
  }

  /**
   * Returns the encoded membership for the effect hash if the current entry has changed it. It lacks
   * `jumpAbove`, the one field in which members may differ.
   */
  takeEffects(): Uint8Array {
    const changed = this.#changedInEntry;
    this.#changedInEntry = false;
    return changed ? encodeMembership({ ...this.#membership, jumpAbove: undefined }) : EMPTY_BYTES;
  }

  flush(batch: StateBatch): void {
    if (this.#changed) storeMembership(batch, this.#membership);
  }
}
