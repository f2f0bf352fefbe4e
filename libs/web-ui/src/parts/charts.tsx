import { countOutcomes, percentileMs, type ClusterEvent, type Second } from "@quorate/inspection";
import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { logarithmicScale, chooseScale } from "../values/chart-scale";
import { Chart, type Line } from "./chart";

/**
 * The charts leave out this many of the newest seconds, because some gateways have not yet reported their
 * statistics for them.
 */
const INCOMPLETE_SECONDS = 2;

export function Charts({
  seconds,
  time,
  events,
}: {
  /** The request statistics for each second. */
  readonly seconds: readonly Second[];
  /** The current time, in milliseconds since 1970. */
  readonly time: number;
  readonly events: readonly ClusterEvent[];
}): VNode {
  // Both charts show the values of the same second.
  const [selectedTime, setSelectedTime] = useState<number>();
  const statsBySecondsAgo = new Map(seconds.map((second) => [second.secondsAgo, second]));
  const oldestAgeSeconds = 60 * Math.ceil((seconds.at(-1)?.secondsAgo ?? 1) / 60);
  const agesInSeconds = Array.from(
    { length: oldestAgeSeconds - INCOMPLETE_SECONDS + 1 },
    (_, index) => oldestAgeSeconds - index,
  );
  const times = agesInSeconds.map((age) => Math.floor(time / 1000) - age);
  const createLine = (
    name: string,
    colour: string,
    valueWithoutRequests: 0 | null,
    valueOf: (second: Second) => number | null,
  ): Line => ({
    name,
    colour,
    values: agesInSeconds.map((age) =>
      statsBySecondsAgo.has(age) ? valueOf(statsBySecondsAgo.get(age)!) : valueWithoutRequests,
    ),
  });
  const requestLines = [
    createLine("reads", "--blue", 0, (second) => countOutcomes(second).reads),
    createLine("writes", "--violet", 0, (second) => countOutcomes(second).writes),
    createLine("failed", "--error", 0, ({ failed }) => failed),
  ];
  const latencyLines = [
    createLine("p50", "--teal", null, latencyPercentileOf(50)),
    createLine("p99", "--violet", null, latencyPercentileOf(99)),
    createLine("max", "--faint", null, ({ longestMs }) => longestMs),
  ];
  const longestMs = seconds.reduce((longest, second) => Math.max(longest, second.longestMs), 10);
  const sharedChartProps = { times, events, selectedTime, onSelect: setSelectedTime };
  return (
    <div class="columns">
      <Chart
        title="Requests per second"
        lines={requestLines}
        scale={chooseScale(requestLines.map(({ values }) => values))}
        {...sharedChartProps}
      />
      <Chart
        title="Latency in milliseconds"
        lines={latencyLines}
        scale={logarithmicScale(longestMs, 0.1)}
        {...sharedChartProps}
      />
    </div>
  );
}

function latencyPercentileOf(percent: number): (second: Second) => number | null {
  return ({ latencies, longestMs }) =>
    latencies ? Math.min(longestMs, percentileMs(latencies, percent)) : null;
}
