/**
 * Decides whether a Kubernetes CronJob that is restored to an old value would repeat a run.
 *
 * Kubernetes starts the newest scheduled run that is later than the last run recorded in the CronJob's
 * `status`. If that run became due after the CronJob was deleted, the CronJob just continues its schedule.
 * But if the run happened before the deletion, the old `status` doesn't record it, and Kubernetes would start
 * it again.
 */
import { cronSchedule } from "@quorate/backup-agent";
import { equalBytes } from "@quorate/base";
import { decodeObject, textAt, valueAt, type Json } from "@quorate/kubernetes";

/**
 * Returns true if restoring a CronJob to `oldValue` may repeat a run.
 *
 * @param nowMs The current time, in milliseconds since 1970.
 * @param valueAtDeletion The value that the CronJob had when it was deleted, if that is known.
 */
export function mayRepeatRun(oldValue: Uint8Array, nowMs: number, valueAtDeletion?: Uint8Array): boolean {
  if (valueAtDeletion !== undefined && equalBytes(oldValue, valueAtDeletion)) return false;
  const cronJob = decodeObject(oldValue);
  const cronJobAtDeletion = valueAtDeletion && decodeObject(valueAtDeletion);
  const spec = valueAt(cronJob, "spec");
  if (valueAt(spec, "suspend") === true) return false;
  const earliestStartMs = nowMs - Number(valueAt(spec, "startingDeadlineSeconds") ?? Infinity) * 1000;
  const timeZone = textAt(spec, "timeZone");
  // A CronJob without a time zone uses the zone of kube-controller-manager. That is UTC in a container, and
  // otherwise most likely this machine's zone.
  const possibleTimeZones =
    timeZone === undefined ? ["UTC", new Intl.DateTimeFormat().resolvedOptions().timeZone] : [timeZone];
  try {
    return possibleTimeZones.some((zone) => {
      const schedule = cronSchedule(textAt(spec, "schedule") ?? "", zone);
      const hasDueRun = (cronJobVersion: Json | undefined): boolean =>
        (schedule.after(Math.max(lastScheduleTimeMs(cronJobVersion), earliestStartMs)) ?? Infinity) <= nowMs;
      return hasDueRun(cronJob) && (cronJobAtDeletion === undefined || !hasDueRun(cronJobAtDeletion));
    });
  } catch {
    return true; // The CronJob is encrypted, or its schedule has a syntax that only Kubernetes understands.
  }
}

function lastScheduleTimeMs(cronJob: Json | undefined): number {
  const text =
    textAt(cronJob, "status", "lastScheduleTime") ?? textAt(cronJob, "metadata", "creationTimestamp");
  return text === undefined ? 0 : Date.parse(text);
}
