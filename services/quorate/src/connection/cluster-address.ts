import type { EndpointFlags } from "../endpoints/endpoint-flags";

/**
 * The flags that choose the cluster to connect to and the login, and the options that a command sets for its
 * connection.
 */
export interface ConnectionFlags extends EndpointFlags {
  readonly natsUrl?: string;
  readonly cluster?: string;
  readonly dataDir?: string;
  /** The request timeout in seconds, as the user typed it. */
  readonly timeout?: string;
  readonly brokerCredentials?: string;
  readonly brokerTrustedCaFile?: string;
  readonly brokerCertFile?: string;
  readonly brokerKeyFile?: string;
  /** The user who logs in to the cluster: `NAME` or `NAME:PASSWORD`. */
  readonly user?: string;
  readonly password?: string;
  /**
   * True if the command must work while the cluster has no leader. The client may then log in without a
   * leader. Such a login is valid only for reading the status and the cluster overview.
   */
  readonly healthIsEnough?: boolean;
  /**
   * True if the client should switch to another broker when the member behind its current broker loses
   * quorum. Long-running commands set this. Other commands stay connected, so that they show what that member
   * sees.
   */
  readonly followsQuorum?: boolean;
  /**
   * True if the command may renew or revoke a shared lease. A shared lease is one that the client library has
   * granted for several keys with a TTL.
   */
  readonly changesSharedLeases?: boolean;
  /**
   * True if the command requests the cluster overview only to give advice. The command then continues if the
   * broker denies this user access to the overview.
   */
  readonly isOverviewOptional?: boolean;
}

export interface ClusterAddress {
  /** The brokers' addresses, separated by commas. */
  readonly servers: string;
  readonly cluster: string;
  readonly timeoutMs: number;
  /** True for a development cluster, which `quorate dev` runs. */
  readonly isDevelopment: boolean;
  readonly flags: ConnectionFlags;
  /**
   * True if the broker credentials in `flags` were found on this machine, and not given by the user. Such
   * credentials may be stale, left by a member that ran here earlier.
   */
  readonly isLoginDiscovered: boolean;
}
