import type { MetricRegistry, Sample } from "@quorate/service";
import type { ActivityMeter } from "../middleware/metrics/activity-meter";
import type { Certificates } from "./certificates";
import type { UsageSampler } from "../api/inspection/usage-sampler";

/** Adds the metrics by prefix and by user. */
export function registerNamedMetrics(
  registry: MetricRegistry,
  activity: Pick<ActivityMeter, "totals">,
  sampler: Pick<UsageSampler, "rows">,
): void {
  for (const [label, ranking] of [
    ["prefix", "prefixes"],
    ["user", "users"],
  ] as const) {
    registry.observe(
      "counter",
      `quorate_${label}_requests_total`,
      `Requests for keys and leases, by ${label}.`,
      () =>
        activity.totals(ranking).flatMap(({ name, requests, writes }) => [
          { labels: { [label]: name, kind: "read" }, value: requests - writes },
          { labels: { [label]: name, kind: "write" }, value: writes },
        ]),
    );
    registry.observe(
      "counter",
      `quorate_${label}_traffic_bytes_total`,
      `Bytes of requests and their answers, by ${label}.`,
      () => activity.totals(ranking).map(({ name, bytes }) => ({ labels: { [label]: name }, value: bytes })),
    );
  }
  const sizes = (field: "keys" | "bytes") => (): Sample[] =>
    sampler.rows.map((row) => ({ labels: { prefix: row.name, depth: `${row.depth}` }, value: row[field] }));
  registry.observe(
    "gauge",
    "quorate_prefix_keys",
    "Number of keys in each of the largest prefixes.",
    sizes("keys"),
  );
  registry.observe(
    "gauge",
    "quorate_prefix_size_bytes",
    "Size of the keys and current values in each of the largest prefixes.",
    sizes("bytes"),
  );
}

export function registerCertificateMetrics(
  registry: MetricRegistry,
  certificates: Pick<Certificates, "expiries">,
): void {
  registry.observe(
    "gauge",
    "quorate_certificate_expiry_timestamp_seconds",
    "When the certificate that a flag names expires, in seconds since 1970.",
    () => certificates.expiries.map(({ flag, expiresAt }) => ({ labels: { flag }, value: expiresAt / 1000 })),
  );
}
