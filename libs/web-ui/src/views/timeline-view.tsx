import type { ClusterEvent } from "@quorate/inspection";
import type { VNode } from "preact";
import { Command } from "../parts/command";
import { Choice } from "../parts/controls";
import { Events, useEvents } from "../parts/events";
import { Card } from "../parts/layout";
import { Loaded } from "../parts/loaded";
import { replaceRoute, goTo, useRoute } from "../router";
import { choiceOrFirst } from "../values/view-route";

const EVENTS_PER_PAGE = 100;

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

export function TimelineView(): VNode {
  const route = useRoute();
  const { rows = EVENTS_PER_PAGE } = route;
  const filter = choiceOrFirst(Object.keys(FILTERS), route.show);
  return (
    <Card title="Timeline">
      <Choice
        label="Show"
        choices={Object.keys(FILTERS)}
        chosen={filter}
        choose={(show) => goTo({ view: "timeline", show })}
      />
      <Loaded live={useEvents()} to="read the timeline">
        {(allEvents) => {
          const events = allEvents.filter(FILTERS[filter]!).reverse();
          return (
            <>
              <Events events={events.slice(0, rows)} />
              {events.length === 0 && <p class="quiet">The timeline has no such event.</p>}
              {events.length > rows && (
                <button onClick={() => replaceRoute({ ...route, rows: rows + EVENTS_PER_PAGE })}>
                  Show earlier events
                </button>
              )}
            </>
          );
        }}
      </Loaded>
      <p class="quiet">
        Times are in your time zone, {Intl.DateTimeFormat().resolvedOptions().timeZone}. In a terminal:{" "}
        <Command text="quorate events" />
      </p>
    </Card>
  );
}
