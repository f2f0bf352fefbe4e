import type { ChangeCounts, Event, WriteSession } from "@quorate/mvcc";
import type { Membership } from "./membership/membership";
import type { ApplyResult, CommandOutcome, LeaseChange } from "./types";

/**
 * The result of an apply batch.
 *
 * This is a class, not an object literal with getters, because V8 creates a hidden class for each such
 * literal. The hidden class would keep everything that the getters reference in memory until the next full
 * garbage collection.
 */
export class AppliedBatch implements ApplyResult {
  readonly outcomes: readonly (readonly CommandOutcome[])[];
  readonly costs: ApplyResult["costs"];
  readonly hasSteps: boolean;
  readonly leases: readonly LeaseChange[];
  readonly effectHashes: readonly number[];
  readonly counts: ChangeCounts;
  readonly membership: Membership | undefined;
  readonly #session: WriteSession;

  constructor(
    {
      outcomes,
      costs,
      leases,
      effectHashes,
      membership,
    }: Pick<ApplyResult, "outcomes" | "costs" | "leases" | "effectHashes" | "membership">,
    session: WriteSession,
  ) {
    this.outcomes = outcomes;
    this.costs = costs;
    this.hasSteps = session.hasSteps;
    this.leases = leases;
    this.effectHashes = effectHashes;
    this.counts = session.counts;
    this.membership = membership;
    this.#session = session;
  }

  get changedPrefixes(): ApplyResult["changedPrefixes"] {
    return this.#session.changedPrefixes;
  }

  get supersededRows(): ApplyResult["supersededRows"] {
    return this.#session.supersededRows;
  }

  get events(): readonly Event[] {
    return this.#session.events;
  }
}
