/**
 * The status that every process reports about itself. Times are milliseconds since 1970, by its own clock.
 */
export interface ProcessFacts {
  readonly host: string;
  readonly pid: number;
  readonly version: string;
  readonly startedAt: number;
  /** The broker that the process is connected to. Missing while it has no connection. */
  readonly broker?: BrokerFacts | undefined;
}

/** A broker, as a process that is connected to it knows it. */
export interface BrokerFacts {
  readonly name: string;
  readonly version: string;
  /** The address at which this process reaches the broker. */
  readonly address: string;
}

/** A stateless service in an overview. */
export interface ServiceOverview {
  readonly kind: "gateway" | "fan-out" | "broker" | "backup agent";
  readonly name: string;
  /** The client address of a gateway or broker. For other services, the host name. */
  readonly address?: string | undefined;
  readonly version?: string | undefined;
  readonly startedAt?: number | undefined;
  /** A human-readable summary of what the service is doing. */
  readonly work: string;
  /**
   * The time since which the service has sent no status report. The service may be down or partitioned. A
   * service inside a member (`isSeparate` is not set) may also have been stopped on purpose.
   */
  readonly silentSince?: number | undefined;
  /**
   * Set if the service runs as its own process. Such a service tells the members when it shuts down
   * gracefully.
   */
  readonly isSeparate?: boolean | undefined;
}

/**
 * How many services of each kind are known to run, inside members or as separate processes. A service whose
 * status report is overdue doesn't count.
 */
export interface ServiceCounts {
  readonly gateways: number;
  readonly fanouts: number;
  /**
   * The number of brokers that have a connection from some running service. Brokers without such a connection
   * can't be counted, so more brokers may be running.
   */
  readonly brokers: number;
  /** Set for the cluster of `quorate dev`. */
  readonly isDevelopment?: boolean | undefined;
}

/** The name of the only broker of `quorate dev`. */
export const DEVELOPMENT_BROKER = "broker1";

/** How often a service that runs as a separate process sends its heartbeat to the members. */
export const PRESENCE_INTERVAL_MS = 2000;

/**
 * A credential that expires. A process uses it to log in to the brokers or to S3. Times are milliseconds
 * since 1970.
 */
export interface CredentialFacts {
  /** The command-line flag that names the credential's file, or "S3". */
  readonly source: string;
  /** The path of the credential's file, if it comes from a file. */
  readonly path?: string | undefined;
  readonly expiresAt: number;
  /**
   * The time from which the credential's renewal is overdue. For a short-lived credential, this time is close
   * to the expiry.
   */
  readonly renewBy: number;
}

/** A credential in a cluster overview, with the process that uses the credential. */
export interface OwnedCredential extends CredentialFacts {
  /** The member's name, or the kind and the name of a separate service. */
  readonly owner: string;
}
