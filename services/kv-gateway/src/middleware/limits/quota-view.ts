import { copyBytes, EMPTY_BYTES, type ActorRef, type Clock } from "@quorate/base";
import { decodeMessage, quorate, tryDecode } from "@quorate/protocol";
import {
  isLiveQuota,
  liveQuotaDigest,
  PAGE_QUOTAS_MAX,
  PrefixTable,
  type QuotaDefinition,
} from "@quorate/state-machine";
import { encodeQuotaQuery, quotaDefinitionFromWire } from "@quorate/wire";
import { RoutedCall, type ReadCall } from "../../call/routed-call";

/**
 * After reloading the quotas, the gateway pauses this long for each page that it read. Without the pause, it
 * would reload continuously while thousands of quotas are being set.
 */
const PAUSE_MS_PER_PAGE = 150;

/**
 * This gateway's cache of the quotas that gateways enforce themselves: rate limits and watcher limits. Each
 * periodic read of the users also returns a digest of these quotas, and the quotas are reloaded only if the
 * digest differs. So a change that was made at another gateway is noticed as quickly as a change of users.
 */
export class QuotaView {
  /** The quotas by key prefix. This table and `users` are replaced by new objects at each reload. */
  prefixes = new PrefixTable<QuotaDefinition>();
  /** The quotas by user name. */
  users = new Map<string, QuotaDefinition>();
  /** The digest of the cached quotas. If a member's digest differs from it, the cache is outdated. */
  #digest = 0;
  #reloadPausedUntil = 0;
  readonly #listeners = new Set<() => void>();
  /**
   * While a reload runs, the quota changes that were applied since it began. The reloaded pages may not
   * include them, so they are applied again afterwards.
   */
  #changesDuringReload: QuotaDefinition[] | undefined;

  constructor(
    private readonly requestTimeoutMs: number,
    private readonly clock: Clock,
    private readonly linearizable: ActorRef<ReadCall>,
  ) {}

  /** Calls `listener` after each change. Returns a function that unsubscribes. */
  onChange(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** Handles a digest from a member, and reloads the quotas if it differs. */
  onDigest(digest: number): void {
    if (
      digest === this.#digest ||
      this.#changesDuringReload !== undefined ||
      this.clock.now() < this.#reloadPausedUntil
    )
      return;
    this.#changesDuringReload = [];
    this.#readQuotaPage(EMPTY_BYTES, []);
  }

  /**
   * Applies one quota change to the cache without a reload. The cache keeps a reference to `quota`. A quota
   * without limits means that the quota was removed.
   */
  applyChange(quota: QuotaDefinition): void {
    this.#changesDuringReload?.push(quota);
    const previousDigest = this.#digest;
    this.#setQuota(quota);
    if (this.#digest !== previousDigest) this.#notifyListeners();
  }

  /** Reads the quotas page by page. After a failure, the next digest starts the reload again. */
  #readQuotaPage(from: Uint8Array, loadedQuotas: QuotaDefinition[]): void {
    const startedAt = this.clock.now();
    const call: ReadCall = new RoutedCall({
      kind: "quotas",
      isRevisionHidden: true,
      bytes: encodeQuotaQuery({ from }, true),
      startedAt,
      deadline: startedAt + this.requestTimeoutMs,
      done: (outcome) => {
        const page = outcome.kind === "ok" ? tryDecode(decodePage, outcome.bytes) : undefined;
        if (page === undefined) return void (this.#changesDuringReload = undefined);
        for (const quota of page.quotas.map(quotaDefinitionFromWire))
          loadedQuotas.push({ ...quota, prefix: copyBytes(quota.prefix) });
        if (page.next.length > 0) this.#readQuotaPage(page.next, loadedQuotas);
        else this.#replaceAllQuotas([...loadedQuotas, ...this.#changesDuringReload!]);
      },
    });
    this.linearizable.tell(call);
  }

  #replaceAllQuotas(quotas: readonly QuotaDefinition[]): void {
    const previousDigest = this.#digest;
    this.#reloadPausedUntil =
      this.clock.now() + PAUSE_MS_PER_PAGE * Math.floor(quotas.length / PAGE_QUOTAS_MAX);
    this.prefixes = new PrefixTable();
    this.users = new Map();
    this.#digest = 0;
    this.#changesDuringReload = undefined;
    for (const quota of quotas) this.#setQuota(quota);
    if (this.#digest !== previousDigest) this.#notifyListeners();
  }

  #setQuota(quota: QuotaDefinition): void {
    const { prefix, user, limits } = quota;
    const previousQuota = user === "" ? this.prefixes.get(prefix) : this.users.get(user);
    this.#digest +=
      liveQuotaDigest(quota) - (previousQuota === undefined ? 0 : liveQuotaDigest(previousQuota));
    if (user === "" && isLiveQuota(limits)) this.prefixes.set(prefix, quota);
    else if (user === "") this.prefixes.delete(prefix);
    else if (isLiveQuota(limits)) this.users.set(user, quota);
    else this.users.delete(user);
  }

  #notifyListeners(): void {
    for (const listener of [...this.#listeners]) listener();
  }
}

function decodePage(bytes: Uint8Array): quorate.api.v1.QuotaListResponse {
  return decodeMessage("QuotaListResponse", quorate.api.v1.QuotaListResponse, bytes);
}
