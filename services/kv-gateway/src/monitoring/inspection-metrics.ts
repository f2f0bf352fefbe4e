import { maxOf } from "@quorate/base";
import { JOB_STATES, type QueueFacts } from "@quorate/inspection";
import type { MetricRegistry, Sample } from "@quorate/telemetry";
import type { ActivityMeter } from "../middleware/metrics/activity-meter";
import type { Certificates } from "./certificates";
import type { QuotaSampler } from "../api/inspection/quota-sampler";
import type { UsageSampler } from "../api/inspection/usage-sampler";

/** Adds the metrics by prefix, user and service. */
export function registerNamedMetrics(
  registry: MetricRegistry,
  activity: Pick<ActivityMeter, "totals" | "slowed">,
  sampler: Pick<UsageSampler, "rows">,
): void {
  for (const [label, rankingName] of [
    ["prefix", "prefixes"],
    ["user", "users"],
    ["service", "services"],
  ] as const) {
    registry.observe(
      "counter",
      `quorate_${label}_requests_total`,
      `Requests for keys and leases, by ${label}.`,
      () =>
        activity.totals(rankingName).flatMap(({ name, requests, writes }) => [
          { labels: { [label]: name, kind: "read" }, value: requests - writes },
          { labels: { [label]: name, kind: "write" }, value: writes },
        ]),
    );
    registry.observe(
      "counter",
      `quorate_${label}_traffic_bytes_total`,
      `Bytes of requests and their answers, by ${label}.`,
      () =>
        activity.totals(rankingName).map(({ name, bytes }) => ({ labels: { [label]: name }, value: bytes })),
    );
  }
  for (const label of ["prefix", "user"] as const) {
    registry.observe(
      "counter",
      `quorate_${label}_refused_total`,
      `Requests that were refused by a quota or under overload, by ${label}.`,
      () =>
        activity.slowed.totals(label).flatMap(({ name, overQuota, overloaded }) => [
          { labels: { [label]: name, by: "quota" }, value: overQuota },
          { labels: { [label]: name, by: "overload" }, value: overloaded },
        ]),
    );
    registry.observe(
      "counter",
      `quorate_${label}_delay_seconds_total`,
      `Time in the gateway's queue of the requests that waited there for 20 ms or more, by ${label}.`,
      () =>
        activity.slowed
          .totals(label)
          .map(({ name, waitedMs }) => ({ labels: { [label]: name }, value: waitedMs / 1000 })),
    );
  }
  const prefixSizeSamples = (field: "keys" | "bytes") => (): Sample[] =>
    sampler.rows.map((row) => ({ labels: { prefix: row.name, depth: `${row.depth}` }, value: row[field] }));
  registry.observe(
    "gauge",
    "quorate_prefix_keys",
    "Number of keys in each of the largest prefixes.",
    prefixSizeSamples("keys"),
  );
  registry.observe(
    "gauge",
    "quorate_prefix_size_bytes",
    "Size of the keys and current values in each of the largest prefixes.",
    prefixSizeSamples("bytes"),
  );
}

/**
 * Registers the quota metrics.
 *
 * @param namedRegistry Gets the metrics whose labels name prefixes and users.
 */
export function registerQuotaMetrics(
  registry: MetricRegistry,
  namedRegistry: MetricRegistry,
  sampler: Pick<QuotaSampler, "mostUtilized" | "peakUtilization">,
): void {
  const quotaSamples = (field: "used" | "limit") => (): Sample[] =>
    sampler.mostUtilized.map(({ kind, name, resource, [field]: value }) => ({
      labels: { kind, name, resource },
      value,
    }));
  namedRegistry.observe(
    "gauge",
    "quorate_quota_used",
    "Usage of the 100 quota limits of prefixes and users that are closest to being reached.",
    quotaSamples("used"),
  );
  namedRegistry.observe(
    "gauge",
    "quorate_quota_limit",
    "The limits that quorate_quota_used shows.",
    quotaSamples("limit"),
  );
  registry.observe(
    "gauge",
    "quorate_quota_fullest_ratio",
    "The highest ratio of usage to quota limit among all prefixes and users.",
    () => Array.from(sampler.peakUtilization, ([resource, value]) => ({ labels: { resource }, value })),
  );
}

/**
 * Registers the work queue metrics.
 *
 * @param namedRegistry Gets the metrics whose labels name queues.
 */
export function registerQueueMetrics(
  registry: MetricRegistry,
  namedRegistry: MetricRegistry,
  queueSource: { readonly queues: readonly QueueFacts[] },
): void {
  namedRegistry.observe("gauge", "quorate_queue_jobs", "Jobs of each work queue, by their state.", () =>
    queueSource.queues.flatMap((queue) =>
      JOB_STATES.map((state) => ({ labels: { queue: queue.name, state }, value: queue[state] })),
    ),
  );
  namedRegistry.observe(
    "gauge",
    "quorate_queue_oldest_job_seconds",
    "How long the oldest job of each work queue has waited for a worker.",
    () =>
      queueSource.queues.flatMap(({ name, oldestSeconds: value }) =>
        value === undefined ? [] : { labels: { queue: name }, value },
      ),
  );
  registry.observe("gauge", "quorate_queues_dead_jobs", "Dead jobs of all work queues.", () => [
    { labels: {}, value: queueSource.queues.reduce((sum, { dead }) => sum + dead, 0) },
  ]);
  registry.observe(
    "gauge",
    "quorate_queues_oldest_job_seconds",
    "How long the oldest job of any work queue has waited for a worker.",
    () => [
      { labels: {}, value: maxOf([0, ...queueSource.queues.map(({ oldestSeconds = 0 }) => oldestSeconds)]) },
    ],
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
