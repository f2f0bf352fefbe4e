/* eslint-disable quorate/no-blocking-calls -- runs only in a command */
import { closeSync, fdatasyncSync, openSync, rmSync, writeSync } from "node:fs";
import { join } from "node:path";
import { messageOf } from "@quorate/base";
import { failure, inspectFileSystem, ok, warning, type Finding } from "@quorate/options";

/** Size of each write. etcd's documentation on hardware measures disks with fio and the same size. */
const WRITE_BYTES = 2300;
const SYNCS_MAX = 500;
/**
 * The highest acceptable p99 sync latency, as in etcd's documentation. A slower disk delays heartbeats and
 * causes elections.
 */
const P99_MS_MAX = 10;

/**
 * Measures the sync latency of the data directory's disk.
 *
 * @param durationMs Longest time for the measurement, in milliseconds.
 */
export function checkSyncLatency(dataDir: string, durationMs: number): Finding {
  const path = join(inspectFileSystem(dataDir).path, `.quorate-check-${process.pid}`);
  try {
    const syncTimesMs = measureSyncTimes(path, durationMs);
    const median = quantile(syncTimesMs, 0.5);
    const p99 = quantile(syncTimesMs, 0.99);
    const text = `${p99.toFixed(1)} ms at the 99th percentile, ${median.toFixed(1)} ms at the median, of ${syncTimesMs.length} syncs`;
    if (p99 <= P99_MS_MAX) return ok("sync latency", text);
    return warning("sync latency", {
      text: `${text}. Every write waits for a sync, and a leader with a slow disk gives up its leadership`,
      remedy: `Use a disk that syncs within ${P99_MS_MAX} ms, without other load. If the disk was busy just now, run the check again.`,
    });
  } catch (error) {
    return failure("sync latency", {
      text: messageOf(error),
      remedy: "Check whether the disk is full or broken.",
    });
  } finally {
    rmSync(path, { force: true });
  }
}

/** Returns the time of each sync in milliseconds, sorted. */
function measureSyncTimes(path: string, durationMs: number): number[] {
  const file = openSync(path, "wx", 0o600);
  try {
    const block = Buffer.alloc(WRITE_BYTES, 0x51);
    const times: number[] = [];
    const deadline = performance.now() + durationMs;
    do {
      writeSync(file, block);
      const syncStartedAt = performance.now();
      fdatasyncSync(file);
      times.push(performance.now() - syncStartedAt);
    } while (times.length < SYNCS_MAX && performance.now() < deadline);
    return times.sort((a, b) => a - b);
  } finally {
    closeSync(file);
  }
}

function quantile(sortedValues: readonly number[], fraction: number): number {
  return sortedValues[Math.min(sortedValues.length - 1, Math.floor(sortedValues.length * fraction))]!;
}
