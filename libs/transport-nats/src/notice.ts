/**
 * Events for the operator or owner of a transport, besides changes of its status. They never answer a call.
 */
export type TransportNotice =
  /** The broker will stop soon and then close the connection. Move work elsewhere. */
  | { readonly kind: "lame-duck"; readonly server: string }
  /** The broker refused a message or a subscription. Treat it as a fatal configuration error. */
  | {
      readonly kind: "permission-denied";
      readonly operation: "publish" | "subscription" | "unknown";
      readonly subject: string;
    }
  /** The transport can't log in again, and keeps trying. Reported once for each reason. */
  | { readonly kind: "login-failed"; readonly reason: string }
  /** Any other error from the broker, in its own words. */
  | { readonly kind: "broker-error"; readonly error: string }
  /** The broker doesn't answer pings, so the connection is closed. */
  | { readonly kind: "stale-connection"; readonly server: string }
  /**
   * The payload limit of a broker is too small. It was found after a reconnect. Large messages to this broker
   * are dropped.
   */
  | { readonly kind: "payload-limit"; readonly maxPayload: number; readonly needed: number }
  /** The client library refused to send a message, for example because of an invalid subject or header. */
  | { readonly kind: "not-publishable"; readonly subject: string; readonly error: unknown };
