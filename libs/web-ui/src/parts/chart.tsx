import { numberText, type ClusterEvent } from "@quorate/inspection";
import type { VNode } from "preact";
import { useLayoutEffect, useRef } from "preact/hooks";
import type { ChartScale } from "../values/chart-scale";
import { Card } from "./layout";
import { Plot, type Line, type PlotData } from "./plot";
import { timeOfDayText } from "./times";

export type { Line };

export interface ChartProps {
  readonly title: string;
  /** The x-axis: consecutive Unix times in seconds. */
  readonly times: readonly number[];
  readonly lines: readonly Line[];
  readonly scale: ChartScale;
  /** The cluster's events, such as elections. They are marked on the time axis. */
  readonly events: readonly ClusterEvent[];
  /** The selected second, whose values are shown in a tooltip. */
  readonly selectedTime: number | undefined;
  readonly onSelect: (time: number | undefined) => void;
}

const SECONDS_MOVED_PER_KEY_PRESS: Readonly<Record<string, number>> = {
  ArrowLeft: -1,
  ArrowDown: -1,
  ArrowRight: 1,
  ArrowUp: 1,
  PageDown: -10,
  PageUp: 10,
  Home: -Infinity,
  End: Infinity,
};
/** The tooltip lists the events within this fraction of the chart's width, on each side of the pointer. */
const NEARBY_EVENT_WIDTH_FRACTION = 0.015;
const TOOLTIP_EVENTS_MAX = 3;

/**
 * A time-series chart. The user selects a second with the mouse, a finger or the arrow keys to see its
 * values. A screen reader presents the chart as a slider over time.
 */
export function Chart({ title, times, lines, scale, events, selectedTime, onSelect }: ChartProps): VNode {
  const firstTime = times[0]!;
  const lastTime = times.at(-1)!;
  const clampTime = (time: number): number => Math.min(lastTime, Math.max(firstTime, Math.round(time)));
  const shownTime = clampTime(selectedTime ?? lastTime);
  const markedEvents = events.filter((event) => event.time / 1000 >= firstTime);
  const nearbyEvents = markedEvents
    .filter(
      (event) =>
        Math.abs(clampTime(event.time / 1000) - shownTime) <=
        Math.max(1, NEARBY_EVENT_WIDTH_FRACTION * times.length),
    )
    .slice(-TOOLTIP_EVENTS_MAX);
  const { container, plot } = usePlot({
    times,
    lines,
    scale,
    markers: markedEvents,
    selectedTime: selectedTime && shownTime,
  });
  const onPointer = ({ clientX }: PointerEvent): void => onSelect(clampTime(plot.current!.timeAt(clientX)));
  const onKey = (event: KeyboardEvent): void => {
    if (event.key === "Escape") return onSelect(undefined);
    if (!Object.hasOwn(SECONDS_MOVED_PER_KEY_PRESS, event.key)) return;
    event.preventDefault();
    onSelect(clampTime(shownTime + SECONDS_MOVED_PER_KEY_PRESS[event.key]!));
  };
  const screenReaderValues = lines.map((line) => `${line.name} ${valueText(line, shownTime - firstTime)}`);
  const shownTimeX = plot.current?.xOf(shownTime) ?? 0;
  return (
    <Card title={title} aside={scale.isLogarithmic && "log scale"}>
      <p class="legend">
        <LineValues lines={lines} index={lastTime - firstTime} />
      </p>
      <div
        class="chart"
        role="slider"
        tabIndex={0}
        aria-label={`${title}, at a time`}
        aria-valuemin={firstTime}
        aria-valuemax={lastTime}
        aria-valuenow={shownTime}
        aria-valuetext={[
          timeOfDayText(1000 * shownTime),
          ...screenReaderValues,
          ...nearbyEvents.map(({ text }) => text),
        ].join(", ")}
        onPointerDown={onPointer}
        onPointerMove={onPointer}
        // A finger covers the chart, so on a touch screen the tooltip stays open after the finger is lifted.
        onPointerLeave={({ pointerType }) => pointerType === "mouse" && onSelect(undefined)}
        onPointerCancel={() => onSelect(undefined)}
        onKeyDown={onKey}
        onBlur={() => onSelect(undefined)}
      >
        <div ref={container} />
        {selectedTime !== undefined && (
          <div
            class="tip legend"
            style={
              shownTime - firstTime < lastTime - shownTime
                ? { left: `${shownTimeX + 12}px` }
                : { right: `calc(100% - ${shownTimeX - 12}px)` }
            }
          >
            <b>{timeOfDayText(1000 * shownTime)}</b>{" "}
            <LineValues lines={lines} index={shownTime - firstTime} />
            {nearbyEvents.map(({ text, level }) => (
              <p class={level}>{text}</p>
            ))}
          </div>
        )}
      </div>
    </Card>
  );
}

function LineValues({ lines, index }: { readonly lines: readonly Line[]; readonly index: number }): VNode {
  return (
    <>
      {lines.map((line) => (
        <span style={{ "--tone": `var(${line.colour})` }}>
          {line.name} <b>{valueText(line, index)}</b>{" "}
        </span>
      ))}
    </>
  );
}

function valueText({ values }: Line, index: number): string {
  const value = values[index];
  return typeof value === "number" ? numberText(value) : "–";
}

function usePlot(data: PlotData): {
  container: { current: HTMLDivElement | null };
  plot: { current: Plot | undefined };
} {
  const container = useRef<HTMLDivElement>(null);
  const plot = useRef<Plot | undefined>(undefined);
  useLayoutEffect(() => {
    const newPlot = new Plot(container.current!, data);
    plot.current = newPlot;
    return () => newPlot.close();
  }, []);
  useLayoutEffect(() => plot.current!.show(data));
  return { container, plot };
}
