import { durationText, type RevisionTime } from "@quorate/inspection";
import type { VNode } from "preact";
import { useEffect, useState } from "preact/hooks";

const CLOCK = new Intl.DateTimeFormat("en-GB", { timeStyle: "medium" });
const DAY = new Intl.DateTimeFormat("en-GB", { dateStyle: "medium" });
/** From this uncertainty on, a time is shown without seconds. */
const VAGUE_MS = 10_000;
const VERY_VAGUE_MS = 10 * 60_000;

/** Returns the time of day in the browser's time zone. */
export function clockText(time: number): string {
  return CLOCK.format(time);
}

export function dayText(time: number): string {
  return DAY.format(time);
}

/** A time, with its day unless that is today. */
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
      {clockText(time).slice(0, isVague ? 5 : 8)}
    </time>
  );
}

/** A time by the browser's clock, and how long ago it is. */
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

/** When a revision was written, no more exactly than it is known. */
export function WrittenAt({ earliest, latest }: RevisionTime): VNode {
  const isVague = latest - earliest >= VAGUE_MS;
  const isBound = latest - earliest >= VERY_VAGUE_MS;
  return (
    <>
      {isVague && (isBound ? "before " : "about ")}
      <Time time={isBound ? latest : (earliest + latest) / 2} isVague={isVague && !isBound} />
    </>
  );
}

export function uptimeText(startedAt: number | undefined, now: number): string {
  return startedAt === undefined ? "" : durationText(Math.max(0, now - startedAt) / 1000);
}
