import { messageOf } from "@quorate/base";
import { QuorateError } from "../errors";
import type { NatsConnectionLike } from "./nats-connection";

/**
 * Returns why a connection has ended, or `undefined` if the application has closed it.
 *
 * @param shared The application's connection, or `undefined` if the client opened its own.
 * @param wasConnected False if it had lost its broker before.
 */
export async function closedConnectionError(
  shared: NatsConnectionLike | undefined,
  wasConnected: boolean,
): Promise<QuorateError | undefined> {
  const cause = await shared?.closed();
  // A connection that never reconnects reports no error if its broker shuts down cleanly.
  const { options } = (shared ?? {}) as { readonly options?: { readonly reconnect?: boolean } };
  if (shared !== undefined && cause == null && (wasConnected || options?.reconnect !== false))
    return undefined;
  const why = cause == null ? "" : `: ${messageOf(cause)}`;
  const advice = shared === undefined ? "Connect again" : "Open it with maxReconnectAttempts: -1";
  return new QuorateError("UNAVAILABLE", `The NATS connection has given up${why}. ${advice}`, "definite", {
    cause,
  });
}
