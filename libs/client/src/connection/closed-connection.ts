import { messageOf } from "@quorate/base";
import { QuorateError } from "../errors";
import type { NatsConnectionLike } from "./nats-connection";

/**
 * Returns why a connection has ended, or `undefined` if the application has closed it.
 *
 * @param sharedConnection The application's connection, or `undefined` if the client opened its own.
 * @param wasConnected False if the connection had already lost its broker before it ended.
 */
export async function closedConnectionError(
  sharedConnection: NatsConnectionLike | undefined,
  wasConnected: boolean,
): Promise<QuorateError | undefined> {
  const cause = await sharedConnection?.closed();
  // A connection that never reconnects reports no error if its broker shuts down cleanly.
  const { options } = (sharedConnection ?? {}) as { readonly options?: { readonly reconnect?: boolean } };
  if (sharedConnection !== undefined && cause == null && (wasConnected || options?.reconnect !== false))
    return undefined;
  const causeSuffix = cause == null ? "" : `: ${messageOf(cause)}`;
  const advice = sharedConnection === undefined ? "Connect again" : "Open it with maxReconnectAttempts: -1";
  return new QuorateError(
    "UNAVAILABLE",
    `The NATS connection has given up${causeSuffix}. ${advice}`,
    "definite",
    {
      cause,
    },
  );
}
