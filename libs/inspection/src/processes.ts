/** What every process tells about itself. Times are milliseconds since 1970, by its own clock. */
export interface ProcessFacts {
  readonly host: string;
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

/** A part of the cluster that holds no data. Earlier builds tell only some of the fields. */
export interface ServiceOverview {
  readonly kind: "gateway" | "fan-out" | "broker" | "backup agent";
  readonly name: string;
  /** For clients of a gateway or broker; else the name of the host. */
  readonly address?: string | undefined;
  readonly version?: string | undefined;
  readonly startedAt?: number | undefined;
  /** What it does now, for people. */
  readonly work: string;
  /** Set if its reports have ended. It may be down, stopped on purpose, or cut off. */
  readonly silentSince?: number | undefined;
}
