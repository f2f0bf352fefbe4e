import {
  LOAD_ORDERS,
  loadText,
  RANKINGS,
  rankingTable,
  RANKING_ROWS_MAX,
  throttlingTable,
  slowRequestTable,
  watcherTable,
  type Overview,
} from "@quorate/inspection";
import type { VNode } from "preact";
import { Charts } from "../parts/charts";
import { Choice, Toggle } from "../parts/controls";
import { useEvents } from "../parts/events";
import { Card, Table } from "../parts/layout";
import { replaceRoute, useRoute } from "../router";
import { choiceOrFirst } from "../values/view-route";

const DEFAULT_RANKING_ROWS = 8;

export function LoadView({ overview: { details, time } }: { readonly overview: Overview }): VNode {
  const route = useRoute();
  const sortBy = choiceOrFirst(LOAD_ORDERS, route.order);
  const rowCount = Math.min(route.rows ?? DEFAULT_RANKING_ROWS, RANKING_ROWS_MAX);
  const events = useEvents().value ?? [];
  if (details === undefined) return <p>Only users with the role root may see the load.</p>;
  const { activity } = details;
  // The table of the busiest connections shows keys, so it gets the full page width.
  const [connectionsCard, ...otherRankingCards] = RANKINGS.map((ranking) => (
    <Card title={`Busiest ${ranking}`}>
      <Table
        {...rankingTable(activity, ranking, rowCount, sortBy)}
        numeric={[1, 2, 3, 4]}
        empty={ranking === "services" ? "No requests of NATS clients with a name." : "No requests."}
      />
    </Card>
  ));
  return (
    <>
      <Charts seconds={activity.seconds} time={time} events={events} />
      <p>{loadText(activity)}</p>
      <p class="buttons">
        <Choice
          label="Sort by"
          choices={LOAD_ORDERS}
          chosen={sortBy}
          choose={(chosen) => replaceRoute({ ...route, order: chosen })}
        />
        <Toggle
          isOn={rowCount === RANKING_ROWS_MAX}
          set={(isOn) => replaceRoute({ ...route, rows: isOn ? RANKING_ROWS_MAX : undefined })}
        >
          Show {RANKING_ROWS_MAX} rows
        </Toggle>
      </p>
      {connectionsCard}
      <div class="columns">
        {otherRankingCards}
        <Card title="Watchers">
          <Table {...watcherTable(details)} numeric={[1, 2]} empty="No gateway has reported yet." />
        </Card>
        <Card title="Slowed down">
          <Table
            {...throttlingTable(activity, RANKING_ROWS_MAX)}
            numeric={[1, 2, 3, 4]}
            empty="Nobody was delayed or refused in the last ten seconds."
          />
        </Card>
      </div>
      <Card title="Slow requests">
        <Table
          {...slowRequestTable(activity, RANKING_ROWS_MAX)}
          numeric={[1, 4]}
          empty="No request of the last five minutes took 100 ms."
        />
      </Card>
    </>
  );
}
