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
  /** Gets all items once and in order. It must call `consumed(delivery)` at once or later. */
  readonly receive: (items: readonly WatchItem[], delivery: number, traces?: RevisionTraces) => void;
  /** Called once if the cluster refuses the watch. Nothing follows. */
  readonly failed: (error: Error) => void;
  /** Called once if the store was restored or replaced, with the revision of the new one. Nothing follows. */
  readonly restored: (revision: number) => void;
  /** Called when nobody has served the watch for some seconds. It goes on trying. */
  readonly interrupted?: (() => void) | undefined;
  /**
   * True if the listener takes progress as proof that it has all past events. A fan-out always guarantees that. At a client address the
   * server may be an old etcd, where the guarantee costs more.
   */
  readonly needsReliableProgress?: boolean | undefined;
}

/** A connection to a client address of the cluster, without a broker. Requests have the same subjects and answers as on one. */
export interface EndpointConnection extends Pick<Transport, "request"> {
  /** @param login Gives the stream its token. `undefined`: the client has no credentials. */
  openWatch(listener: WatchListener, login?: RequestLogin): WatchStream;
}

export type ClientTransport = Transport | EndpointConnection;
