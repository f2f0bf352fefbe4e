import type { AuthError, AuthState } from "@quorate/auth";
import { copyOf, crc32, EMPTY_BYTES, ScratchMemory, utf8 } from "@quorate/base";
import type { LeaseId } from "@quorate/lease";
import type { KeySizes, ReadView, Revision, StoreRevisions } from "@quorate/mvcc";
import type { StateBatch, StateView } from "../columns";
import { Account } from "./account";
import { PrefixTable } from "./prefix-table";
import {
  appliedLimits,
  faultOfQuotaCommand,
  liveDigestOf,
  QUOTAS_MAX,
  VERSION_BYTES,
  type Quota,
  type QuotaCommand,
  type QuotaDefinition,
  type QuotaError,
  type QuotaExceededError,
  type QuotaSubject,
} from "./quota";
import { accountKey, encodeAccount, ownerKey, storedAccounts, storedOwners } from "./quota-rows";
import type { CheckedStore } from "./write-check";

/** The keys that one command counts, which takes some milliseconds. Another number needs a new cluster version. */
export const COUNTED_ROWS = 4000;

/** Memory for a row on its way into a hash or a batch. */
const KEYS = new ScratchMemory();
const ROWS = new ScratchMemory();

/** The quotas and their use. They are replicated state, and all are kept in memory. docs/internals/quotas.md explains them. */
export class Quotas implements KeySizes {
  readonly prefixes = new PrefixTable<Account>();
  readonly users = new PrefixTable<Account>();
  /** The sum of `liveDigestOf` over all quotas. */
  liveDigest = 0;
  /** A compaction up to here gives room to the prefixes that are short of it for history. It is advice, and members may differ. */
  reliefRevision = 0 as Revision;
  readonly #owners = new Map<LeaseId, Account>();
  readonly #counting = new Set<Account>();
  /** A hash of the changes by the current entry; 0 without any. */
  #entryHash = 0;
  /** What the batch has changed. */
  readonly #changed = new Set<Account>();
  readonly #changedOwners = new Set<LeaseId>();
  readonly #removed = new Set<Account>();

  constructor(
    view: StateView,
    compactRevision: Revision,
    private readonly countedRows = COUNTED_ROWS,
  ) {
    for (const account of [...storedAccounts(view, "prefix"), ...storedAccounts(view, "user")]) {
      this.#tableOf(account).set(account.name, account);
      this.liveDigest += liveDigestOf(account.definition);
      if (account.uncounted !== undefined) this.#counting.add(account);
      this.#noteRelief(account, compactRevision);
    }
    for (const [id, user] of storedOwners(view)) this.#own(id, this.users.get(user)!);
  }

  /** True while some prefix needs more "count" commands. */
  get isCounting(): boolean {
    return this.#counting.size > 0;
  }

  /** @returns The quota that was set. */
  change(
    command: QuotaCommand,
    store: CheckedStore,
    auth: AuthState,
  ): Quota | QuotaError | AuthError | undefined {
    const why = faultOfQuotaCommand(command);
    if (why !== undefined) return { code: "quota-invalid", why };
    if (command.action === "count") return void this.#count(store.view);
    const known = this.#find(command);
    if (command.action === "remove") {
      if (known !== undefined) return void this.#remove(known);
      return { code: "quota-not-found", prefix: copyOf(command.prefix), user: command.user };
    }
    if (command.user !== "" && !auth.users.has(command.user)) return { code: "user-not-found" };
    if (known === undefined && this.prefixes.size + this.users.size >= QUOTAS_MAX)
      return { code: "too-many-quotas" };
    return this.#set(known ?? this.#open(command, store.view), command).quota(store.compactRevision);
  }

  userDeleted(user: string): void {
    const account = this.users.get(utf8(user));
    if (account !== undefined) this.#remove(account);
  }

