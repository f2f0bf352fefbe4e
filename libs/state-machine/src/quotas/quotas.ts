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
 * How many keys one "count" command counts, which takes some milliseconds. Changing the number needs a new
 * cluster version.
 */
export const ROWS_PER_COUNT_COMMAND = 4000;

/** Scratch memory for the key and the row that are passed to a hash or a batch. */
const KEY_SCRATCH = new ScratchMemory();
const ROW_SCRATCH = new ScratchMemory();

/**
 * The quotas and their use. They are replicated state, and all are kept in memory. docs/internals/quotas.md
 * explains them.
 */
export class Quotas implements KeySizeListener {
  readonly prefixes = new PrefixTable<QuotaAccount>();
  readonly users = new PrefixTable<QuotaAccount>();
  /** The sum of `liveQuotaDigest` over all quotas. */
  liveDigest = 0;
  /**
   * A compaction up to this revision would free history in the prefixes that are close to their history
   * limit. It is only advisory, and may differ between members.
   */
  reliefRevision = 0 as Revision;
  readonly #owners = new Map<LeaseId, QuotaAccount>();
  readonly #counting = new Set<QuotaAccount>();
  /** A hash of the changes by the current entry; 0 without any. */
  #entryHash = 0;
  /** The accounts that the current batch has changed. */
  readonly #changed = new Set<QuotaAccount>();
  readonly #changedOwners = new Set<LeaseId>();
  readonly #removed = new Set<QuotaAccount>();

  constructor(
    view: StateView,
    compactRevision: Revision,
    private readonly countedRows = ROWS_PER_COUNT_COMMAND,
  ) {
    for (const account of [...storedAccounts(view, "prefix"), ...storedAccounts(view, "user")]) {
      this.#tableOf(account).set(account.name, account);
      this.liveDigest += liveQuotaDigest(account.definition);
      if (account.firstUncountedKey !== undefined) this.#counting.add(account);
      this.#updateCompactionHint(account, compactRevision);
    }
    for (const [id, user] of storedOwners(view)) this.#assignLease(id, this.users.get(user)!);
  }

  /** True while some prefix needs more "count" commands. */
  get isCounting(): boolean {
    return this.#counting.size > 0;
  }

