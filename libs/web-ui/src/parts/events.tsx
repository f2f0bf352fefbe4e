import type { ClusterEvent } from "@quorate/inspection";
import type { VNode } from "preact";
import { readEvents } from "../gateway/cluster";
import { polled, useLive, type Live } from "../loading";
import { StatusIcon } from "./status-icon";
import { timeOfDayText, dayText } from "./times";

const EVENTS = polled(readEvents, { everyMs: 3000, needs: "gateway" });

/** Follows the timeline. The oldest event comes first. */
export function useEvents(): Live<readonly ClusterEvent[]> {
  return useLive(EVENTS, []);
}

/**
 * Lists timeline events, grouped by day. `events` must be sorted newest first.
 *
 * @param props `events` has the newest first.
 */
export function Events({ events }: { readonly events: readonly ClusterEvent[] }): VNode {
  const days = [...Map.groupBy(events, ({ time }) => dayText(time))];
  return (
    <>
      {days.map(([day, dayEvents]) => (
        <div key={day} class="events">
          <h3>{day === dayText(Date.now()) ? "Today" : day}</h3>
          <ol>
            {dayEvents.map(({ id, time, level, text }) => (
              <li key={id} class={level}>
                <time dateTime={new Date(time).toISOString()}>{timeOfDayText(time)}</time>{" "}
                <span class="mark">{level === "warning" && <StatusIcon tone="warning" />}</span>
                <span>{text}</span>
              </li>
            ))}
          </ol>
        </div>
      ))}
    </>
  );
}
