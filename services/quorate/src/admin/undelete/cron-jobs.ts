/**
 * Decides whether a restored CronJob would repeat a run.
 *
 * Kubernetes starts the newest scheduled run that is later than the last one in the `status`. If that run
 * became due after the deletion, the CronJob just continues its schedule. But if it happened before the
 * deletion, the old `status` doesn't record it, and it would run again.
 */
import { cronSchedule } from "@quorate/backup-agent";
import { equalBytes } from "@quorate/base";
import { decodeObject, textAt, valueAt, type Json } from "@quorate/kubernetes";

/**
 * Returns true if restoring the value `old` of a CronJob may repeat a run.
 *
 * @param time Now, in milliseconds since 1970.
 * @param deleted The value that the CronJob had when it was deleted, if that is known.
 */
export function mayRepeatRun(old: Uint8Array, time: number, deleted?: Uint8Array): boolean {
  if (deleted !== undefined && equalBytes(old, deleted)) return false;
  const cronJob = decodeObject(old);
  const last = deleted && decodeObject(deleted);
  const spec = valueAt(cronJob, "spec");
  if (valueAt(spec, "suspend") === true) return false;
  const earliestStart = time - Number(valueAt(spec, "startingDeadlineSeconds") ?? Infinity) * 1000;
  const timeZone = textAt(spec, "timeZone");
  // Without a time zone, a CronJob uses that of kube-controller-manager: UTC in a container, and otherwise
  // most likely this machine's.
  const zones =
    timeZone === undefined ? ["UTC", new Intl.DateTimeFormat().resolvedOptions().timeZone] : [timeZone];
  try {
    return zones.some((zone) => {
      const schedule = cronSchedule(textAt(spec, "schedule") ?? "", zone);
      const isDue = (state: Json | undefined): boolean =>
        (schedule.after(Math.max(lastRunOf(state), earliestStart)) ?? Infinity) <= time;
      return isDue(cronJob) && (last === undefined || !isDue(last));
    });
  } catch {
    return true; // It is encrypted, or only Kubernetes understands its schedule.
  }
}

function lastRunOf(cronJob: Json | undefined): number {
  const text =
    textAt(cronJob, "status", "lastScheduleTime") ?? textAt(cronJob, "metadata", "creationTimestamp");
  return text === undefined ? 0 : Date.parse(text);
}
