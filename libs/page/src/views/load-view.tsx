import {
  loadText,
  numberText,
  RANKINGS,
  rankingTable,
  ROWS_MAX,
  slowedTable,
  slowTable,
  type OverviewDetails,
} from "@quorate/inspection";
import type { VNode } from "preact";
import { Charts } from "../parts/charts";
import { Card, Table } from "../parts/layout";

const RANKING_ROWS = 8;

export function LoadView({ details }: { readonly details: OverviewDetails | undefined }): VNode {
  if (details === undefined) return <p>Only users with the role root may see the load.</p>;
  const { activity, gateways } = details;
  // The table of connections has keys, so it needs the whole width.
  const [connections, ...others] = RANKINGS.map((ranking) => (
    <Card title={`Busiest ${ranking}`}>
      <Table {...rankingTable(activity, ranking, RANKING_ROWS)} empty="No requests." />
    </Card>
  ));
  return (
    <>
      <Charts seconds={activity.seconds} />
      <p>{loadText(activity)}</p>
      {connections}
      <div class="columns">
        {others}
        <Card title="Watchers">
          <Table
            head={["Gateway", "Watchers", "Revisions behind"]}
            rows={gateways.map(({ name, watchers, watchLag }) => [
              name,
              numberText(watchers),
              numberText(watchLag),
            ])}
            empty="No gateway has reported yet."
          />
        </Card>
      </div>
      <Card title="Slowed down">
        <Table
          {...slowedTable(activity, ROWS_MAX)}
          empty="Nobody was delayed or refused in the last ten seconds."
        />
      </Card>
      <Card title="Slow requests">
        <Table {...slowTable(activity, ROWS_MAX)} empty="No request of the last five minutes took 100 ms." />
      </Card>
    </>
  );
}
