import type { AccessControl, Caller } from "@quorate/auth";
import { afterPrefix, compareBytes, concatBytes, EMPTY_BYTES, equalBytes, utf8 } from "@quorate/base";
import type { StoreRevisions } from "@quorate/mvcc";
import type { QuotaAccount } from "./quota-account";
import type { PrefixTable } from "./prefix-table";
import { isLiveQuota, type Quota, type QuotaPage, type QuotaQuery } from "./quota";

/** The maximum number of quotas on one page of a listing. */
export const PAGE_QUOTAS_MAX = 1000;
/** A page of quotas ends early once the total length of its prefixes and user names reaches this limit. */
const PAGE_BYTES_MAX = 192 * 1024;
/**
 * The first byte of a page token (`from` and `next`), by kind of quota. The rest of the token is the prefix
 * or the user name.
 */
const PAGE_TOKEN_TAGS = { prefix: 1, user: 2 } as const;

/** All quotas with their usage, by key prefix and by user name. */
export interface Accounts {
  readonly prefixes: PrefixTable<QuotaAccount>;
  readonly users: PrefixTable<QuotaAccount>;
}

export interface QuotaRequester {
  readonly access: AccessControl;
  readonly caller: Caller | undefined;
}

/** Lists the quotas that match the query and that the caller may see. */
export function quotaPage(
  accounts: Accounts,
  query: QuotaQuery,
  requester: QuotaRequester,
  revisions: StoreRevisions,
): QuotaPage {
  const limit = query.limit > 0 ? Math.min(query.limit, PAGE_QUOTAS_MAX) : PAGE_QUOTAS_MAX;
  const quotas: Quota[] = [];
  let bytes = 0;
  for (const account of matchingAccounts(accounts, query)) {
    if (query.isLiveOnly ? !isLiveQuota(account.limits) : !maySee(requester, account)) continue;
    if (quotas.length === limit || bytes >= PAGE_BYTES_MAX) {
      const next = concatBytes([Uint8Array.of(PAGE_TOKEN_TAGS[account.kind]), account.name]);
      return { revision: revisions.revision, quotas, next };
    }
    quotas.push(account.toQuota(revisions.compactRevision));
    bytes += account.name.length;
  }
  return { revision: revisions.revision, quotas, next: EMPTY_BYTES };
}

function* matchingAccounts(
  { prefixes, users }: Accounts,
  { prefix, user, from }: QuotaQuery,
): Generator<QuotaAccount> {
  const selectsAllQuotas = prefix.length === 0 && user === "";
  const startsAtUserQuotas = from[0] === PAGE_TOKEN_TAGS.user;
  const firstName = from.subarray(1);
  if (!startsAtUserQuotas && (selectsAllQuotas || prefix.length > 0))
    for (const account of prefixes.from(compareBytes(firstName, prefix) > 0 ? firstName : prefix)) {
      if (!equalBytes(account.name.subarray(0, prefix.length), prefix)) break;
      yield account;
    }
  const userAccount = users.get(utf8(user));
  if (selectsAllQuotas) yield* users.from(startsAtUserQuotas ? firstName : EMPTY_BYTES);
  else if (userAccount !== undefined) yield userAccount;
}

function maySee({ access, caller }: QuotaRequester, { kind, name }: QuotaAccount): boolean {
  if (access.checkRoot(caller) === undefined) return true;
  if (kind === "user") return equalBytes(name, utf8(caller?.user ?? ""));
  const range = { key: name, rangeEnd: afterPrefix(name) ?? Uint8Array.of(0) };
  return access.checkRead(caller, range) === undefined;
}
