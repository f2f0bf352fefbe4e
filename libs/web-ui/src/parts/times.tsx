import { durationText, type RevisionTime } from "@quorate/inspection";
import type { VNode } from "preact";
import { useEffect, useState } from "preact/hooks";

const CLOCK = new Intl.DateTimeFormat("en-GB", { timeStyle: "medium" });
const DAY = new Intl.DateTimeFormat("en-GB", { dateStyle: "medium" });
/** From this uncertainty on, a time is shown without seconds. */
const APPROXIMATE_MS = 10_000;
/** From this uncertainty on, only the upper bound of a time is shown. */
const UPPER_BOUND_ONLY_MS = 10 * 60_000;

/** Returns the time of day in the browser's time zone. */
export function timeOfDayText(time: number): string {
  return CLOCK.format(time);
}

export function dayText(time: number): string {
  return DAY.format(time);
}

/** Shows a time, with its date unless that is today. */
export function Time({
  time,
  isVague = false,
}: {
  readonly time: number;
  readonly isVague?: boolean;
}): VNode {
  const iso = new Date(time).toISOString();
  return (
    <time dateTime={iso} title={iso}>
      {dayText(time) !== dayText(Date.now()) && `${dayText(time)}, `}
      {timeOfDayText(time).slice(0, isVague ? 5 : 8)}
    </time>
  );
}

/** Shows a time by the browser's clock, and how long ago it was. */
export function Age({ time }: { readonly time: number }): VNode {
  const [, setTick] = useState(0);
  useEffect(() => {
    const timer = window.setInterval(() => setTick(Date.now()), 1000);
    return () => clearInterval(timer);
  }, []);
  return (
    <>
      {/* A screen reader would otherwise speak every second. */}
      <Time time={time} />, <span aria-live="off">{uptimeText(time, Date.now())} ago</span>
    </>
  );
}

/** Shows when a revision was written, with no more precision than is known. */
export function WrittenAt({ earliest, latest }: RevisionTime): VNode {
  const isVague = latest - earliest >= APPROXIMATE_MS;
  const isUpperBoundOnly = latest - earliest >= UPPER_BOUND_ONLY_MS;
  return (
    <>
      {isVague && (isUpperBoundOnly ? "before " : "about ")}
      <Time
        time={isUpperBoundOnly ? latest : (earliest + latest) / 2}
        isVague={isVague && !isUpperBoundOnly}
      />
    </>
  );
}

export function uptimeText(startedAt: number | undefined, now: number): string {
  return startedAt === undefined ? "" : durationText(Math.max(0, now - startedAt) / 1000);
}
