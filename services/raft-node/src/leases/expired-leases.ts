import type { AppliedPosition, LeaseChange } from "@quorate/state-machine";
import type { ExpiredLease, ExpiredLeaseList } from "@quorate/wire";

/** How many expired leases a member remembers. Gateways with an audit log poll them every second. */
const REMEMBERED_LEASES_MAX = 10_000;

/**
 * The most recently expired leases. A gateway must record expiries in its audit log, but sees no request for
 * them, so it polls this list.
 */
export class ExpiredLeases {
  #leases: ExpiredLease[] = [];
  /** The log index of the newest expiry that was dropped from the list. */
  #forgottenUpToIndex = 0;

  applied({ index }: AppliedPosition, changes: readonly LeaseChange[]): void {
    for (const change of changes) {
      if (change.kind !== "ended" || change.expiredAt === undefined) continue;
      this.#leases.push({ id: change.id, revision: change.expiredAt, index });
    }
    if (this.#leases.length <= REMEMBERED_LEASES_MAX) return;
    // Drop half of the remembered leases at once, so that a flood of expiries doesn't shift the array each
    // time.
    const droppedLeases = this.#leases.splice(0, this.#leases.length - REMEMBERED_LEASES_MAX / 2);
    this.#forgottenUpToIndex = droppedLeases.at(-1)!.index;
  }

  /** Returns the leases that expired after the log entry `index`. */
  expiredAfter(index: number): ExpiredLeaseList {
    return {
      leases: this.#leases.filter((lease) => lease.index > index),
      forgottenUpTo: this.#forgottenUpToIndex,
    };
  }
}
