import {
  afterPrefix,
  concatBytes,
  copyBytes,
  equalBytes,
  readUint64,
  utf8,
  writeUint64,
  type Allocator,
} from "@quorate/base";
import { readLease, writeLease, type LeaseId } from "@quorate/lease";
import type { StateView } from "../columns";
import { QuotaAccount } from "./quota-account";
import { QUOTA_LIMIT_NAMES, type QuotaDefinition, type QuotaLimitName } from "./quota";

/*
 * The rows of quotas in `meta`. Numbers have 8 bytes, big endian.
 *
 *   "quotap", prefix     the seven limits (0: none), bytes, keys, peak bytes, overdraft, the number of history buckets, revision and bytes of
 *                        each bucket, and the first uncounted key, if there is one
 *   "quotau", user       the same
 *   "quotal", lease id   the name of the user against whose quota the lease counts
 */
const QUOTA_ROW_PREFIX = utf8("quota");
const ACCOUNT_ROW_PREFIXES = { prefix: utf8("quotap"), user: utf8("quotau") };
/** Begins the keys of the rows that record which user's quota a lease counts against. */
const OWNER_ROW_PREFIX = utf8("quotal");
/**
 * The numbers in a quota's row before its history buckets: the limits, four usage counters and the bucket
 * count.
 */
const FIXED_FIELD_COUNT = QUOTA_LIMIT_NAMES.length + 5;

/** The key range of all quota rows in `meta`. */
export const QUOTA_ROWS = { from: QUOTA_ROW_PREFIX, to: afterPrefix(QUOTA_ROW_PREFIX)! };

export function accountKey({ kind, name }: QuotaAccount, memory: Allocator): Uint8Array {
  const rowPrefix = ACCOUNT_ROW_PREFIXES[kind];
  const key = memory.allocate(rowPrefix.length + name.length);
  key.set(rowPrefix);
  key.set(name, rowPrefix.length);
  return key;
}

export function ownerKey(id: LeaseId): Uint8Array {
  const key = concatBytes([OWNER_ROW_PREFIX, new Uint8Array(8)]);
  writeLease(key, OWNER_ROW_PREFIX.length, id);
  return key;
}

export function encodeAccount(account: QuotaAccount, memory: Allocator): Uint8Array {
  const { limits, history, firstUncountedKey } = account;
  const row = memory.allocate(
    8 * (FIXED_FIELD_COUNT + history.flatBuckets.length) + (firstUncountedKey?.length ?? 0),
  );
  let offset = -8;
  for (const name of QUOTA_LIMIT_NAMES) writeUint64(row, (offset += 8), limits[name] ?? 0);
  writeUint64(row, (offset += 8), account.bytes);
  writeUint64(row, (offset += 8), account.keys);
  writeUint64(row, (offset += 8), account.peakBytes);
  writeUint64(row, (offset += 8), account.overdraft);
  writeUint64(row, (offset += 8), history.flatBuckets.length / 2);
  for (const bucketField of history.flatBuckets) writeUint64(row, (offset += 8), bucketField);
  if (firstUncountedKey !== undefined) row.set(firstUncountedKey, offset + 8);
  return row;
}

/**
 * Loads the quotas of one kind with their usage, sorted by name. The leases that count against them are not
 * loaded here.
 */
export function storedAccounts(view: StateView, kind: QuotaAccount["kind"]): QuotaAccount[] {
  const accounts: QuotaAccount[] = [];
  const rowPrefix = ACCOUNT_ROW_PREFIXES[kind];
  using rows = view.scan("meta", rowPrefix, afterPrefix(rowPrefix));
  for (let row = rows.next(); row !== undefined; row = rows.next())
    accounts.push(decodeAccount(kind, copyBytes(row.key.subarray(rowPrefix.length)), row.value));
  return accounts;
}

export function storedQuotas(view: StateView): QuotaDefinition[] {
  return [...storedAccounts(view, "prefix"), ...storedAccounts(view, "user")].map(
    ({ definition }) => definition,
  );
}

/** Decodes the quota that a row of `meta` defines. Returns `undefined` for any other row. */
export function tryDecodeQuotaRow(key: Uint8Array, row: Uint8Array): QuotaDefinition | undefined {
  const kind = (["prefix", "user"] as const).find((candidate) =>
    equalBytes(key.subarray(0, ACCOUNT_ROW_PREFIXES[candidate].length), ACCOUNT_ROW_PREFIXES[candidate]),
  );
  return (
    kind && decodeAccount(kind, copyBytes(key.subarray(ACCOUNT_ROW_PREFIXES[kind].length)), row).definition
  );
}

export function storedOwners(view: StateView): (readonly [id: LeaseId, user: Uint8Array])[] {
  const owners: [LeaseId, Uint8Array][] = [];
  using rows = view.scan("meta", OWNER_ROW_PREFIX, afterPrefix(OWNER_ROW_PREFIX));
  for (let row = rows.next(); row !== undefined; row = rows.next())
    owners.push([readLease(row.key, OWNER_ROW_PREFIX.length), copyBytes(row.value)]);
  return owners;
}

function decodeAccount(kind: QuotaAccount["kind"], name: Uint8Array, row: Uint8Array): QuotaAccount {
  let offset = -8;
  const readNumber = (): number => readUint64(row, (offset += 8));
  const limits: { [name in QuotaLimitName]?: number } = {};
  for (const limitName of QUOTA_LIMIT_NAMES) {
    const limit = readNumber();
    if (limit > 0) limits[limitName] = limit;
  }
  const account = new QuotaAccount(kind, name, limits);
  account.bytes = readNumber();
  account.keys = readNumber();
  account.peakBytes = readNumber();
  account.overdraft = readNumber();
  for (let bucketsLeft = readNumber(); bucketsLeft > 0; bucketsLeft -= 1)
    account.history.flatBuckets.push(readNumber(), readNumber());
  if (offset + 8 < row.length) account.firstUncountedKey = copyBytes(row.subarray(offset + 8));
  return account;
}
