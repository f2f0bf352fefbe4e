// A broker at `max_connections` sends its error right after its INFO, and closes. With `handshake_first` it
// sends only the error, in plain text. The library often misses that error: its own login resets the socket
// first, or it has begun a TLS handshake. So another connection, which sends nothing, reads the error.
import type { Clock } from "@quorate/base";
import { DebugEvents, Events, type Status } from "nats";
import type { BrokerTls } from "./broker-tls";
import type { ClientInternals } from "./client-internals";
import { parseBrokerError, readBrokerFirstLine } from "./read-first-line";

const REFUSAL_MS = 250;
/** The shortest time between two queries of the same broker, which logs each connection that it refuses. */
const QUERY_INTERVAL_MS = 1000;

/**
 * Returns the error of a broker that takes no more connections. An account's limit shows only after a login,
 * so this doesn't find it.
 */
export async function readRefusal(server: string): Promise<string | undefined> {
  const options = { timeoutMs: REFUSAL_MS, signal: new AbortController().signal, skipsInfo: true };
  return parseBrokerError(await readBrokerFirstLine(server, options).catch(() => ""));
}

/**
 * Asks a broker for its reason when it has answered an attempt to reconnect, and the attempt has then failed
 * without one.
 */
export function explainFailedReconnects(
  internals: Pick<ClientInternals, "onStatus" | "connected" | "receivedBytes">,
  tls: Pick<BrokerTls, "isHandshakeFirst"> | undefined,
  clock: Clock,
  onRefusal: (text: string) => void,
): void {
  /** The broker of the last attempt, until it has let the client in or sent an error. */
  let attemptedServer: string | undefined;
  const queriedAt = new Map<string, number>();
  const queryRefusal = async (server: string | undefined): Promise<void> => {
    if (server === undefined || clock.now() - (queriedAt.get(server) ?? -Infinity) < QUERY_INTERVAL_MS)
      return;
    queriedAt.set(server, clock.now());
    const text = await readRefusal(server);
    if (text !== undefined && !internals.connected) onRefusal(text);
  };
  internals.onStatus(({ type, data }: Status) => {
    // The library reports the end of an attempt only after the INFO and any handshake. A failed handshake
    // shows at the next attempt.
    const isNextAttempt = type === DebugEvents.Reconnecting;
    // If the handshake comes first and fails, the library shows no socket, and so no bytes.
    const mayGetResponse = internals.receivedBytes > 0 || tls?.isHandshakeFirst === true;
    if (type === Events.Disconnect || (isNextAttempt && mayGetResponse)) void queryRefusal(attemptedServer);
    if (isNextAttempt) attemptedServer = data as string;
    if (type === Events.Error || type === Events.Reconnect) attemptedServer = undefined;
    if (type === Events.Reconnect) queriedAt.clear();
  });
}
