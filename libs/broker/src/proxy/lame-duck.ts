/**
 * Disconnects plain NATS clients from a member that has no quorum, so that they reconnect to another member.
 *
 * Such a client knows nothing of leaders. Its broker answers every ping, so it would stay, and fail, for as
 * long as a partition lasts. NATS has one way to say "go elsewhere": the notice of lame duck mode, followed
 * by the end of the connection. The broker's own mode also refuses new clients, and can't be ended. So the
 * NATS proxy imitates it for single connections.
 *
 * Only a client that has needed the quorum is disconnected. One that makes serializable reads, or requests
 * the status, stays.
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
/**
 * The longest that a client may stay if it connects during the outage. It may have nowhere else to go, so it
 * may stay as long as the outage had lasted when it connected.
 */
const STAY_MS_MAX = 10_000;
/**
 * How long the reconnect of a disconnected client is refused. Some NATS libraries first reconnect to the same
 * broker at once, and try the next one only if that fails.
 */
const REFUSE_RECONNECT_MS = 1000;
/**
 * How long the address of a broker is remembered after it was last announced, while the member has a leader.
 * It may soon be the address of another pod.
 */
const WITHDRAWN_URL_TTL_MS = 60_000;
const NEEDS_QUORUM = /^quorate\.[^.]+\.(?:kv|lease|lock|election|watch|event)\./;

/**
 * True if a message to this subject can only be served with a quorum.
 *
 * @param payload The payload without headers. A probe is an empty batch, so a client that makes only
 *   serializable reads stays at its member.
 */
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
  /** The connected clients, with the times at which they connected and got the lame duck notice. */
  readonly #clients = new Map<ClientConnection, { readonly connectedAt: number; notifiedAt?: number }>();
  /**
   * The addresses of all brokers, with the time since which they are no longer announced. A partitioned
   * broker stops announcing the others.
   */
  readonly #urls = new Map<string, number>();
  /** For each host, the number of connections that were just closed and have not tried to reconnect yet. */
  readonly #recentlyClosed = new Map<string, { readonly count: number; readonly at: number }>();
  #partitionedAt: number | undefined;

  constructor(private readonly clock: Clock) {}

  /** @returns The function to call when the connection has ended. */
  add(client: ClientConnection): () => void {
    this.#clients.set(client, { connectedAt: this.clock.now() });
    return () => void this.#clients.delete(client);
  }

  /** Called for each new connection. It refuses one for each connection of this host that was just closed. */
  refuses(host: string): boolean {
    const { count = 0, at = 0 } = this.#recentlyClosed.get(host) ?? {};
    if (count === 0 || this.clock.now() - at >= REFUSE_RECONNECT_MS) return false;
    this.#recentlyClosed.set(host, { count: count - 1, at });
    return true;
  }

  /** Called with the `connect_urls` of each INFO of the broker. */
  updateBrokerUrls(urls: unknown): void {
    const now = this.clock.now();
    for (const [url, withdrawnAt] of this.#urls) this.#urls.set(url, Math.min(withdrawnAt, now));
    for (const url of Array.isArray(urls) ? urls.map(String) : []) this.#urls.set(url, Infinity);
  }

  /** Must be called a few times a second. Returns the number of clients that it has told to leave. */
  check(isPartitioned: boolean): number {
    const now = this.clock.now();
    for (const [url, withdrawnAt] of this.#urls)
      if (!isPartitioned && now - withdrawnAt >= WITHDRAWN_URL_TTL_MS) this.#urls.delete(url);
    if (!isPartitioned && this.#partitionedAt === undefined) return 0;
    for (const [host, { at }] of this.#recentlyClosed)
      if (now - at >= REFUSE_RECONNECT_MS) this.#recentlyClosed.delete(host);
    let notifiedCount = 0;
    const partitionedAt = (this.#partitionedAt ??= now);
    for (const [client, times] of this.#clients) {
      const { connectedAt, notifiedAt } = times;
      const mayStay = now - connectedAt < Math.min(connectedAt - partitionedAt, STAY_MS_MAX);
      if (notifiedAt !== undefined) {
        if (now - notifiedAt < GRACE_MS && isPartitioned) continue;
        this.#recentlyClosed.set(client.host, {
          count: (this.#recentlyClosed.get(client.host)?.count ?? 0) + 1,
          at: now,
        });
        client.close();
      } else if (
        isPartitioned &&
        client.usesQuorum &&
        !mayStay &&
        client.notify({ ldm: true, connect_urls: [...this.#urls.keys()] })
      ) {
        times.notifiedAt = now;
        notifiedCount += 1;
      }
    }
    if (isPartitioned) return notifiedCount;
    this.#partitionedAt = undefined;
    this.#recentlyClosed.clear();
    return 0;
  }
}
