/**
 * Keeps a repeated `quorate site failover` from leaving two clusters.
 *
 * The source of a failover is silent while it starts again, and it may die there. Nobody else knows whether it has written its entry. So
 * before it begins, every member that answers agrees to that source, and to the cluster id that the source has offered. For a minute they
 * agree to no other source. After that the id counts as *abandoned*, and the next failover replaces that cluster too, in case it exists.
 *
 * An offer ends before any agreement to it does. So two clusters never replace each other.
 */
import type { Instant } from "@quorate/base";
import { FAILOVER_ORDER_MS } from "@quorate/lifecycle";
import type { MemberId } from "@quorate/raft";

export interface ProposedFailover {
  readonly source: MemberId;
  readonly clusterId: bigint;
}

/** The source gets its order a few seconds after the agreement. */
const AGREEMENT_MS = FAILOVER_ORDER_MS + 5000;

/** What one member has offered and agreed to, since its start. */
export class FailoverAgreements {
  /** The newest comes first. */
  readonly #agreed: (ProposedFailover & { readonly at: Instant })[] = [];
  #offer: { readonly clusterId: bigint; readonly at: Instant } | undefined;

  constructor(private readonly drawId: () => bigint) {}

  /** Returns the id of the cluster that this member would begin. */
  offer(now: Instant): bigint {
    if (this.#offer === undefined || now - this.#offer.at >= FAILOVER_ORDER_MS / 2)
      this.#offer = { clusterId: this.drawId(), at: now };
    return this.#offer.clusterId;
  }

  isOffered(clusterId: bigint, now: Instant): boolean {
    return this.#offer?.clusterId === clusterId && now - this.#offer.at < FAILOVER_ORDER_MS;
  }

  /** Returns the only source to which this member may agree now. `undefined`: any. */
  source(now: Instant): MemberId | undefined {
    return this.#agreed.find(({ at }) => now - at < AGREEMENT_MS)?.source;
  }

  /** @returns False if this member has agreed to another source. */
  agree(proposed: ProposedFailover, now: Instant): boolean {
    if ((this.source(now) ?? proposed.source) !== proposed.source) return false;
    this.#agreed.unshift({ ...proposed, at: now });
    return true;
  }

  abandoned(now: Instant): bigint[] {
    return this.#agreed.filter(({ at }) => now - at >= AGREEMENT_MS).map(({ clusterId }) => clusterId);
  }
}
