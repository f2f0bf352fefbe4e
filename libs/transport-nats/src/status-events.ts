import type { TransportStatus } from "@quorate/transport";
import { DebugEvents, Events, type NatsConnection, type Status } from "nats";
import type { ClientInternals } from "./client-internals";
import type { TransportNotice } from "./notice";

/** Converts a status event of the library to a change of the transport's status, a notice, or both. */
export function reportStatus(
  event: Status,
  options: {
    readonly neededPayloadBytes: number;
    readonly onNotice: (notice: TransportNotice) => void;
    /** The broker's last `-ERR`. */
    readonly errorText: string;
  },
  dependencies: {
    readonly connection: NatsConnection;
    readonly internals: ClientInternals;
    /** Reports the new connection status to the transport. */
    readonly changed: (status: TransportStatus) => void;
  },
): void {
  const { connection, internals, changed } = dependencies;
  switch (event.type) {
    case Events.Disconnect:
      return changed("disconnected");
    case Events.Reconnect: {
      // The event was raised a few event loop turns ago, so the new connection may already be lost. In that
      // case a disconnect event follows.
      if (!internals.connected) return;
      const maxPayload = connection.info?.max_payload ?? 0;
      if (maxPayload < options.neededPayloadBytes) {
        options.onNotice({ kind: "payload-limit", maxPayload, needed: options.neededPayloadBytes });
      }
      return changed("connected");
    }
    case DebugEvents.StaleConnection:
      options.onNotice({ kind: "stale-connection", server: connection.getServer() });
      changed("disconnected");
      return internals.destroySocket();
    case Events.LDM:
      return options.onNotice({ kind: "lame-duck", server: formatServer(event.data) });
    case Events.Error:
      return options.onNotice(errorNotice(event, options.errorText));
    default:
      return; // the other events, about pings and newly announced brokers, need no report
  }
}

function errorNotice(event: Status, text: string): TransportNotice {
  const context = event.permissionContext;
  if (context === undefined) return { kind: "broker-error", error: text };
  const { operation, subject } = context;
  return {
    kind: "permission-denied",
    operation: operation === "publish" || operation === "subscription" ? operation : "unknown",
    subject,
  };
}

/**
 * Formats the server address in a status event. The library's type allows other values, but an address is a
 * string.
 */
function formatServer(data: Status["data"]): string {
  return typeof data === "string" ? data : JSON.stringify(data);
}
