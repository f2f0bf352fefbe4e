/**
 * Disconnects plain NATS clients from a member that has no quorum, so that they reconnect to another member.
 *
 * Such a client knows nothing of Raft leaders. Its broker answers every ping, so the client would stay
 * connected, and its calls would fail, for as long as a partition lasts. NATS has one way to send a client
 * elsewhere: a lame duck mode notice, followed by closing the connection. The broker's own lame duck mode
 * also refuses new clients, and can't be left again. So the NATS proxy imitates the mode for single
 * connections.
 *
 * Only clients that have made a call that needs a quorum are disconnected. A client that only makes
 * serializable reads or status requests stays.
 */
import type { Clock } from "@quorate/base";
import { decodeBatchRequest, decodeMessage, etcdserverpb, tryDecode } from "@quorate/protocol";
import { groupSubjectOf } from "@quorate/transport";

/** The part of a client's connection that {@link LameDuck} uses. */
export interface ClientConnection {
  readonly host: string;
  /** Whether the client has made a call that needs a quorum, or has subscribed to change events. */
  readonly usesQuorum: boolean;
  /**
   * Sends the client an INFO line with these additional fields. Returns false if the line can't be sent right
   * now.
   */
  notify(fields: { readonly ldm: true; readonly connect_urls: readonly string[] }): boolean;
  close(): void;
}

/** The time between the lame duck notice and the closing of the client's connection. */
const LAME_DUCK_GRACE_MS = 400;
/**
 * A client that connects during a quorum outage may have nowhere else to go, so it isn't disconnected at
 * once. It may stay for as long as the outage had already lasted when it connected. This constant is the
 * upper limit of that time.
 */
const STAY_DURING_OUTAGE_MS_MAX = 10_000;
/**
 * How long the reconnect of a disconnected client is refused. Some NATS libraries first reconnect to the same
 * broker at once, and try the next one only if that fails.
 */
const REFUSE_RECONNECT_MS = 1000;
/**
 * How long another broker's address is remembered after this member's broker stops advertising it. While this
 * member is partitioned, no address expires. The time is limited because the address may soon belong to
 * another pod.
 */
const WITHDRAWN_URL_TTL_MS = 60_000;
const QUORUM_SUBJECT_PATTERN = /^quorate\.[^.]+\.(?:kv|lease|lock|election|watch|event)\./;

/**
 * True if a message to this subject can only be served with a quorum.
 *
 * @param payload The payload without headers. Serializable reads need no quorum, and neither does an empty
 *   batch, which clients send as a probe.
 */
export function needsQuorum(targetSubject: string, payload?: Buffer): boolean {
  const subject = groupSubjectOf(targetSubject) ?? targetSubject;
  if (!QUORUM_SUBJECT_PATTERN.test(subject)) return false;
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

function isSerializable(rangeRequestBytes: Uint8Array): boolean {
  const decode = (bytes: Uint8Array): boolean =>
    decodeMessage("RangeRequest", etcdserverpb.RangeRequest, bytes).serializable;
  return tryDecode(decode, rangeRequestBytes) === true;
}

export class LameDuck {
  /** The connected clients, with the times at which they connected and got the lame duck notice. */
  readonly #clients = new Map<ClientConnection, { readonly connectedAt: number; notifiedAt?: number }>();
  /**
   * The addresses of all brokers, each with the time since which it is no longer advertised (`Infinity` while
   * it is). Addresses are remembered because a partitioned broker stops advertising the other brokers.
   */
  readonly #withdrawnAtByBrokerUrl = new Map<string, number>();
  /** For each host, the number of connections that were just closed and have not tried to reconnect yet. */
  readonly #recentlyClosedByHost = new Map<string, { readonly count: number; readonly at: number }>();
  /** When this member was first seen without a quorum. `undefined` while it has a quorum. */
  #partitionedAt: number | undefined;

  constructor(private readonly clock: Clock) {}

  /** Registers a client. Returns the function to call when the client's connection has ended. */
  add(client: ClientConnection): () => void {
    this.#clients.set(client, { connectedAt: this.clock.now() });
    return () => void this.#clients.delete(client);
  }

  /**
   * Whether to refuse a new connection from this host. One reconnect is refused for each connection of the
   * host that was just closed, so that the client tries another member.
   */
  refuses(host: string): boolean {
    const { count = 0, at: closedAt = 0 } = this.#recentlyClosedByHost.get(host) ?? {};
    if (count === 0 || this.clock.now() - closedAt >= REFUSE_RECONNECT_MS) return false;
    this.#recentlyClosedByHost.set(host, { count: count - 1, at: closedAt });
    return true;
  }

  /** Called with the `connect_urls` of each INFO of the broker. */
  updateBrokerUrls(urls: unknown): void {
    const now = this.clock.now();
    for (const [url, withdrawnAt] of this.#withdrawnAtByBrokerUrl)
      this.#withdrawnAtByBrokerUrl.set(url, Math.min(withdrawnAt, now));
    for (const url of Array.isArray(urls) ? urls.map(String) : [])
      this.#withdrawnAtByBrokerUrl.set(url, Infinity);
  }

  /**
   * Sends lame duck notices and closes connections as needed. Must be called a few times a second. Returns
   * the number of clients that were notified in this call.
   */
  check(isPartitioned: boolean): number {
    const now = this.clock.now();
    for (const [url, withdrawnAt] of this.#withdrawnAtByBrokerUrl)
      if (!isPartitioned && now - withdrawnAt >= WITHDRAWN_URL_TTL_MS)
        this.#withdrawnAtByBrokerUrl.delete(url);
    if (!isPartitioned && this.#partitionedAt === undefined) return 0;
    for (const [host, { at: closedAt }] of this.#recentlyClosedByHost)
      if (now - closedAt >= REFUSE_RECONNECT_MS) this.#recentlyClosedByHost.delete(host);
    let notifiedCount = 0;
    const partitionedAt = (this.#partitionedAt ??= now);
    for (const [client, clientTimes] of this.#clients) {
      const { connectedAt, notifiedAt } = clientTimes;
      const mayStay = now - connectedAt < Math.min(connectedAt - partitionedAt, STAY_DURING_OUTAGE_MS_MAX);
      if (notifiedAt !== undefined) {
        if (now - notifiedAt < LAME_DUCK_GRACE_MS && isPartitioned) continue;
        this.#recentlyClosedByHost.set(client.host, {
          count: (this.#recentlyClosedByHost.get(client.host)?.count ?? 0) + 1,
          at: now,
        });
        client.close();
      } else if (
        isPartitioned &&
        client.usesQuorum &&
        !mayStay &&
        client.notify({ ldm: true, connect_urls: [...this.#withdrawnAtByBrokerUrl.keys()] })
      ) {
        clientTimes.notifiedAt = now;
        notifiedCount += 1;
      }
    }
    if (isPartitioned) return notifiedCount;
    this.#partitionedAt = undefined;
    this.#recentlyClosedByHost.clear();
    return 0;
  }
}
