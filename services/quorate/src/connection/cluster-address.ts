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
  /** Set by commands that must also log in while there is no leader. */
  readonly healthIsEnough?: boolean;
}

export interface ClusterAddress {
  /** Addresses of the brokers, with commas. */
  readonly servers: string;
  readonly cluster: string;
  readonly timeoutMs: number;
  readonly isDevelopment: boolean;
  readonly flags: ConnectionFlags;
  /** Whether the credentials in `flags` were found on this machine, and not given. They may be those of an earlier member. */
  readonly isLoginFound: boolean;
}
