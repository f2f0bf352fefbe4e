import type { Logger } from "@quorate/telemetry";
import type { RoutesPlan } from "../config/broker-config";

/** The routes between this member's broker and the brokers of the other members, in both directions. */
export interface BrokerRoutes {
  /** The settings of the routes for the broker's configuration. */
  readonly plan: Omit<RoutesPlan, "cluster">;
  /** Call this once the broker runs. */
  started(broker: RunningBroker): void;
  /** Call this once the broker listens. */
  listening?(): void;
  /** Lets the running broker connect to those of these peer URLs that are new to it. */
  connect(peerUrls: readonly string[]): void;
  /** Makes the running broker dial these peer URLs again: see `RouteList`. */
  redial(peerUrls: readonly string[]): void;
  close(): void;
}

export interface RunningBroker {
  /** Lets the broker read its certificates again. */
  reload(): void;
  /** Lets the broker connect to these brokers from now on, in place of `plan.peers`. */
  connectTo(peers: readonly string[]): void;
}

export interface RoutesOptions {
  /** Peer URLs of this member. */
  readonly advertised: readonly string[];
  /** Peer URLs of the other members. */
  readonly others: readonly string[];
  /** Further peer URLs, which may be passed to `connect` later. */
  readonly laterPeerUrls?: readonly string[];
}

export interface RoutesDependencies {
  readonly logger: Logger;
  /** Called when the certificate of a member is revoked, after its connections have ended. */
  readonly revoked?: (() => void) | undefined;
}
