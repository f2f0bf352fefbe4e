import type { Logger } from "@quorate/telemetry";
import type { RoutesPlan } from "../config/broker-config";

/** How the broker of a member reaches the other members' brokers, and they reach it. */
export interface BrokerRoutes {
  /** What the broker's configuration says about it. */
  readonly plan: Omit<RoutesPlan, "cluster">;
  /** Call this once the broker runs. */
  started(broker: RunningBroker): void;
  /** Call this once the broker listens. */
  listening?(): void;
  /** Lets the running broker connect to those of these peer URLs that are new to it. */
  connect(peerUrls: readonly string[]): void;
  /** Lets the running broker dial these peer URLs anew: see `RouteList`. */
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
  /** Further ones, which `connect` may name later. */
  readonly later?: readonly string[];
}

export interface RoutesDependencies {
  readonly logger: Logger;
  /** Called when the certificate of a member is revoked, after its connections have ended. */
  readonly revoked?: (() => void) | undefined;
}
