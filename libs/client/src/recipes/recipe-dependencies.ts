import type { Clock } from "@quorate/base";
import type { KeyRange } from "../values/key-range";
import type { KeySpace } from "../kv/key-space";
import type { Lease } from "../kv/lease";
import type { CallOptions } from "../calls/pending-call";
import type { RangeOptions } from "../kv/requests";
import type { RangeResult, TransactionResult } from "../values/results";
import type { TransactionBuilder } from "../kv/transaction";
import type { Watch, WatchOptions } from "../watch/watch";
import type { ClaimSource } from "./claim-source";
import { LEASE_SECONDS, type OptionsOf } from "../calls/options";

export const RECIPE_OPTIONS = {
  /**
   * Seconds until a lock or a leadership is free again after its holder died. Default: 10. The cluster raises
   * a lower value to its minimum lease TTL.
   */
  ttlSeconds: LEASE_SECONDS,
};
export type RecipeOptions = OptionsOf<typeof RECIPE_OPTIONS>;

/** The methods of `QuorateClient` that locks and elections use. */
export interface RecipeClient {
  lease(ttlSeconds: number, options?: CallOptions): Promise<Lease>;
  range(range: KeyRange, options?: RangeOptions & CallOptions): Promise<RangeResult>;
  txn(): TransactionBuilder<CallOptions, TransactionResult>;
  watch(ranges: KeyRange | readonly KeyRange[], options?: WatchOptions): Watch;
}

/** What the recipes (locks and elections) need from the client. */
export interface RecipeDependencies {
  readonly client: RecipeClient;
  readonly clock: Clock;
  /** @internal The namespace of `client`. */
  readonly keySpace?: KeySpace | undefined;
  /**
   * @internal Returns the error with which the connection has closed for good, or `undefined` if there is
   *   none.
   */
  readonly failure?: (() => Error | undefined) | undefined;
  /** Provides the lease for each claim (a lock or a leadership). Default: each claim gets its own lease. */
  readonly claims?: ClaimSource;
}
