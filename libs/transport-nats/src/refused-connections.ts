// Finds out why a broker refuses connections. A broker at `max_connections` sends an error right after its
// INFO, and closes the connection. With `handshake_first` it sends only the error, in plain text. The `nats`
// library often misses that error, because its own login resets the socket first, or because it has begun a
// TLS handshake. So a separate connection, which sends nothing, reads the error.
import type { Clock } from "@quorate/base";
import { DebugEvents, Events, type Status } from "nats";
import type { BrokerTls } from "./broker-tls";
import type { ClientInternals } from "./client-internals";
import { parseBrokerError, readBrokerFirstLine } from "./read-first-line";

const REFUSAL_READ_TIMEOUT_MS = 250;
/**
 * The minimum interval between two probes of the same broker, because the broker logs each connection that it
 * refuses.
 */
const PROBE_INTERVAL_MS = 1000;

/**
 * Returns the error message of a broker that accepts no more connections. A NATS account's connection limit
 * is enforced only after a login, so this function doesn't detect it.
 */
export async function readRefusal(server: string): Promise<string | undefined> {
  const options = {
    timeoutMs: REFUSAL_READ_TIMEOUT_MS,
    signal: new AbortController().signal,
    skipsInfo: true,
  };
  return parseBrokerError(await readBrokerFirstLine(server, options).catch(() => ""));
}

/**
 * Watches for reconnect attempts that reach a broker but then fail without an error message. After such an
 * attempt, probes the broker for its reason, and passes the reason to `onRefusal`.
 */
export function explainFailedReconnects(
  internals: Pick<ClientInternals, "onStatus" | "connected" | "receivedBytes">,
  tls: Pick<BrokerTls, "isHandshakeFirst"> | undefined,
  clock: Clock,
  onRefusal: (text: string) => void,
): void {
  /**
   * The broker of the latest reconnect attempt. Cleared once that broker has accepted the client or sent an
   * error.
   */
  let attemptedServer: string | undefined;
  const probedAtByServer = new Map<string, number>();
  const probeForRefusal = async (server: string | undefined): Promise<void> => {
    if (server === undefined || clock.now() - (probedAtByServer.get(server) ?? -Infinity) < PROBE_INTERVAL_MS)
      return;
    probedAtByServer.set(server, clock.now());
    const refusalText = await readRefusal(server);
    if (refusalText !== undefined && !internals.connected) onRefusal(refusalText);
  };
  internals.onStatus(({ type, data }: Status) => {
    // The library emits a disconnect only for an attempt that got past the INFO and any TLS handshake. A
    // failed handshake is noticed only when the next attempt begins.
    const isNextAttempt = type === DebugEvents.Reconnecting;
    // With `handshake_first`, the library exposes no socket after a failed handshake, so `receivedBytes` is 0
    // even if the broker responded.
    const mayHaveResponded = internals.receivedBytes > 0 || tls?.isHandshakeFirst === true;
    if (type === Events.Disconnect || (isNextAttempt && mayHaveResponded))
      void probeForRefusal(attemptedServer);
    if (isNextAttempt) attemptedServer = data as string;
    if (type === Events.Error || type === Events.Reconnect) attemptedServer = undefined;
    if (type === Events.Reconnect) probedAtByServer.clear();
  });
}
