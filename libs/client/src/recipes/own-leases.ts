import type { Lease } from "../kv/lease";
import { repeat } from "../calls/repeat";
import type { ClaimOptions, ClaimSource, ClaimStart } from "./claim-source";
import type { RecipeDependencies } from "./recipe-dependencies";
import { RepeatingStore } from "./repeating-store";

/** The longest wait for a lease, so that a call fails if the cluster can't be reached at all. */
const GRANT_MS = 5000;

/**
 * Gives each claim a lease of its own. So a call whose response was lost can be repeated: the second attempt finds the key of the
 * first one. A first attempt that arrives after the claim has ended fails, because its lease was revoked.
 */
export class OwnLeases implements ClaimSource {
  constructor(private readonly dependencies: RecipeDependencies) {}

  async start({ ttlSeconds, signal }: ClaimOptions): Promise<ClaimStart> {
    const { client, clock } = this.dependencies;
    const options = signal === undefined ? {} : { signal };
    // It is safe to repeat: a lease whose response was lost has no keys and expires.
    const grant = (): Promise<Lease> => client.lease(ttlSeconds, options);
    const lease = await repeat(grant, { clock, signal, forMs: GRANT_MS });
    return {
      lease,
      keySuffix: "",
      store: (giveUp) => new RepeatingStore(giveUp, this.dependencies),
    };
  }
}
