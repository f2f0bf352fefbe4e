import { getHeapStatistics } from "node:v8";
import { credentialExpiries } from "@quorate/credentials";
import { processMemory, residentBytes } from "@quorate/memory";
import {
  droppedLogLines,
  EXPORT_FAILURES,
  openFileCount,
  openFilesMax,
  type MetricRegistry,
} from "@quorate/telemetry";

/** Adds metrics of the process, with the names that Prometheus's client libraries use. */
export function registerProcessMetrics(
  registry: MetricRegistry,
  listCredentialExpiries = credentialExpiries,
): void {
  registry.observe("counter", "process_cpu_seconds_total", "CPU time spent, in seconds.", () => {
    const { user, system } = process.cpuUsage();
    return (user + system) / 1e6;
  });
  registry.observe(
    "gauge",
    "process_resident_memory_bytes",
    "Resident memory (RSS), in bytes.",
    residentBytes,
  );
  registry.observe(
    "gauge",
    "quorate_credential_expiry_timestamp_seconds",
    "When a credential for the brokers or for S3 expires, in seconds since 1970.",
    () =>
      listCredentialExpiries().map(({ source, expiresAt }) => ({
        labels: { source },
        value: expiresAt / 1000,
      })),
  );
  registry.observe(
    "gauge",
    "quorate_credential_renew_by_timestamp_seconds",
    "When the renewal of a credential for the brokers or for S3 is overdue, in seconds since 1970.",
    () =>
      listCredentialExpiries().map(({ source, renewBy }) => ({ labels: { source }, value: renewBy / 1000 })),
  );
  const processStartUnixSeconds = Date.now() / 1000 - process.uptime();
  registry.observe(
    "gauge",
    "process_start_time_seconds",
    "When the process started, in seconds since 1970.",
    () => processStartUnixSeconds,
  );
  registry.observe("gauge", "process_open_fds", "Open file descriptors.", openFileCount);
  registry.observe(
    "gauge",
    "process_max_fds",
    "Largest number of open file descriptors that the system allows.",
    openFilesMax,
  );
  registry.observe(
    "gauge",
    "nodejs_heap_size_used_bytes",
    "JavaScript heap in use, in bytes.",
    () => getHeapStatistics().used_heap_size,
  );
  registry.observe("gauge", "nodejs_version_info", "Version of Node.js.", () => [
    { labels: { version: process.version }, value: 1 },
  ]);
  registry.observe(
    "counter",
    "quorate_log_lines_dropped_total",
    "Lines that were dropped because the log could not be written.",
    droppedLogLines,
  );
  registry.observe(
    "counter",
    "quorate_spans_dropped_total",
    "Spans that were dropped because the collector of traces did not take them.",
    () => EXPORT_FAILURES.dropped.traces,
  );
  registry.observe(
    "counter",
    "quorate_log_records_dropped_total",
    "Log records that were dropped because the collector of logs did not take them.",
    () => EXPORT_FAILURES.dropped.logs,
  );
  registry.observe(
    "counter",
    "quorate_data_points_rejected_total",
    "Data points that the collector of metrics has rejected with a partial success.",
    () => EXPORT_FAILURES.dropped.metrics,
  );
  registerMemoryMetrics(registry);
}

function registerMemoryMetrics(registry: MetricRegistry): void {
  registry.observe(
    "gauge",
    "quorate_memory_limit_bytes",
    "Memory that the process and its broker may take together: see --memory-limit.",
    () => processMemory()?.budget.limit.bytes,
  );
  registry.observe(
    "gauge",
    "quorate_memory_bytes",
    "Resident memory by its use: heaps (JavaScript objects), buffers (messages and cached rows), databases (RocksDB and other native code), code, broker.",
    () =>
      Object.entries({ ...processMemory()?.usageBreakdown() }).map(([use, value]) => ({
        labels: { use },
        value,
      })),
  );
  registry.observe(
    "counter",
    "quorate_memory_shortages_total",
    "Times that the process came near its memory limit, and took on less work.",
    () => processMemory()?.shortages,
  );
}
