import type { AuthError, AuthState } from "@quorate/auth";
import { copyBytes, crc32, EMPTY_BYTES, ScratchMemory, utf8 } from "@quorate/base";
import type { LeaseId } from "@quorate/lease";
import type { KeySizeListener, ReadView, Revision, StoreRevisions } from "@quorate/mvcc";
import type { StateBatch, StateView } from "../columns";
import { QuotaAccount } from "./quota-account";
import { PrefixTable } from "./prefix-table";
import {
  withDefaultLimits,
  validateQuotaCommand,
  liveQuotaDigest,
  QUOTAS_MAX,
  VERSION_OVERHEAD_BYTES,
  type Quota,
  type QuotaCommand,
  type QuotaDefinition,
  type QuotaError,
  type QuotaExceededError,
  type QuotaSubject,
} from "./quota";
import { accountKey, encodeAccount, ownerKey, storedAccounts, storedOwners } from "./quota-rows";
import type { CheckedStore } from "./write-check";

/**
 * A new prefix quota must count the keys that exist already. Leaders do that in steps, with "count" commands.
 * This is the number of keys per command, which takes some milliseconds. Changing it needs a new cluster
 * version.
 */
export const ROWS_PER_COUNT_COMMAND = 4000;

/** Scratch memory for the key and the row that are passed to a hash or a batch. */
const KEY_SCRATCH = new ScratchMemory();
const ROW_SCRATCH = new ScratchMemory();

/**
 * All quotas with their current usage. Quotas are replicated state, and all are kept in memory. See
 * docs/internals/quotas.md.
 */
export class Quotas implements KeySizeListener {
  readonly prefixes = new PrefixTable<QuotaAccount>();
  readonly users = new PrefixTable<QuotaAccount>();
  /** A digest of all quotas that limit rates or watchers: the sum of `liveQuotaDigest`. */
  liveDigest = 0;
  /**
   * A compaction hint: compacting up to this revision would free history in the prefixes that are close to
   * their history limit. The hint is only advisory, and may differ between members.
   */
  reliefRevision = 0 as Revision;
  readonly #accountByLease = new Map<LeaseId, QuotaAccount>();
  readonly #accountsBeingCounted = new Set<QuotaAccount>();
  /** A hash of the quota changes that the current log entry has made; 0 if there are none. */
  #entryChangesHash = 0;
  /** The accounts that the current batch has changed. */
  readonly #changedAccounts = new Set<QuotaAccount>();
  readonly #leasesWithChangedOwner = new Set<LeaseId>();
  readonly #removedAccounts = new Set<QuotaAccount>();

  constructor(
    view: StateView,
    compactRevision: Revision,
    private readonly countedRows = ROWS_PER_COUNT_COMMAND,
  ) {
    for (const account of [...storedAccounts(view, "prefix"), ...storedAccounts(view, "user")]) {
      this.#tableOf(account).set(account.name, account);
      this.liveDigest += liveQuotaDigest(account.definition);
      if (account.firstUncountedKey !== undefined) this.#accountsBeingCounted.add(account);
      this.#updateCompactionHint(account, compactRevision);
    }
    for (const [id, user] of storedOwners(view)) this.#assignLease(id, this.users.get(user)!);
  }

  /**
   * True while the initial count of some prefix's keys is unfinished, so that more "count" commands are
   * needed.
   */
  get isCounting(): boolean {
    return this.#accountsBeingCounted.size > 0;
  }

