import { NO_AUTH, type AuthState } from "@quorate/auth";
import { authInRow, storeAuth } from "../auth-row";
import type { QuotaDefinition } from "../quotas/quota";
import { QUOTA_ROWS, quotaInRow } from "../quotas/quota-rows";
import { storeUncounted } from "./restored-quotas";
import type { RestoredRows, RestoringStore } from "./restoring-store";

/** Who may do what, and how much: users, roles and quotas. They have no history. */
export interface Access {
  readonly auth: AuthState;
  readonly quotas: readonly QuotaDefinition[];
}

export const NO_ACCESS: Access = { auth: NO_AUTH, quotas: [] };

/** Adds what some rows of `meta` say. @throws {UnsupportedVersionError} A newer build wrote them. */
export function withAccessRows(access: Access, { keys, values }: RestoredRows): Access {
  const [auth = access.auth] = keys.flatMap((key, at) => authInRow(key, values[at]!) ?? []);
  const quotas = keys.flatMap((key, at) => quotaInRow(key, values[at]!) ?? []);
  return { auth, quotas: [...access.quotas, ...quotas] };
}

/** The quotas must be counted afterwards. The restored leases then count against no user's. */
export function replaceAccess(store: RestoringStore, { auth, quotas }: Access): void {
  store.clearRange("meta", QUOTA_ROWS.from, QUOTA_ROWS.to);
  const batch = store.batch();
  storeAuth(batch, auth);
  storeUncounted(batch, quotas);
  batch.write({ sync: false });
}
