import {
  afterPrefix,
  concatBytes,
  copyOf,
  equalBytes,
  readUint64,
  utf8,
  writeUint64,
  type Allocator,
} from "@quorate/base";
import { readLease, writeLease, type LeaseId } from "@quorate/lease";
import type { StateView } from "../columns";
import { Account } from "./account";
import { QUOTA_LIMIT_NAMES, type QuotaDefinition, type QuotaLimitName } from "./quota";

/*
 * The rows of quotas in `meta`. Numbers have 8 bytes, big endian.
 *
 *   "quotap", prefix     the seven limits (0: none), bytes, keys, peak bytes, overdraft, the number of marks, revision and bytes of
 *                        each mark, and the first uncounted key, if there is one
 *   "quotau", user       the same
 *   "quotal", lease id   the name of the user against whose quota the lease counts
 */
const ALL = utf8("quota");
const ACCOUNTS = { prefix: utf8("quotap"), user: utf8("quotau") };
const OWNERS = utf8("quotal");
const FIXED_NUMBERS = QUOTA_LIMIT_NAMES.length + 5;

export const QUOTA_ROWS = { from: ALL, to: afterPrefix(ALL)! };

export function accountKey({ kind, name }: Account, memory: Allocator): Uint8Array {
  const start = ACCOUNTS[kind];
  const key = memory.take(start.length + name.length);
  key.set(start);
  key.set(name, start.length);
  return key;
}

export function ownerKey(id: LeaseId): Uint8Array {
  const key = concatBytes([OWNERS, new Uint8Array(8)]);
  writeLease(key, OWNERS.length, id);
  return key;
}

export function encodeAccount(account: Account, memory: Allocator): Uint8Array {
  const { limits, history, uncounted } = account;
  const row = memory.take(8 * (FIXED_NUMBERS + history.numbers.length) + (uncounted?.length ?? 0));
  let at = -8;
  for (const name of QUOTA_LIMIT_NAMES) writeUint64(row, (at += 8), limits[name] ?? 0);
  writeUint64(row, (at += 8), account.bytes);
  writeUint64(row, (at += 8), account.keys);
  writeUint64(row, (at += 8), account.peakBytes);
  writeUint64(row, (at += 8), account.overdraft);
  writeUint64(row, (at += 8), history.numbers.length / 2);
  for (const number of history.numbers) writeUint64(row, (at += 8), number);
  if (uncounted !== undefined) row.set(uncounted, at + 8);
  return row;
}

/** In the order of their names. They have no leases yet. */
export function storedAccounts(view: StateView, kind: Account["kind"]): Account[] {
  const accounts: Account[] = [];
  const start = ACCOUNTS[kind];
  using rows = view.scan("meta", start, afterPrefix(start));
  for (let row = rows.next(); row !== undefined; row = rows.next())
    accounts.push(accountOf(kind, copyOf(row.key.subarray(start.length)), row.value));
  return accounts;
}

export function storedQuotas(view: StateView): QuotaDefinition[] {
  return [...storedAccounts(view, "prefix"), ...storedAccounts(view, "user")].map(
    ({ definition }) => definition,
  );
}

/** @returns `undefined` for a row of `meta` that defines no quota. */
export function quotaInRow(key: Uint8Array, row: Uint8Array): QuotaDefinition | undefined {
  const kind = (["prefix", "user"] as const).find((one) =>
    equalBytes(key.subarray(0, ACCOUNTS[one].length), ACCOUNTS[one]),
  );
  return kind && accountOf(kind, copyOf(key.subarray(ACCOUNTS[kind].length)), row).definition;
}

export function storedOwners(view: StateView): (readonly [id: LeaseId, user: Uint8Array])[] {
  const owners: [LeaseId, Uint8Array][] = [];
  using rows = view.scan("meta", OWNERS, afterPrefix(OWNERS));
  for (let row = rows.next(); row !== undefined; row = rows.next())
    owners.push([readLease(row.key, OWNERS.length), copyOf(row.value)]);
  return owners;
}

function accountOf(kind: Account["kind"], name: Uint8Array, row: Uint8Array): Account {
  let at = -8;
  const next = (): number => readUint64(row, (at += 8));
  const limits: { [name in QuotaLimitName]?: number } = {};
  for (const limitName of QUOTA_LIMIT_NAMES) {
    const limit = next();
    if (limit > 0) limits[limitName] = limit;
  }
  const account = new Account(kind, name, limits);
  account.bytes = next();
  account.keys = next();
  account.peakBytes = next();
  account.overdraft = next();
  for (let left = next(); left > 0; left -= 1) account.history.numbers.push(next(), next());
  if (at + 8 < row.length) account.uncounted = copyOf(row.subarray(at + 8));
  return account;
}
