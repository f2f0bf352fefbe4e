import type { LoadOptions } from "../../consistency/workloads/recorded-load";

/** Settings for the program inside, sent as JSON. */
export interface InsideSettings extends LoadOptions {
  readonly gateways: readonly string[];
  readonly brokerUrls: readonly string[];
  readonly cluster: string;
  readonly timeoutMs: number;
  readonly seed: number;
}