  /**
   * Runs a quota command.
   *
   * @returns The quota that was set, an error, or `undefined` after a successful "remove" or "count".
   */
  change(
    command: QuotaCommand,
    store: CheckedStore,
    auth: AuthState,
  ): Quota | QuotaError | AuthError | undefined {
    const invalidReason = validateQuotaCommand(command);
    if (invalidReason !== undefined) return { code: "quota-invalid", why: invalidReason };
    if (command.action === "count") return void this.#countMoreKeys(store.view);
    const existingAccount = this.#find(command);
    if (command.action === "remove") {
      if (existingAccount !== undefined) return void this.#remove(existingAccount);
      return { code: "quota-not-found", prefix: copyBytes(command.prefix), user: command.user };
    }
    if (command.user !== "" && !auth.users.has(command.user)) return { code: "user-not-found" };
    if (existingAccount === undefined && this.prefixes.size + this.users.size >= QUOTAS_MAX)
      return { code: "too-many-quotas" };
    return this.#setLimits(existingAccount ?? this.#createAccount(command, store.view), command).toQuota(
      store.compactRevision,
    );
  }

  userDeleted(user: string): void {
    const account = this.users.get(utf8(user));
    if (account !== undefined) this.#remove(account);
  }

  onResize(key: Uint8Array, bytesBefore: number, bytesAfter: number, revisions: StoreRevisions): void {
    for (
      let prefixEntry = this.prefixes.longestMatch(key);
      prefixEntry !== undefined;
      prefixEntry = prefixEntry.parent
    ) {
      const account = prefixEntry.value;
      account.recordResize(key, bytesBefore, bytesAfter);
      if (bytesBefore > 0)
        account.history.add(
          (revisions.revision + 1) as Revision,
          bytesBefore + VERSION_OVERHEAD_BYTES,
          revisions.compactRevision,
        );
      // Only the changed counters are hashed, because hashing the whole quota row would cost as much as the
      // put.
      const { bytes, keys, overdraft, history } = account;
      let hash = mixHash(this.#entryChangesHash, bytes);
      hash = mixHash(hash, keys);
      this.#entryChangesHash = mixHash(hash, overdraft + history.bytesAfter(revisions.compactRevision));
      this.#changedAccounts.add(account);
    }
  }

  /** Counts a new lease against its user's quota. Returns the error if the user is at the limit. */
  chargeLease(id: LeaseId, user: string | undefined): QuotaExceededError | undefined {
    const account = user === undefined || this.users.size === 0 ? undefined : this.users.get(utf8(user));
    if (account?.limits.leases === undefined) return undefined;
    const leaseCount = account.leases?.size ?? 0;
    if (leaseCount >= account.limits.leases) return account.exceededError("leases", leaseCount, 1);
    this.#assignLease(id, account);
    this.#leasesWithChangedOwner.add(id);
    return undefined;
  }

  leaseEnded(id: LeaseId): void {
    if (this.#accountByLease.get(id)?.leases!.delete(id) !== true) return;
    this.#accountByLease.delete(id);
    this.#leasesWithChangedOwner.add(id);
  }

  /**
   * Mixes the quota changes of the current log entry into that entry's effect hash. Must be called after each
   * entry.
   */
  chainChanges(effectHash: number): number {
    const hash = (effectHash ^ this.#entryChangesHash) >>> 0;
    this.#entryChangesHash = 0;
    return hash;
  }

  /** Puts the changes into `batch`, and resets the list of changes. */
  flush(batch: StateBatch, compactRevision: Revision): void {
    if (this.#changedAccounts.size + this.#leasesWithChangedOwner.size === 0) return;
    // Removals come first, because a later command may have set a quota of the same name.
    for (const account of this.#removedAccounts) batch.del("meta", accountKey(account, KEY_SCRATCH));
    for (const account of this.#changedAccounts) {
      if (this.#removedAccounts.has(account)) continue;
      batch.put("meta", accountKey(account, KEY_SCRATCH), encodeAccount(account, ROW_SCRATCH));
      this.#updateCompactionHint(account, compactRevision);
    }
    for (const id of this.#leasesWithChangedOwner) {
      const owner = this.#accountByLease.get(id);
      if (owner === undefined) batch.del("meta", ownerKey(id));
      else batch.put("meta", ownerKey(id), owner.name);
    }
    for (const changes of [this.#removedAccounts, this.#changedAccounts, this.#leasesWithChangedOwner])
      changes.clear();
  }

  #tableOf({ kind }: QuotaAccount): PrefixTable<QuotaAccount> {
    return kind === "prefix" ? this.prefixes : this.users;
  }

  #find({ prefix, user }: QuotaSubject): QuotaAccount | undefined {
    return user === "" ? this.prefixes.get(prefix) : this.users.get(utf8(user));
  }

  #createAccount({ prefix, user }: QuotaSubject, view: ReadView): QuotaAccount {
    const account =
      user === ""
        ? new QuotaAccount("prefix", copyBytes(prefix), {})
        : new QuotaAccount("user", utf8(user), {});
    this.#tableOf(account).set(account.name, account);
    if (account.kind === "user") return account;
    account.resetCounts();
    account.count(view, this.countedRows);
    if (account.firstUncountedKey !== undefined) this.#accountsBeingCounted.add(account);
    return account;
  }

  #setLimits(account: QuotaAccount, { limits }: Pick<QuotaDefinition, "limits">): QuotaAccount {
    this.liveDigest -= liveQuotaDigest(account.definition);
    account.limits = withDefaultLimits(limits);
    this.liveDigest += liveQuotaDigest(account.definition);
    if (limits.leases === undefined) for (const id of account.leases ?? []) this.leaseEnded(id);
    this.#rowChanged(account);
    return account;
  }

  #remove(account: QuotaAccount): void {
    this.#setLimits(account, { limits: {} });
    this.#tableOf(account).delete(account.name);
    this.#accountsBeingCounted.delete(account);
    this.#removedAccounts.add(account);
  }

  /**
   * Counts more keys of the prefixes whose initial count is unfinished. Iterates over the sorted table,
   * because the order of `#accountsBeingCounted` differs after a restart, and all members must count alike.
   */
  #countMoreKeys(view: ReadView): void {
    let rowsLeft = this.countedRows;
    for (const account of this.prefixes.from(EMPTY_BYTES)) {
      if (rowsLeft <= 0 || !this.isCounting) return;
      if (!this.#accountsBeingCounted.has(account)) continue;
      rowsLeft -= account.count(view, rowsLeft);
      if (account.firstUncountedKey === undefined) this.#accountsBeingCounted.delete(account);
      this.#rowChanged(account);
    }
  }

  #rowChanged(account: QuotaAccount): void {
    this.#entryChangesHash = crc32(
      encodeAccount(account, ROW_SCRATCH),
      crc32(accountKey(account, KEY_SCRATCH), this.#entryChangesHash),
    );
    this.#changedAccounts.add(account);
  }

  #assignLease(id: LeaseId, account: QuotaAccount): void {
    account.leases ??= new Set();
    account.leases.add(id);
    this.#accountByLease.set(id, account);
  }

  #updateCompactionHint(account: QuotaAccount, compactRevision: Revision): void {
    this.reliefRevision = Math.max(
      this.reliefRevision,
      account.suggestCompactRevision(compactRevision) ?? 0,
    ) as Revision;
  }
}

/** A step of FNV-1a, with 32 bits of a number in place of a byte. */
function mixHash(hash: number, value: number): number {
  return Math.imul(hash ^ value, 0x0100_0193) >>> 0;
}
