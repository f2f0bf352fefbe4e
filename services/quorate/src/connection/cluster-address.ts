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
  /** Set by commands that must be able to log in even while there is no leader. */
  readonly healthIsEnough?: boolean;
  /**
   * Set by long-running commands, which switch to another broker if its member has no quorum. Other commands
   * stay, so that they show what that member sees.
   */
  readonly followsQuorum?: boolean;
  /** The command may renew or revoke a lease that the client library shares between keys with a TTL. */
  readonly changesSharedLeases?: boolean;
  /**
   * Set by commands that use the overview only for advice. They continue if the broker denies it to this
   * user.
   */
  readonly isOverviewOptional?: boolean;
}

export interface ClusterAddress {
  /** Addresses of the brokers, with commas. */
  readonly servers: string;
  readonly cluster: string;
  readonly timeoutMs: number;
  readonly isDevelopment: boolean;
  readonly flags: ConnectionFlags;
  /**
   * True if the credentials in `flags` were discovered on this machine, and not given by the user. They may
   * be those of an earlier member.
   */
  readonly isLoginDiscovered: boolean;
}
