import { DISK_BUCKETS_SECONDS, Histogram } from "@quorate/base";
import type { MetricRegistry } from "@quorate/telemetry";

/**
 * Maps a method name to etcd's request type in the duration metric. Txn is not listed, because the method
 * name doesn't tell whether a transaction is read-only, which decides its type. `ActivityMeter` times
 * transactions instead.
 */
const REQUEST_TYPES = new Map([
  ...["Range", "Put", "DeleteRange", "LeaseGrant", "LeaseRevoke", "Alarm"].map(sameNameEntry),
  ...["Authenticate", "AuthEnable", "AuthDisable", "AuthStatus"].map(sameNameEntry),
  ...["Add", "Get", "List", "Delete", "ChangePassword", "GrantRole", "RevokeRole"].map((verb) =>
    authEntry(`User${verb}`),
  ),
  ...["Add", "Get", "List", "Delete", "GrantPermission", "RevokePermission"].map((verb) =>
    authEntry(`Role${verb}`),
  ),
  ["Compact", "Compaction"],
]);

/** The histograms of one request type in the metric `etcd_server_request_duration_seconds`. */
export class RequestDurations {
  // etcd uses its histogram buckets for disk latencies for this metric too.
  readonly #succeeded = new Histogram(DISK_BUCKETS_SECONDS);
  readonly #failed = new Histogram(DISK_BUCKETS_SECONDS);

  observe(seconds: number, isSuccess: boolean): void {
    (isSuccess ? this.#succeeded : this.#failed).observe(seconds);
  }

  register(registry: MetricRegistry, type: string): this {
    const help = "Latency of requests: time from the start of a request to its answer, by etcd's types.";
    for (const [success, histogram] of Object.entries({ true: this.#succeeded, false: this.#failed }))
      registry.registerHistogram("etcd_server_request_duration_seconds", help, histogram, { success, type });
    return this;
  }
}

/**
 * Returns etcd's request type of a method, or `undefined` if etcd doesn't time it.
 *
 * @param rpc The full name of the method, such as `etcdserverpb.KV/Range`.
 */
export function requestTypeOf(rpc: string): string | undefined {
  return REQUEST_TYPES.get(rpc.slice(rpc.indexOf("/") + 1));
}

function sameNameEntry(method: string): [string, string] {
  return [method, method];
}

function authEntry(method: string): [string, string] {
  return [method, `Auth${method}`];
}
