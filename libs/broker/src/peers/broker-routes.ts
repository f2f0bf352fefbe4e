import type { Logger } from "@quorate/telemetry";
import type { RoutesPlan } from "../config/broker-config";

/** The routes between this member's broker and the brokers of the other members, in both directions. */
export interface BrokerRoutes {
  /** The settings of the routes for the broker's configuration. */
  readonly plan: Omit<RoutesPlan, "cluster">;
  /** Must be called once the broker process has been started. */
  started(broker: RunningBroker): void;
  /** Must be called once the broker listens on its ports. */
  listening?(): void;
  /** Makes the running broker connect to each of these peer URLs that it doesn't know yet. */
  connect(peerUrls: readonly string[]): void;
  /**
   * Makes the running broker dial these peer URLs again, even if it has given up on them. See `RouteList`.
   */
  redial(peerUrls: readonly string[]): void;
  close(): void;
}

export interface RunningBroker {
  /** Makes the broker reload its certificates. */
  reload(): void;
  /** Replaces the list of other brokers to which this broker connects. */
  connectTo(peers: readonly string[]): void;
}

export interface RoutesOptions {
  /** Peer URLs of this member. */
  readonly advertised: readonly string[];
  /** Peer URLs of the other members. */
  readonly others: readonly string[];
  /** Peer URLs that are not connected at the start, but may be passed to `connect` later. */
  readonly laterPeerUrls?: readonly string[];
}

export interface RoutesDependencies {
  readonly logger: Logger;
  /**
   * Called when another member's certificate has been revoked, after the connections with that member have
   * been closed.
   */
  readonly revoked?: (() => void) | undefined;
}
