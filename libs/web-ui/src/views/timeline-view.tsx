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

const EVENT_FILTERS: Readonly<Record<string, (event: ClusterEvent) => boolean>> = {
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
  const { rows: shownEventCount = EVENTS_PER_PAGE } = route;
  const filterName = choiceOrFirst(Object.keys(EVENT_FILTERS), route.show);
  return (
    <Card title="Timeline">
      <Choice
        label="Show"
        choices={Object.keys(EVENT_FILTERS)}
        chosen={filterName}
        choose={(show) => goTo({ view: "timeline", show })}
      />
      <Loaded live={useEvents()} to="read the timeline">
        {(allEvents) => {
          const events = allEvents.filter(EVENT_FILTERS[filterName]!).reverse();
          return (
            <>
              <Events events={events.slice(0, shownEventCount)} />
              {events.length === 0 && <p class="quiet">The timeline has no such event.</p>}
              {events.length > shownEventCount && (
                <button onClick={() => replaceRoute({ ...route, rows: shownEventCount + EVENTS_PER_PAGE })}>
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
