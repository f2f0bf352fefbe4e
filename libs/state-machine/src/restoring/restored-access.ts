import { INITIAL_AUTH_STATE, type AuthState } from "@quorate/auth";
import { tryDecodeAuthRow, storeAuth } from "../auth-row";
import type { QuotaDefinition } from "../quotas/quota";
import { QUOTA_ROWS, tryDecodeQuotaRow } from "../quotas/quota-rows";
import { storeUncountedQuotas } from "./restored-quotas";
import type { RestoredRows, RestoringStore } from "./restoring-store";

/** The users, roles and quotas of a store. Unlike keys, these have no older versions. */
export interface AuthAndQuotas {
  readonly auth: AuthState;
  readonly quotas: readonly QuotaDefinition[];
}

export const NO_AUTH_OR_QUOTAS: AuthAndQuotas = { auth: INITIAL_AUTH_STATE, quotas: [] };

/**
 * Adds the users, roles and quotas from some rows of `meta`.
 *
 * @throws {UnsupportedVersionError} A newer build wrote them.
 */
export function withAccessRows(access: AuthAndQuotas, { keys, values }: RestoredRows): AuthAndQuotas {
  const [auth = access.auth] = keys.flatMap((key, index) => tryDecodeAuthRow(key, values[index]!) ?? []);
  const quotas = keys.flatMap((key, index) => tryDecodeQuotaRow(key, values[index]!) ?? []);
  return { auth, quotas: [...access.quotas, ...quotas] };
}

/**
 * Replaces the store's users, roles and quotas. The quotas must be counted afterwards. The restored leases
 * then count against no user's quota.
 */
export function replaceAccess(store: RestoringStore, { auth, quotas }: AuthAndQuotas): void {
  store.clearRange("meta", QUOTA_ROWS.from, QUOTA_ROWS.to);
  const batch = store.batch();
  storeAuth(batch, auth);
  storeUncountedQuotas(batch, quotas);
  batch.write({ sync: false });
}
