import type { ClusterEvent } from "@quorate/inspection";
import type { VNode } from "preact";
import { useState } from "preact/hooks";
import type { Loaded } from "../loading";
import { Command } from "../parts/command";
import { Events } from "../parts/events";
import { Card, Failure } from "../parts/layout";

const EVENTS_AT_ONCE = 100;

const FILTERS: Readonly<Record<string, (event: ClusterEvent) => boolean>> = {
  everything: () => true,
  warnings: ({ level }) => level === "warning",
  elections: ({ kind }) => kind.startsWith("leader"),
  "members and healings": ({ kind }) =>
    kind.startsWith("member") || ["healing", "recovered", "writes-kept"].includes(kind),
  alarms: ({ kind }) => kind.startsWith("alarm"),
  compactions: ({ kind }) => kind === "compaction",
  backups: ({ kind }) => kind.startsWith("backup"),
  "refusals by quota": ({ kind }) => kind === "quota-refusals",
};

export function TimelineView({ value, error }: Loaded<readonly ClusterEvent[] | undefined>): VNode {
  const [filter, setFilter] = useState("everything");
  const [shown, setShown] = useState(EVENTS_AT_ONCE);
  const events = (value ?? []).filter(FILTERS[filter]!).reverse();
  return (
    <Card title="Timeline">
      <label>
        Show{" "}
        <select onChange={({ currentTarget }) => setFilter(currentTarget.value)}>
          {Object.keys(FILTERS).map((name) => (
            <option>{name}</option>
          ))}
        </select>
      </label>
      <Failure to="read the timeline" error={error} />
      <Events events={events.slice(0, shown)} />
      {value && events.length === 0 && <p class="quiet">The timeline has no such event.</p>}
      {events.length > shown && (
        <button onClick={() => setShown(shown + EVENTS_AT_ONCE)}>Show earlier events</button>
      )}
      <p class="quiet">
        Times are in your time zone, {Intl.DateTimeFormat().resolvedOptions().timeZone}. In a terminal:{" "}
        <Command text="quorate events" />
      </p>
    </Card>
  );
}
