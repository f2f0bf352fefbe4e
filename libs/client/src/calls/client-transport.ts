import type { RevisionTraces } from "@quorate/protocol";
import type { Transport } from "@quorate/transport";
import type { WatchItem } from "@quorate/watch";
import type { RequestLogin } from "./login-session";
import type { WatchConnection } from "./watch-connection";

/** The part of a watch stream that watches and informers use. */
export type WatchStream = Pick<
  WatchConnection,
  "create" | "progress" | "hasUnsentCommands" | "consumed" | "close"
>;

export interface WatchListener {
  /**
   * Receives all watch items exactly once and in order. `delivery` is the sequence number of this group of
   * items. For flow control, the listener must call the stream's `consumed(delivery)`, at once or later.
   */
  readonly receive: (items: readonly WatchItem[], delivery: number, traces?: RevisionTraces) => void;
  /** Called once if the cluster rejects the watch. No further callback follows. */
  readonly failed: (error: Error) => void;
  /**
   * Called once if the store was restored or replaced, with the new store's revision. No further callback
   * follows.
   */
  readonly restored: (revision: number) => void;
  /** Called when no server has served the watch for some seconds. The stream keeps retrying. */
  readonly interrupted?: (() => void) | undefined;
  /**
   * True if the listener treats a progress notification as proof that it has received all earlier events.
   * Quorate's fan-outs always guarantee this. A client that connects without a broker may be talking to an
   * old etcd, and must then do extra work to guarantee it.
   */
  readonly needsReliableProgress?: boolean | undefined;
}

/**
 * A direct connection to a client URL of the cluster, without a broker. Requests have the same subjects and
 * responses as through a broker.
 */
export interface EndpointConnection extends Pick<Transport, "request"> {
  /**
   * Opens a watch stream.
   *
   * @param login Supplies the stream's auth token. `undefined` if the client has no credentials.
   */
  openWatch(listener: WatchListener, login?: RequestLogin): WatchStream;
}

export type ClientTransport = Transport | EndpointConnection;