  resized(key: Uint8Array, before: number, after: number, at: StoreRevisions): void {
    for (let entry = this.prefixes.innermost(key); entry !== undefined; entry = entry.outer) {
      const account = entry.value;
      account.resized(key, before, after);
      if (before > 0)
        account.history.add((at.revision + 1) as Revision, before + VERSION_BYTES, at.compactRevision);
      // Hashing the whole row would cost as much as the put.
      const { bytes, keys, overdraft, history } = account;
      this.#entryHash = mixed(
        mixed(mixed(this.#entryHash, bytes), keys),
        overdraft + history.bytesAfter(at.compactRevision),
      );
      this.#changed.add(account);
    }
  }

  /** Counts a new lease against its user, unless the user has no room for it. */
  takeLease(id: LeaseId, user: string | undefined): QuotaExceededError | undefined {
    const account = user === undefined || this.users.size === 0 ? undefined : this.users.get(utf8(user));
    if (account?.limits.leases === undefined) return undefined;
    const use = account.leases?.size ?? 0;
    if (use >= account.limits.leases) return account.exceeded("leases", use, 1);
    this.#own(id, account);
    this.#changedOwners.add(id);
    return undefined;
  }

  leaseEnded(id: LeaseId): void {
    if (this.#owners.get(id)?.leases!.delete(id) !== true) return;
    this.#owners.delete(id);
    this.#changedOwners.add(id);
  }

  /** Adds what the entry has changed to its effect hash. Must be called after each entry. */
  chainChanges(effectHash: number): number {
    const hash = (effectHash ^ this.#entryHash) >>> 0;
    this.#entryHash = 0;
    return hash;
  }

  /** Puts the changes into `batch` and starts again. */
  flush(batch: StateBatch, compactRevision: Revision): void {
    if (this.#changed.size + this.#changedOwners.size === 0) return;
    // Removals come first, because a later command may have set a quota of the same name.
    for (const account of this.#removed) batch.del("meta", accountKey(account, KEYS));
    for (const account of this.#changed) {
      if (this.#removed.has(account)) continue;
      batch.put("meta", accountKey(account, KEYS), encodeAccount(account, ROWS));
      this.#noteRelief(account, compactRevision);
    }
    for (const id of this.#changedOwners) {
      const owner = this.#owners.get(id);
      if (owner === undefined) batch.del("meta", ownerKey(id));
      else batch.put("meta", ownerKey(id), owner.name);
    }
    for (const changes of [this.#removed, this.#changed, this.#changedOwners]) changes.clear();
  }

  #tableOf({ kind }: Account): PrefixTable<Account> {
    return kind === "prefix" ? this.prefixes : this.users;
  }

  #find({ prefix, user }: QuotaSubject): Account | undefined {
    return user === "" ? this.prefixes.get(prefix) : this.users.get(utf8(user));
  }

  #open({ prefix, user }: QuotaSubject, view: ReadView): Account {
    const account =
      user === "" ? new Account("prefix", copyOf(prefix), {}) : new Account("user", utf8(user), {});
    this.#tableOf(account).set(account.name, account);
    if (account.kind === "user") return account;
    account.uncount();
    account.count(view, this.countedRows);
    if (account.uncounted !== undefined) this.#counting.add(account);
    return account;
  }

  #set(account: Account, { limits }: Pick<QuotaDefinition, "limits">): Account {
    this.liveDigest -= liveDigestOf(account.definition);
    account.limits = appliedLimits(limits);
    this.liveDigest += liveDigestOf(account.definition);
    if (limits.leases === undefined) for (const id of account.leases ?? []) this.leaseEnded(id);
    this.#rowChanged(account);
    return account;
  }

  #remove(account: Account): void {
    this.#set(account, { limits: {} });
    this.#tableOf(account).delete(account.name);
    this.#counting.delete(account);
    this.#removed.add(account);
  }

  /** Goes by the table, because the order of `#counting` differs after a restart. */
  #count(view: ReadView): void {
    let left = this.countedRows;
    for (const account of this.prefixes.from(EMPTY_BYTES)) {
      if (left <= 0 || !this.isCounting) return;
      if (!this.#counting.has(account)) continue;
      left -= account.count(view, left);
      if (account.uncounted === undefined) this.#counting.delete(account);
      this.#rowChanged(account);
    }
  }

  #rowChanged(account: Account): void {
    this.#entryHash = crc32(encodeAccount(account, ROWS), crc32(accountKey(account, KEYS), this.#entryHash));
    this.#changed.add(account);
  }

  #own(id: LeaseId, account: Account): void {
    (account.leases ??= new Set()).add(id);
    this.#owners.set(id, account);
  }

  #noteRelief(account: Account, compactRevision: Revision): void {
    this.reliefRevision = Math.max(
      this.reliefRevision,
      account.reliefRevision(compactRevision) ?? 0,
    ) as Revision;
  }
}

/** A step of FNV-1a, with 32 bits of a number in place of a byte. */
function mixed(hash: number, number: number): number {
  return Math.imul(hash ^ number, 0x0100_0193) >>> 0;
}
