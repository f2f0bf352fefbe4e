import { countOutcomes, percentileMs, type ClusterEvent, type Second } from "@quorate/inspection";
import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { logarithmicScale, chooseScale } from "../values/chart-scale";
import { Chart, type Line } from "./chart";

/** How many of the newest seconds are left out, because some gateways have not reported them yet. */
const INCOMPLETE_SECONDS = 2;

export function Charts({
  seconds,
  time,
  events,
}: {
  readonly seconds: readonly Second[];
  readonly time: number;
  readonly events: readonly ClusterEvent[];
}): VNode {
  // Both charts show the values of the same second.
  const [selectedTime, setSelectedTime] = useState<number>();
  const byAge = new Map(seconds.map((second) => [second.secondsAgo, second]));
  const oldest = 60 * Math.ceil((seconds.at(-1)?.secondsAgo ?? 1) / 60);
  const ages = Array.from({ length: oldest - INCOMPLETE_SECONDS + 1 }, (_, index) => oldest - index);
  const times = ages.map((age) => Math.floor(time / 1000) - age);
  const line = (
    name: string,
    colour: string,
    idleValue: 0 | null,
    valueOf: (second: Second) => number | null,
  ): Line => ({
    name,
    colour,
    values: ages.map((age) => (byAge.has(age) ? valueOf(byAge.get(age)!) : idleValue)),
  });
  const requests = [
    line("reads", "--blue", 0, (second) => countOutcomes(second).reads),
    line("writes", "--violet", 0, (second) => countOutcomes(second).writes),
    line("failed", "--error", 0, ({ failed }) => failed),
  ];
  const latencies = [
    line("p50", "--teal", null, percentile(50)),
    line("p99", "--violet", null, percentile(99)),
    line("max", "--faint", null, ({ longestMs }) => longestMs),
  ];
  const longestMs = seconds.reduce((longest, second) => Math.max(longest, second.longestMs), 10);
  const shared = { times, events, selectedTime, onSelect: setSelectedTime };
  return (
    <div class="columns">
      <Chart
        title="Requests per second"
        lines={requests}
        scale={chooseScale(requests.map(({ values }) => values))}
        {...shared}
      />
      <Chart
        title="Latency in milliseconds"
        lines={latencies}
        scale={logarithmicScale(longestMs, 0.1)}
        {...shared}
      />
    </div>
  );
}

function percentile(percent: number): (second: Second) => number | null {
  return ({ latencies, longestMs }) =>
    latencies ? Math.min(longestMs, percentileMs(latencies, percent)) : null;
}
