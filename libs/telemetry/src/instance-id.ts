// OpenTelemetry requires a `service.instance.id` that is unique to a process, but many clusters have a member
// `m1`. A random id would start new time series at each restart, and the member id isn't known yet when
// logging starts. So the id is derived from the creation time of the data directory, which is as good as a
// stored random number. A process that starts before the directory exists gets a random id.
import { hash, randomUUID } from "node:crypto";
import { statSync } from "node:fs";
import { hostname } from "node:os";

let instanceIdSuffix: string | undefined;

/**
 * Returns the instance id of this process, such as `m1-3f9a61c2`. The first call fixes the suffix, so that
 * traces, metrics and logs all carry the same id.
 */
export function instanceId(name: string, dataDir?: string): string {
  instanceIdSuffix ??= hash("sha256", directoryFingerprint(dataDir) ?? randomUUID()).slice(0, 8);
  return `${name}-${instanceIdSuffix}`;
}

function directoryFingerprint(dataDir: string | undefined): string | undefined {
  if (dataDir === undefined) return undefined;
  try {
    // eslint-disable-next-line quorate/no-blocking-calls -- runs once, at the start
    const { birthtimeNs, ino } = statSync(dataDir, { bigint: true });
    return birthtimeNs === 0n ? undefined : `${hostname()} ${ino} ${birthtimeNs}`;
  } catch {
    return undefined;
  }
}
