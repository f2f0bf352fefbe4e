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
import { decodeBatchRequest, decodeMessage, etcdserverpb, tryDecode } from "@quorate/protocol";
import { groupSubjectOf } from "@quorate/transport";

/** A client's connection, as far as it is needed here. */
export interface ClientConnection {
  readonly host: string;
  /** Whether it has made a call that needs a quorum, or has subscribed to changes. */
  readonly usesQuorum: boolean;
  /** Sends an INFO with these further fields. Returns false if that isn't possible right now. */
  notify(fields: { readonly ldm: true; readonly connect_urls: readonly string[] }): boolean;
  close(): void;
}

/** The time from the notice until the connection ends. */
const GRACE_MS = 400;
/** A client that comes during the outage may have nowhere else to go. So it may stay as long as the outage had lasted then, up to this time. */
const STAY_MS_MAX = 10_000;
/** Some NATS libraries first reconnect to the same broker, at once. Only if that fails do they try the next one. */
const RETURN_MS = 1000;
/** An address that is no longer announced may soon be that of another pod. So it is forgotten if the member still has a leader after this time. */
const WITHDRAWN_MS = 60_000;
const NEEDS_QUORUM = /^quorate\.[^.]+\.(?:kv|lease|lock|election|watch|event)\./;

/** @param payload Without headers. A probe is an empty batch, so a client that makes only serializable reads stays at its member. */
export function needsQuorum(sentTo: string, payload?: Buffer): boolean {
  const subject = groupSubjectOf(sentTo) ?? sentTo;
  if (!NEEDS_QUORUM.test(subject)) return false;
  if (payload === undefined) return true;
  if (subject.endsWith(".kv.batch"))
    return (
      tryDecode(decodeBatchRequest, payload)?.some(
        ({ kind, bytes }) => kind !== "range" || !isSerializable(bytes),
      ) ?? true
    );
  if (!subject.endsWith(".kv.range")) return true;
  const isJson = /^\s*\{/.test(payload.toString("latin1", 0, 64));
  return (
    !(isJson && /"serializable"\s*:\s*true/.test(payload.toString("latin1"))) && !isSerializable(payload)
  );
}

function isSerializable(range: Uint8Array): boolean {
  const decode = (bytes: Uint8Array): boolean =>
    decodeMessage("RangeRequest", etcdserverpb.RangeRequest, bytes).serializable;
  return tryDecode(decode, range) === true;
}

export class LameDuck {
  /** With the time of their arrival, and of their notice. */
  readonly #clients = new Map<ClientConnection, { readonly cameAt: number; notifiedAt?: number }>();
  /** The addresses of all brokers, with the time of their withdrawal. A broker that is cut off no longer announces the others. */
  readonly #urls = new Map<string, number>();
  /** By host: the connections that were just closed, and have not tried to return. */
  readonly #closed = new Map<string, { readonly count: number; readonly at: number }>();
  #cutOffAt: number | undefined;

  constructor(private readonly clock: Clock) {}

  /** @returns The function to call when the connection has ended. */
  add(client: ClientConnection): () => void {
    this.#clients.set(client, { cameAt: this.clock.now() });
    return () => void this.#clients.delete(client);
  }

  /** Called for each new connection. It refuses one for each connection of this host that was just closed. */
  refuses(host: string): boolean {
    const { count = 0, at = 0 } = this.#closed.get(host) ?? {};
    if (count === 0 || this.clock.now() - at >= RETURN_MS) return false;
    this.#closed.set(host, { count: count - 1, at });
    return true;
  }

  /** Called with the `connect_urls` of each INFO of the broker. */
  announced(urls: unknown): void {
    const now = this.clock.now();
    for (const [url, withdrawnAt] of this.#urls) this.#urls.set(url, Math.min(withdrawnAt, now));
    for (const url of Array.isArray(urls) ? urls.map(String) : []) this.#urls.set(url, Infinity);
  }

  /** Must be called a few times a second. Returns the number of clients that it has told to leave. */
  check(isCutOff: boolean): number {
    const now = this.clock.now();
    for (const [url, withdrawnAt] of this.#urls)
      if (!isCutOff && now - withdrawnAt >= WITHDRAWN_MS) this.#urls.delete(url);
    if (!isCutOff && this.#cutOffAt === undefined) return 0;
    for (const [host, { at }] of this.#closed) if (now - at >= RETURN_MS) this.#closed.delete(host);
    let notified = 0;
    const cutOffAt = (this.#cutOffAt ??= now);
    for (const [client, visit] of this.#clients) {
      const { cameAt, notifiedAt } = visit;
      const mayStay = now - cameAt < Math.min(cameAt - cutOffAt, STAY_MS_MAX);
      if (notifiedAt !== undefined) {
        if (now - notifiedAt < GRACE_MS && isCutOff) continue;
        this.#closed.set(client.host, { count: (this.#closed.get(client.host)?.count ?? 0) + 1, at: now });
        client.close();
      } else if (
        isCutOff &&
        client.usesQuorum &&
        !mayStay &&
        client.notify({ ldm: true, connect_urls: [...this.#urls.keys()] })
      ) {
        visit.notifiedAt = now;
        notified += 1;
      }
    }
    if (isCutOff) return notified;
    this.#cutOffAt = undefined;
    this.#closed.clear();
    return 0;
  }
}