  /**
   * Runs a quota command.
   *
   * @returns The quota that was set, an error, or `undefined` if another command has succeeded.
   */
  change(
    command: QuotaCommand,
    store: CheckedStore,
    auth: AuthState,
  ): Quota | QuotaError | AuthError | undefined {
    const why = validateQuotaCommand(command);
    if (why !== undefined) return { code: "quota-invalid", why };
    if (command.action === "count") return void this.#count(store.view);
    const existing = this.#find(command);
    if (command.action === "remove") {
      if (existing !== undefined) return void this.#remove(existing);
      return { code: "quota-not-found", prefix: copyBytes(command.prefix), user: command.user };
    }
    if (command.user !== "" && !auth.users.has(command.user)) return { code: "user-not-found" };
    if (existing === undefined && this.prefixes.size + this.users.size >= QUOTAS_MAX)
      return { code: "too-many-quotas" };
    return this.#set(existing ?? this.#createAccount(command, store.view), command).toQuota(
      store.compactRevision,
    );
  }

  userDeleted(user: string): void {
    const account = this.users.get(utf8(user));
    if (account !== undefined) this.#remove(account);
  }

  onResize(key: Uint8Array, before: number, after: number, revisions: StoreRevisions): void {
    for (let entry = this.prefixes.longestMatch(key); entry !== undefined; entry = entry.parent) {
      const account = entry.value;
      account.recordResize(key, before, after);
      if (before > 0)
        account.history.add(
          (revisions.revision + 1) as Revision,
          before + VERSION_OVERHEAD_BYTES,
          revisions.compactRevision,
        );
      // Hashing the whole row would cost as much as the put.
      const { bytes, keys, overdraft, history } = account;
      let hash = mixHash(this.#entryHash, bytes);
      hash = mixHash(hash, keys);
      this.#entryHash = mixHash(hash, overdraft + history.bytesAfter(revisions.compactRevision));
      this.#changed.add(account);
    }
  }

  /** Counts a new lease against its user's quota. Returns the error if the user is at the limit. */
  chargeLease(id: LeaseId, user: string | undefined): QuotaExceededError | undefined {
    const account = user === undefined || this.users.size === 0 ? undefined : this.users.get(utf8(user));
    if (account?.limits.leases === undefined) return undefined;
    const use = account.leases?.size ?? 0;
    if (use >= account.limits.leases) return account.exceededError("leases", use, 1);
    this.#assignLease(id, account);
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

  /** Puts the changes into `batch`, and resets the list of changes. */
  flush(batch: StateBatch, compactRevision: Revision): void {
    if (this.#changed.size + this.#changedOwners.size === 0) return;
    // Removals come first, because a later command may have set a quota of the same name.
    for (const account of this.#removed) batch.del("meta", accountKey(account, KEY_SCRATCH));
    for (const account of this.#changed) {
      if (this.#removed.has(account)) continue;
      batch.put("meta", accountKey(account, KEY_SCRATCH), encodeAccount(account, ROW_SCRATCH));
      this.#updateCompactionHint(account, compactRevision);
    }
    for (const id of this.#changedOwners) {
      const owner = this.#owners.get(id);
      if (owner === undefined) batch.del("meta", ownerKey(id));
      else batch.put("meta", ownerKey(id), owner.name);
    }
    for (const changes of [this.#removed, this.#changed, this.#changedOwners]) changes.clear();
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
    if (account.firstUncountedKey !== undefined) this.#counting.add(account);
    return account;
  }

  #set(account: QuotaAccount, { limits }: Pick<QuotaDefinition, "limits">): QuotaAccount {
    this.liveDigest -= liveQuotaDigest(account.definition);
    account.limits = withDefaultLimits(limits);
    this.liveDigest += liveQuotaDigest(account.definition);
    if (limits.leases === undefined) for (const id of account.leases ?? []) this.leaseEnded(id);
    this.#rowChanged(account);
    return account;
  }

  #remove(account: QuotaAccount): void {
    this.#set(account, { limits: {} });
    this.#tableOf(account).delete(account.name);
    this.#counting.delete(account);
    this.#removed.add(account);
  }

  /**
   * Counts more keys of the unfinished prefixes. It iterates over the table, because the order of `#counting`
   * differs after a restart.
   */
  #count(view: ReadView): void {
    let rowsLeft = this.countedRows;
    for (const account of this.prefixes.from(EMPTY_BYTES)) {
      if (rowsLeft <= 0 || !this.isCounting) return;
      if (!this.#counting.has(account)) continue;
      rowsLeft -= account.count(view, rowsLeft);
      if (account.firstUncountedKey === undefined) this.#counting.delete(account);
      this.#rowChanged(account);
    }
  }

  #rowChanged(account: QuotaAccount): void {
    this.#entryHash = crc32(
      encodeAccount(account, ROW_SCRATCH),
      crc32(accountKey(account, KEY_SCRATCH), this.#entryHash),
    );
    this.#changed.add(account);
  }

  #assignLease(id: LeaseId, account: QuotaAccount): void {
    account.leases ??= new Set();
    account.leases.add(id);
    this.#owners.set(id, account);
  }

  #updateCompactionHint(account: QuotaAccount, compactRevision: Revision): void {
    this.reliefRevision = Math.max(
      this.reliefRevision,
      account.suggestCompactRevision(compactRevision) ?? 0,
    ) as Revision;
  }
}

/** A step of FNV-1a, with 32 bits of a number in place of a byte. */
function mixHash(hash: number, number: number): number {
  return Math.imul(hash ^ number, 0x0100_0193) >>> 0;
}
