import type { ClusterEvent } from "@quorate/inspection";
import type { VNode } from "preact";
import { readEvents } from "../gateway/cluster";
import { polled, useLive, type Live } from "../loading";
import { StatusIcon } from "./status-icon";
import { timeOfDayText, dayText } from "./times";

const TIMELINE_SOURCE = polled(readEvents, { everyMs: 3000, needs: "gateway" });

/** A hook that polls the cluster's timeline of events. The oldest event comes first. */
export function useEvents(): Live<readonly ClusterEvent[]> {
  return useLive(TIMELINE_SOURCE, []);
}

/** Lists timeline events, grouped by day. `events` must be sorted newest first. */
export function Events({ events }: { readonly events: readonly ClusterEvent[] }): VNode {
  const eventsByDay = [...Map.groupBy(events, ({ time }) => dayText(time))];
  return (
    <>
      {eventsByDay.map(([day, dayEvents]) => (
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
