import { numberText, type ClusterEvent } from "@quorate/inspection";
import type { VNode } from "preact";
import { useLayoutEffect, useRef } from "preact/hooks";
import type { ChartScale } from "../values/chart-scale";
import { Card } from "./layout";
import { Plot, type Line, type Picture } from "./plot";
import { clockText } from "./times";

export type { Line };

export interface ChartProps {
  readonly title: string;
  /** Consecutive seconds since 1970. */
  readonly times: readonly number[];
  readonly lines: readonly Line[];
  readonly scale: ChartScale;
  readonly events: readonly ClusterEvent[];
  /** The second whose values are shown. */
  readonly chosen: number | undefined;
  readonly choose: (time: number | undefined) => void;
}

const SECONDS_BY_KEY: Readonly<Record<string, number>> = {
  ArrowLeft: -1,
  ArrowDown: -1,
  ArrowRight: 1,
  ArrowUp: 1,
  PageDown: -10,
  PageUp: 10,
  Home: -Infinity,
  End: Infinity,
};
/** The events of this part of the width, on each side of the pointer, are named. */
const NEAR_PART = 0.015;
const NAMED_EVENTS_MAX = 3;

/** A chart whose values are read by pointer, finger or arrow keys. To a screen reader it is a slider over time. */
export function Chart({ title, times, lines, scale, events, chosen, choose }: ChartProps): VNode {
  const first = times[0]!;
  const last = times.at(-1)!;
  const within = (time: number): number => Math.min(last, Math.max(first, Math.round(time)));
  const time = within(chosen ?? last);
  const marks = events.filter((event) => event.time / 1000 >= first);
  const near = marks
    .filter((event) => Math.abs(within(event.time / 1000) - time) <= Math.max(1, NEAR_PART * times.length))
    .slice(-NAMED_EVENTS_MAX);
  const { box, plot } = usePlot({ times, lines, scale, marks, chosen: chosen && time });
  const point = ({ clientX }: PointerEvent): void => choose(within(plot.current!.timeAt(clientX)));
  const step = (event: KeyboardEvent): void => {
    if (event.key === "Escape") return choose(undefined);
    if (!Object.hasOwn(SECONDS_BY_KEY, event.key)) return;
    event.preventDefault();
    choose(within(time + SECONDS_BY_KEY[event.key]!));
  };
  const spoken = lines.map((line) => `${line.name} ${valueText(line, time - first)}`);
  const x = plot.current?.placeOf(time) ?? 0;
  return (
    <Card title={title} aside={scale.isLogarithmic && "log scale"}>
      <p class="legend">
        <Values lines={lines} at={last - first} />
      </p>
      <div
        class="chart"
        role="slider"
        tabIndex={0}
        aria-label={`${title}, at a time`}
        aria-valuemin={first}
        aria-valuemax={last}
        aria-valuenow={time}
        aria-valuetext={[clockText(1000 * time), ...spoken, ...near.map(({ text }) => text)].join(", ")}
        onPointerDown={point}
        onPointerMove={point}
        // A finger hides the chart, so the values stay when it is lifted.
        onPointerLeave={({ pointerType }) => pointerType === "mouse" && choose(undefined)}
        onPointerCancel={() => choose(undefined)}
        onKeyDown={step}
        onBlur={() => choose(undefined)}
      >
        <div ref={box} />
        {chosen !== undefined && (
          <div
            class="tip legend"
            style={
              time - first < last - time ? { left: `${x + 12}px` } : { right: `calc(100% - ${x - 12}px)` }
            }
          >
            <b>{clockText(1000 * time)}</b> <Values lines={lines} at={time - first} />
            {near.map(({ text, level }) => (
              <p class={level}>{text}</p>
            ))}
          </div>
        )}
      </div>
    </Card>
  );
}

function Values({ lines, at }: { readonly lines: readonly Line[]; readonly at: number }): VNode {
  return (
    <>
      {lines.map((line) => (
        <span style={{ "--tone": `var(${line.colour})` }}>
          {line.name} <b>{valueText(line, at)}</b>{" "}
        </span>
      ))}
    </>
  );
}

function valueText({ values }: Line, at: number): string {
  const value = values[at];
  return typeof value === "number" ? numberText(value) : "–";
}

function usePlot(picture: Picture): {
  box: { current: HTMLDivElement | null };
  plot: { current: Plot | undefined };
} {
  const box = useRef<HTMLDivElement>(null);
  const plot = useRef<Plot | undefined>(undefined);
  useLayoutEffect(() => {
    const made = (plot.current = new Plot(box.current!, picture));
    return () => made.close();
  }, []);
  useLayoutEffect(() => plot.current!.show(picture));
  return { box, plot };
}
