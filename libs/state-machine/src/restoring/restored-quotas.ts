import { ScratchMemory } from "@quorate/base";
import type { Revision } from "@quorate/mvcc";
import { accountKey, encodeAccount, storedAccounts } from "../quotas/quota-rows";
import type { RestoringStore } from "./restoring-store";

/** Counts the use of all prefixes again. A backup has it as of its end, and the keys may be those of an earlier revision. */
export function recountQuotas(store: RestoringStore, revision: Revision): void {
  const [keys, rows] = [new ScratchMemory(), new ScratchMemory()];
  const batch = store.batch();
  for (const account of storedAccounts(store, "prefix")) {
    account.uncount();
    account.count(store, Infinity);
    account.history.dropAfter(revision);
    batch.put("meta", accountKey(account, keys), encodeAccount(account, rows));
  }
  batch.write({ sync: false });
}
