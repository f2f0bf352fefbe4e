import { DISK_SECONDS, Histogram } from "@quorate/base";
import type { MetricRegistry } from "@quorate/telemetry";

/** etcd's types of requests, by the name of their method. Whether a Txn only reads is known after routing, so `ActivityMeter` times those. */
const TYPES = new Map([
  ...["Range", "Put", "DeleteRange", "LeaseGrant", "LeaseRevoke", "Alarm"].map(ownName),
  ...["Authenticate", "AuthEnable", "AuthDisable", "AuthStatus"].map(ownName),
  ...["Add", "Get", "List", "Delete", "ChangePassword", "GrantRole", "RevokeRole"].map((verb) =>
    ofAuth(`User${verb}`),
  ),
  ...["Add", "Get", "List", "Delete", "GrantPermission", "RevokePermission"].map((verb) =>
    ofAuth(`Role${verb}`),
  ),
  ["Compact", "Compaction"],
]);

/** The series of one type in `etcd_server_request_duration_seconds`. */
export class RequestDurations {
  // etcd has the same bounds as for disks.
  readonly #succeeded = new Histogram(DISK_SECONDS);
  readonly #failed = new Histogram(DISK_SECONDS);

  observe(seconds: number, isSuccess: boolean): void {
    (isSuccess ? this.#succeeded : this.#failed).observe(seconds);
  }

  showIn(registry: MetricRegistry, type: string): this {
    const help = "Latency of requests: time from the start of a request to its answer, by etcd's types.";
    for (const [success, histogram] of Object.entries({ true: this.#succeeded, false: this.#failed }))
      registry.show("etcd_server_request_duration_seconds", help, histogram, { success, type });
    return this;
  }
}

/** @param rpc `etcdserverpb.KV/Range` @returns `undefined` if etcd doesn't time this method. */
export function requestTypeOf(rpc: string): string | undefined {
  return TYPES.get(rpc.slice(rpc.indexOf("/") + 1));
}

function ownName(method: string): [string, string] {
  return [method, method];
}

function ofAuth(method: string): [string, string] {
  return [method, `Auth${method}`];
}
