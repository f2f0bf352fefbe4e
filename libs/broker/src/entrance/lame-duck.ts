/**
 * Sends plain NATS clients away from a member that has no quorum.
 *
 * Such a client knows nothing of leaders. Its broker answers every ping, so it would stay, and fail, for as long as a partition lasts. NATS
 * has one way to say "go elsewhere": the notice of lame duck mode, followed by the end of the connection. The broker's own mode also
 * refuses new clients, and can't be ended. So the entrance plays it for single connections.
 *
 * Only a client that has used the quorum is sent away. One that reads serializably, or asks for the status, stays.
 */
import type { Clock } from "@quorate/base";
import { decodeMessage, etcdserverpb, tryDecode } from "@quorate/protocol";

/** A client's connection, as far as it is needed here. */
export interface Guest {
  /** Whether it has made a call that needs a quorum, or has subscribed to changes. */
  readonly usesQuorum: boolean;
  /** Sends an INFO with these further fields. Returns false if that isn't possible right now. */
  notify(fields: { readonly ldm: true; readonly connect_urls: readonly string[] }): boolean;
  close(): void;
}

/** The time from the notice until the connection ends. */
const GRACE_MS = 500;
/** A client that comes during the outage may have nowhere else to go. So it may stay as long as the outage had lasted then, up to this time. */
const STAY_MS_MAX = 10_000;
const URLS_MAX = 32;
const NEEDS_QUORUM = /^quorate\.[^.]+\.(?:kv|lease|lock|election|watch|event)\./;

/** @param payload Without headers. */
export function needsQuorum(subject: string, payload?: Buffer): boolean {
  if (!NEEDS_QUORUM.test(subject)) return false;
  if (payload === undefined || !subject.endsWith(".kv.range")) return true;
  const isJson = /^\s*\{/.test(payload.toString("latin1", 0, 64));
  if (isJson && /"serializable"\s*:\s*true/.test(payload.toString("latin1"))) return false;
  return (
    tryDecode((bytes) => decodeMessage("RangeRequest", etcdserverpb.RangeRequest, bytes), payload)
      ?.serializable !== true
  );
}

export class LameDuck {
  /** With the time of their arrival, and of their notice. */
  readonly #guests = new Map<Guest, { readonly cameAt: number; notifiedAt?: number }>();
  /** The addresses of all brokers, newest last. A broker that is cut off no longer announces the others. */
  readonly #urls = new Set<string>();
  #cutOffAt: number | undefined;

  constructor(private readonly clock: Clock) {}

  /** @returns The function to call when the connection has ended. */
  add(guest: Guest): () => void {
    this.#guests.set(guest, { cameAt: this.clock.now() });
    return () => void this.#guests.delete(guest);
  }

  /** Called with the `connect_urls` of each INFO of the broker. */
  announced(urls: unknown): void {
    for (const url of Array.isArray(urls) ? urls.map(String) : []) {
      this.#urls.delete(url);
      this.#urls.add(url);
    }
    for (const url of this.#urls) if (this.#urls.size > URLS_MAX) this.#urls.delete(url);
  }

  /** Must be called a few times a second. Returns the number of clients that it has told to leave. */
  check(isCutOff: boolean): number {
    const now = this.clock.now();
    if (!isCutOff && this.#cutOffAt === undefined) return 0;
    let notified = 0;
    const cutOffAt = (this.#cutOffAt ??= now);
    for (const [guest, visit] of this.#guests) {
      const { cameAt, notifiedAt } = visit;
      const mayStay = now - cameAt < Math.min(cameAt - cutOffAt, STAY_MS_MAX);
      if (notifiedAt !== undefined) {
        if (now - notifiedAt >= GRACE_MS || !isCutOff) guest.close();
      } else if (
        isCutOff &&
        guest.usesQuorum &&
        !mayStay &&
        guest.notify({ ldm: true, connect_urls: [...this.#urls] })
      ) {
        visit.notifiedAt = now;
        notified += 1;
      }
    }
    if (!isCutOff) this.#cutOffAt = undefined;
    return notified;
  }
}
