import type { EndpointFlags } from "../endpoints/endpoint-flags";

export interface ConnectionFlags extends EndpointFlags {
  readonly natsUrl?: string;
  readonly cluster?: string;
  readonly dataDir?: string;
  readonly timeout?: string;
  readonly brokerCredentials?: string;
  readonly brokerTrustedCaFile?: string;
  readonly brokerCertFile?: string;
  readonly brokerKeyFile?: string;
  /** A name, or `NAME:PASSWORD`. */
  readonly user?: string;
  readonly password?: string;
  /**
   * Set by commands that must work while the cluster has no leader. The client may then log in without a
   * leader, but such a login is valid only for the status and the cluster overview.
   */
  readonly healthIsEnough?: boolean;
  /**
   * Set by long-running commands. Such a command switches to another broker if the current broker's member
   * loses quorum. Other commands stay connected, so that they show what that member sees.
   */
  readonly followsQuorum?: boolean;
  /**
   * True if the command may renew or revoke a shared lease, that is, a lease that the client library uses for
   * several keys with a TTL.
   */
  readonly changesSharedLeases?: boolean;
  /**
   * Set by commands that request the cluster overview only to give advice. Such a command continues if the
   * broker denies this user access to the overview.
   */
  readonly isOverviewOptional?: boolean;
}

export interface ClusterAddress {
  /** The brokers' addresses, separated by commas. */
  readonly servers: string;
  readonly cluster: string;
  readonly timeoutMs: number;
  readonly isDevelopment: boolean;
  readonly flags: ConnectionFlags;
  /**
   * True if the broker credentials in `flags` were found on this machine, and not given by the user. Such
   * credentials may be stale, left by a member that ran here earlier.
   */
  readonly isLoginDiscovered: boolean;
}
