import { copyOf, EMPTY_BYTES, type ActorRef, type Clock } from "@quorate/base";
import { decodeMessage, quorate, tryDecode } from "@quorate/protocol";
import {
  isLiveQuota,
  liveDigestOf,
  PAGE_QUOTAS_MAX,
  PrefixTable,
  type QuotaDefinition,
} from "@quorate/state-machine";
import { encodeQuotaQuery, quotaDefinitionOf } from "@quorate/wire";
import { RoutedCall, type ReadCall } from "../../call/routed-call";

/** After reading many quotas the gateway pauses. Otherwise it would read all of them again and again while thousands are being set. */
const PAUSE_MS_PER_PAGE = 150;

/**
 * The live quotas as this gateway knows them: those with a rate or a limit of watchers. Each read of the users brings their digest, so
 * a change at another gateway is known as soon as a change of users is. The quotas are read only if the digest differs.
 */
export class QuotaView {
  /** `innermost(key)` finds the quotas of a key. Both tables are replaced when the quotas are read again. */
  prefixes = new PrefixTable<QuotaDefinition>();
  users = new Map<string, QuotaDefinition>();
  #digest = 0;
  #pausedUntil = 0;
  readonly #listeners = new Set<() => void>();
  /** Set while the quotas are read: the changes by this gateway since the read began, which its pages may lack. */
  #meanwhile: QuotaDefinition[] | undefined;

  constructor(
    private readonly requestTimeoutMs: number,
    private readonly clock: Clock,
    private readonly linearizable: ActorRef<ReadCall>,
  ) {}

  /** Calls `listener` after each change. @returns A function that ends this. */
  onChange(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** A member has told its digest. */
  heard(digest: number): void {
    if (digest === this.#digest || this.#meanwhile !== undefined || this.clock.now() < this.#pausedUntil)
      return;
    this.#meanwhile = [];
    this.#readFrom(EMPTY_BYTES, []);
  }

  /** This gateway has set a quota, and keeps it. One without limits was removed. */
  changed(quota: QuotaDefinition): void {
    this.#meanwhile?.push(quota);
    const before = this.#digest;
    this.#set(quota);
    if (this.#digest !== before) this.#tell();
  }

  /** After a failure the next digest starts it again. */
  #readFrom(from: Uint8Array, found: QuotaDefinition[]): void {
    const startedAt = this.clock.now();
    const call: ReadCall = new RoutedCall({
      kind: "quotas",
      isUnseen: true,
      bytes: encodeQuotaQuery({ from }, true),
      startedAt,
      deadline: startedAt + this.requestTimeoutMs,
      done: (outcome) => {
        const page = outcome.kind === "ok" ? tryDecode(decodePage, outcome.bytes) : undefined;
        if (page === undefined) return void (this.#meanwhile = undefined);
        for (const quota of page.quotas.map(quotaDefinitionOf))
          found.push({ ...quota, prefix: copyOf(quota.prefix) });
        if (page.next.length > 0) this.#readFrom(page.next, found);
        else this.#replace([...found, ...this.#meanwhile!]);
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
    this.#meanwhile = undefined;
    for (const quota of quotas) this.#set(quota);
    if (this.#digest !== before) this.#tell();
  }

  #set(quota: QuotaDefinition): void {
    const { prefix, user, limits } = quota;
    const known = user === "" ? this.prefixes.get(prefix) : this.users.get(user);
    this.#digest += liveDigestOf(quota) - (known === undefined ? 0 : liveDigestOf(known));
    if (user === "" && isLiveQuota(limits)) this.prefixes.set(prefix, quota);
    else if (user === "") this.prefixes.delete(prefix);
    else if (isLiveQuota(limits)) this.users.set(user, quota);
    else this.users.delete(user);
  }

  #tell(): void {
    for (const listener of [...this.#listeners]) listener();
  }
}

function decodePage(bytes: Uint8Array): quorate.api.v1.QuotaListResponse {
  return decodeMessage("QuotaListResponse", quorate.api.v1.QuotaListResponse, bytes);
}
