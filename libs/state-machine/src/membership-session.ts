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
  #mustReportToRaft = false;
  #changedInBatch = false;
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

  /**
   * The membership to report to the Raft core. Set if the batch had a membership command, even one that was
   * refused.
   */
  get reported(): Membership | undefined {
    return this.#mustReportToRaft ? this.#membership : undefined;
  }

  run(request: MembershipRequest): CommandOutcome {
    this.#mustReportToRaft = true;
    const result = changeMembership(this.#membership, request, this.clusterVersionMax);
    if (!result.ok) return result;
    if (result.membership !== this.#membership) {
      this.#changedInEntry = true;
      this.#changedInBatch = true;
    }
    this.#membership = result.membership;
    return { ok: true, response: { kind: "membership", response: { membership: result.membership } } };
  }

  /** Records the first write of a client since the cluster was recovered. */
  markUsed(): void {
    this.#membership = { ...this.#membership, isUnused: undefined };
    this.#changedInEntry = true;
    this.#changedInBatch = true;
    this.#mustReportToRaft = true;
  }

  /**
   * Returns the encoded membership as input for the effect hash, if the current entry has changed the
   * membership. The encoding omits `jumpAbove` (the floor of a pending revision jump), because it is the only
   * field in which members may differ.
   */
  takeEffects(): Uint8Array {
    const changed = this.#changedInEntry;
    this.#changedInEntry = false;
    return changed ? encodeMembership({ ...this.#membership, jumpAbove: undefined }) : EMPTY_BYTES;
  }

  flush(batch: StateBatch): void {
    if (this.#changedInBatch) storeMembership(batch, this.#membership);
  }
}
