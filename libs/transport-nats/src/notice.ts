/**
 * Events that a transport reports to its owner or operator, other than changes of its connection status. A
 * notice is never the result of a call.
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
  /**
   * The transport can't log in after a reconnect, and keeps trying. Each distinct reason is reported once.
   */
  | { readonly kind: "login-failed"; readonly reason: string }
  /** Any other error from the broker, with the broker's original text. */
  | { readonly kind: "broker-error"; readonly error: string }
  /** The broker doesn't answer pings, so the connection is closed. */
  | { readonly kind: "stale-connection"; readonly server: string }
  /**
   * After a reconnect, the new broker's `max_payload` turned out to be too small. Large messages to this
   * broker are dropped.
   */
  | { readonly kind: "payload-limit"; readonly maxPayload: number; readonly needed: number }
  /** The client library refused to send a message, for example because of an invalid subject or header. */
  | { readonly kind: "not-publishable"; readonly subject: string; readonly error: unknown };
