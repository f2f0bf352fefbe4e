import type { ClusterEvent } from "@quorate/inspection";
import type { VNode } from "preact";
import { Sign } from "./sign";
import { clockText, dayText } from "./times";

/** @param props `events` has the newest first. */
export function Events({ events }: { readonly events: readonly ClusterEvent[] }): VNode {
  const days = [...Map.groupBy(events, ({ time }) => dayText(time))];
  return (
    <>
      {days.map(([day, same]) => (
        <div key={day} class="events">
          <h3>{day === dayText(Date.now()) ? "Today" : day}</h3>
          <ol>
            {same.map(({ id, time, level, text }) => (
              <li key={id} class={level}>
                <time dateTime={new Date(time).toISOString()}>{clockText(time)}</time>{" "}
                <span class="mark">{level === "warning" && <Sign tone="warning" />}</span>
                <span>{text}</span>
              </li>
            ))}
          </ol>
        </div>
      ))}
    </>
  );
}
