/** What every process tells about itself. Times are milliseconds since 1970, by its own clock. */
export interface ProcessFacts {
  readonly host: string;
  readonly pid: number;
  readonly version: string;
  readonly startedAt: number;
  /** Missing while it is connected to none. */
  readonly broker?: BrokerFacts | undefined;
}

/** A broker, as a process that is connected to it knows it. */
export interface BrokerFacts {
  readonly name: string;
  readonly version: string;
  /** The address that this process uses for it. */
  readonly address: string;
}

/** A part of the cluster that holds no data. */
export interface ServiceOverview {
  readonly kind: "gateway" | "fan-out" | "broker" | "backup agent";
  readonly name: string;
  /** For clients of a gateway or broker; else the name of the host. */
  readonly address?: string | undefined;
  readonly version?: string | undefined;
  readonly startedAt?: number | undefined;
  /** What it does now, for people. */
  readonly work: string;
  /** Set if its reports have ended. It may be down or cut off. Without `isSeparate`, it may also have been stopped on purpose. */
  readonly silentSince?: number | undefined;
  /** Set for a process of its own that tells the members when it stops on purpose. */
  readonly isSeparate?: boolean | undefined;
}

/** How many services of each kind are known to run, in members and as separate processes. One whose report is overdue doesn't count. */
export interface ServiceCounts {
  readonly gateways: number;
  readonly fanouts: number;
  /** Only a broker that a running service uses can be seen, so there may be more. */
  readonly brokers: number;
  /** Set for the cluster of `quorate dev`. */
  readonly isDevelopment?: boolean | undefined;
}

/** The name of the only broker of `quorate dev`. */
export const DEVELOPMENT_BROKER = "broker1";

/** A separate service tells the members this often that it runs. */
export const PRESENCE_MS = 2000;

/** A credential with an expiry, by which a process logs in to the brokers or to S3. Times are milliseconds since 1970. */
export interface CredentialFacts {
  /** The flag that names its file, or "S3". */
  readonly source: string;
  readonly path?: string | undefined;
  readonly expiresAt: number;
  /** Its renewal is overdue from then on. The shorter a credential lives, the closer this is to its expiry. */
  readonly renewBy: number;
}

/** A credential in an overview. */
export interface OwnedCredential extends CredentialFacts {
  /** The member's name, or the kind and the name of a separate service. */
  readonly owner: string;
}
