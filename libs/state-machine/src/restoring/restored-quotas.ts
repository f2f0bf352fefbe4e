import { ScratchMemory, utf8 } from "@quorate/base";
import type { Revision } from "@quorate/mvcc";
import type { StateBatch } from "../columns";
import { QuotaAccount } from "../quotas/quota-account";
import type { QuotaDefinition } from "../quotas/quota";
import { accountKey, encodeAccount, storedAccounts } from "../quotas/quota-rows";
import { STEP_ROWS, type RestoringStore } from "./restoring-store";

/**
 * Recounts the usage of all prefixes. A backup has the usage as of its end, but the restored keys may be
 * those of an earlier revision.
 */
export function* recountQuotas(store: RestoringStore, revision: Revision): Generator<void, void> {
  const keyScratch = new ScratchMemory();
  const rowScratch = new ScratchMemory();
  const batch = store.batch();
  for (const account of storedAccounts(store, "prefix")) {
    account.resetCounts();
    do yield void account.count(store, STEP_ROWS);
    while (account.firstUncountedKey !== undefined);
    account.history.dropAfter(revision);
    batch.put("meta", accountKey(account, keyScratch), encodeAccount(account, rowScratch));
  }
  batch.write({ sync: false });
}

/**
 * Stores quotas without their usage. The first leader then starts counting the keys of each prefix, as for a
 * new quota.
 */
export function storeUncountedQuotas(batch: StateBatch, quotas: readonly QuotaDefinition[]): void {
  const keyScratch = new ScratchMemory();
  const rowScratch = new ScratchMemory();
  for (const { prefix, user, limits } of quotas) {
    const account =
      user === "" ? new QuotaAccount("prefix", prefix, limits) : new QuotaAccount("user", utf8(user), limits);
    if (user === "") account.resetCounts();
    batch.put("meta", accountKey(account, keyScratch), encodeAccount(account, rowScratch));
  }
}
