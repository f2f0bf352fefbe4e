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
 * The pause after a reload, for each page that it read. Without it, the gateway would reload all quotas
 * continually while thousands are being set.
 */
const PAUSE_MS_PER_PAGE = 150;

/**
 * The live quotas as this gateway knows them: those with a rate or a limit of watchers. Each read of the
 * users returns the quotas' digest, so a change at another gateway is known as soon as a change of users is.
 * The quotas are read only if the digest differs.
 */
export class QuotaView {
  /** `innermost(key)` finds the quotas of a key. Both tables are replaced when the quotas are read again. */
  prefixes = new PrefixTable<QuotaDefinition>();
  users = new Map<string, QuotaDefinition>();
  #digest = 0;
  #pausedUntil = 0;
  readonly #listeners = new Set<() => void>();
  /** Set during a reload: the changes that this gateway has made since it began, which its pages may lack. */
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
      this.clock.now() < this.#pausedUntil
    )
      return;
    this.#changesDuringReload = [];
    this.#readFrom(EMPTY_BYTES, []);
  }

  /**
   * Applies a change of a quota without a reload, and keeps the object. A quota without limits was removed.
   */
  applyChange(quota: QuotaDefinition): void {
    this.#changesDuringReload?.push(quota);
    const before = this.#digest;
    this.#set(quota);
    if (this.#digest !== before) this.#notifyListeners();
  }

  /** Reads the quotas page by page. After a failure, the next digest starts the reload again. */
  #readFrom(from: Uint8Array, loaded: QuotaDefinition[]): void {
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
          loaded.push({ ...quota, prefix: copyBytes(quota.prefix) });
        if (page.next.length > 0) this.#readFrom(page.next, loaded);
        else this.#replace([...loaded, ...this.#changesDuringReload!]);
      },
    });
    this.linearizable.tell(call);
  }

  #replace(quotas: readonly QuotaDefinition[]): void {
    const before = this.#digest;
    this.#pausedUntil = this.clock.now() + PAUSE_MS_PER_PAGE * Math.floor(quotas.length / PAGE_QUOTAS_MAX);
    this.prefixes = new PrefixTable();
    this.users = new Map();
    this.#digest = 0;
    this.#changesDuringReload = undefined;
    for (const quota of quotas) this.#set(quota);
    if (this.#digest !== before) this.#notifyListeners();
  }

  #set(quota: QuotaDefinition): void {
    const { prefix, user, limits } = quota;
    const previous = user === "" ? this.prefixes.get(prefix) : this.users.get(user);
    this.#digest += liveQuotaDigest(quota) - (previous === undefined ? 0 : liveQuotaDigest(previous));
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
