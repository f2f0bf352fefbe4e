import { durationText, type RevisionTime } from "@quorate/inspection";
import type { VNode } from "preact";
import { useEffect, useState } from "preact/hooks";

const TIME_OF_DAY_FORMAT = new Intl.DateTimeFormat("en-GB", { timeStyle: "medium" });
const DATE_FORMAT = new Intl.DateTimeFormat("en-GB", { dateStyle: "medium" });
/** If a revision's write time is uncertain by at least this much, the time is shown without seconds. */
const APPROXIMATE_UNCERTAINTY_MS = 10_000;
/** If a revision's write time is uncertain by at least this much, only its upper bound is shown. */
const UPPER_BOUND_UNCERTAINTY_MS = 10 * 60_000;

/** Returns the time of day in the browser's time zone. */
export function timeOfDayText(time: number): string {
  return TIME_OF_DAY_FORMAT.format(time);
}

export function dayText(time: number): string {
  return DATE_FORMAT.format(time);
}

/** Shows a time of day, preceded by the date unless the date is today. */
export function Time({
  time,
  isVague = false,
}: {
  readonly time: number;
  /** If true, the time is shown without seconds. */
  readonly isVague?: boolean;
}): VNode {
  const isoTime = new Date(time).toISOString();
  return (
    <time dateTime={isoTime} title={isoTime}>
      {dayText(time) !== dayText(Date.now()) && `${dayText(time)}, `}
      {timeOfDayText(time).slice(0, isVague ? 5 : 8)}
    </time>
  );
}

/** Shows a time that was taken from the browser's clock, and how long ago that was. */
export function Age({ time }: { readonly time: number }): VNode {
  const [, triggerRender] = useState(0);
  useEffect(() => {
    const timer = window.setInterval(() => triggerRender(Date.now()), 1000);
    return () => clearInterval(timer);
  }, []);
  return (
    <>
      {/** Without `aria-live="off"`, a screen reader would announce the new age every second. */}
      <Time time={time} />, <span aria-live="off">{uptimeText(time, Date.now())} ago</span>
    </>
  );
}

/** Shows when a revision was written, with no more precision than is known. */
export function WrittenAt({ earliest, latest }: RevisionTime): VNode {
  const isApproximate = latest - earliest >= APPROXIMATE_UNCERTAINTY_MS;
  const isUpperBoundOnly = latest - earliest >= UPPER_BOUND_UNCERTAINTY_MS;
  return (
    <>
      {isApproximate && (isUpperBoundOnly ? "before " : "about ")}
      <Time
        time={isUpperBoundOnly ? latest : (earliest + latest) / 2}
        isVague={isApproximate && !isUpperBoundOnly}
      />
    </>
  );
}

export function uptimeText(startedAt: number | undefined, now: number): string {
  return startedAt === undefined ? "" : durationText(Math.max(0, now - startedAt) / 1000);
}
