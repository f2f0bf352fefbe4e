import { durationText, numberText, type Second } from "@quorate/inspection";
import type { VNode } from "preact";
import { Card } from "./layout";

/** Some gateways have not reported the newest seconds yet. */
const INCOMPLETE_SECONDS = 2;
const HEIGHT = 100;

type Lines = Readonly<Record<string, (second: Second) => number>>;

const THROUGHPUT: Lines = {
  reads: ({ requests, writes }) => requests - writes,
  writes: ({ writes }) => writes,
  failed: ({ failed }) => failed,
};
const LATENCY: Lines = {
  mean: ({ totalMs, requests }) => totalMs / requests,
  slowest: ({ longestMs }) => longestMs,
};

export function Charts({ seconds }: { readonly seconds: readonly Second[] }): VNode {
  const byAge = new Map(seconds.map((second) => [second.secondsAgo, second]));
  const shownSeconds = 60 * Math.ceil((seconds.at(-1)?.secondsAgo ?? 1) / 60);
  const points = Array.from({ length: shownSeconds - INCOMPLETE_SECONDS + 1 }, (_, x) =>
    byAge.get(shownSeconds - x),
  );
  return (
    <div class="columns">
      <Chart title="Requests per second" lines={THROUGHPUT} points={points} />
      <Chart title="Latency in milliseconds" lines={LATENCY} points={points} />
    </div>
  );
}

function Chart({
  title,
  lines,
  points,
}: {
  readonly title: string;
  readonly lines: Lines;
  readonly points: readonly (Second | undefined)[];
}): VNode {
  const width = points.length - 1;
  const series = Object.entries(lines).map(([name, valueOf]) => ({
    name,
    values: points.map((second) => (second ? valueOf(second) : 0)),
  }));
  const highest = series.flatMap(({ values }) => values).reduce((a, b) => Math.max(a, b), 1);
  const step = 10 ** Math.floor(Math.log10(highest));
  const top = Math.ceil(highest / step) * step;
  return (
    <Card title={title}>
      <p class="legend">
        {series.map(({ name, values }) => (
          <span class={name}>
            {name} <b>{numberText(values.at(-1)!)}</b>
          </span>
        ))}
      </p>
      <div class="chart">
        <div class="scale">
          {[top, top / 2, 0].map((value) => (
            <span>{numberText(value)}</span>
          ))}
        </div>
        <svg
          viewBox={`0 0 ${width} ${HEIGHT}`}
          preserveAspectRatio="none"
          role="img"
          aria-label={`${title}: up to ${numberText(highest)}`}
        >
          <path d={[0, HEIGHT / 2, HEIGHT].map((y) => `M0 ${y}H${width}`).join("")} />
          {series
            .filter(({ values }) => values.some((value) => value > 0))
            .map(({ name, values }) => (
              <polyline
                class={name}
                points={values.map((value, x) => `${x},${(HEIGHT * (1 - value / top)).toFixed(1)}`).join(" ")}
              />
            ))}
        </svg>
        <div class="times">
          <span>{durationText(width + INCOMPLETE_SECONDS)} ago</span>
          <span>now</span>
        </div>
      </div>
    </Card>
  );
}
