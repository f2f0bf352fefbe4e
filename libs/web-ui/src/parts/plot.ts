import { numberText, type ClusterEvent } from "@quorate/inspection";
import uPlot from "uplot";
import type { ChartScale } from "../values/chart-scale";
import { timeOfDayText } from "./times";

export interface Line {
  readonly name: string;
  /** The name of a CSS variable in page.css. */
  readonly colour: string;
  /** One value for each time on the x-axis. `null` leaves a gap in the line. */
  readonly values: readonly (number | null)[];
}

export interface PlotData {
  /** The x-axis: Unix times in seconds. */
  readonly times: readonly number[];
  readonly lines: readonly Line[];
  readonly scale: ChartScale;
  /** The cluster events to mark with vertical lines. */
  readonly markers: readonly ClusterEvent[];
  readonly selectedTime: number | undefined;
}

const PLOT_HEIGHT_PX = 190;
const FONT = "12px system-ui, sans-serif";
const MARKER_SIZE_PX = 5;

/** Draws a chart with uPlot. The number and the colours of the lines are fixed at construction. */
export class Plot {
  readonly #plot: uPlot;
  readonly #resizeObserver: ResizeObserver;
  #data: PlotData;

  constructor(container: HTMLElement, data: PlotData) {
    this.#data = data;
    this.#plot = new uPlot(
      { ...this.#options(), width: container.clientWidth, height: PLOT_HEIGHT_PX },
      toUplotData(data),
      container,
    );
    this.#resizeObserver = new ResizeObserver(() =>
      this.#plot.setSize({ width: container.clientWidth, height: PLOT_HEIGHT_PX }),
    );
    this.#resizeObserver.observe(container);
  }

  show(data: PlotData): void {
    this.#data = data;
    this.#plot.setData(toUplotData(data));
  }

  timeAt(clientX: number): number {
    return this.#plot.posToVal(clientX - this.#plot.over.getBoundingClientRect().left, "x");
  }

  /** Returns the x position of a time, in pixels from the left edge of the container. */
  xOf(time: number): number {
    return this.#plot.over.offsetLeft + this.#plot.valToPos(time, "x");
  }

  close(): void {
    this.#resizeObserver.disconnect();
    this.#plot.destroy();
  }

  #options(): Omit<uPlot.Options, "width" | "height"> {
    const yAxisTickPositions = (): number[] => this.#data.scale.ticks.map(this.#data.scale.heightOf);
    const sharedAxisOptions = {
      font: FONT,
      stroke: () => resolveCssColour("--quiet"),
      ticks: { show: false },
    };
    return {
      legend: { show: false },
      cursor: { show: false },
      padding: [12, 8, 0, 0],
      scales: { y: { range: () => [0, yAxisTickPositions().at(-1)!] } },
      axes: [
        {
          ...sharedAxisOptions,
          size: 26,
          space: 84,
          incrs: [10, 15, 30, 60, 120],
          grid: { show: false },
          // A label near the right edge is omitted, because it would be clipped.
          values: (plot, times) =>
            times.map((time) =>
              plot.valToPos(time, "x") > plot.bbox.width / uPlot.pxRatio - 20
                ? null
                : timeOfDayText(1000 * time),
            ),
        },
        {
          ...sharedAxisOptions,
          size: () => 14 + 7 * numberText(this.#data.scale.ticks.at(-1)!).length,
          grid: { stroke: () => resolveCssColour("--line"), width: 1 },
          splits: yAxisTickPositions,
          values: () => this.#data.scale.ticks.map(numberText),
        },
      ],
      // The first line is the most important, so it is drawn last.
      series: [
        {},
        ...this.#data.lines.toReversed().map(({ colour }) => ({
          stroke: () => resolveCssColour(colour),
          width: 1.5,
          points: { show: false, size: 4, fill: () => resolveCssColour(colour), filter: isolatedPoints },
        })),
      ],
      hooks: { draw: [(plot) => this.#drawMarkers(plot)] },
    };
  }

  #drawMarkers(plot: uPlot): void {
    const { ctx, bbox } = plot;
    const { markers, selectedTime, times } = this.#data;
    const markerSize = MARKER_SIZE_PX * uPlot.pxRatio;
    const drawVerticalLine = (time: number, colour: string, dashPattern: number[]): number => {
      const x = plot.valToPos(Math.min(time, times.at(-1)!), "x", true);
      ctx.fillStyle = resolveCssColour(colour);
      ctx.strokeStyle = resolveCssColour(colour);
      ctx.setLineDash(dashPattern);
      ctx.stroke(new Path2D(`M${x} ${bbox.top}v${bbox.height}`));
      return x;
    };
    ctx.save();
    ctx.lineWidth = uPlot.pxRatio;
    // Warnings are drawn last, so that another event of the same second doesn't hide them.
    for (const { time, level } of markers.toSorted((a, b) => a.level.localeCompare(b.level))) {
      const x = drawVerticalLine(time / 1000, level === "warning" ? "--amber" : "--faint", [
        markerSize / 2,
        markerSize / 2,
      ]);
      ctx.fill(new Path2D(`M${x} ${bbox.top}l${markerSize} ${-1.6 * markerSize}h${-2 * markerSize}z`));
    }
    if (selectedTime !== undefined) drawVerticalLine(selectedTime, "--text", []);
    ctx.restore();
  }
}

function toUplotData({ times, lines, scale }: PlotData): uPlot.AlignedData {
  // A zero is drawn only next to a non-zero value. Otherwise the red line for failed requests would run along
  // the x-axis even without failures, and look like a fault.
  const yPositionsByLine = lines.map(({ values }) =>
    values.map((value, index) =>
      value !== null && (value || values[index - 1] || values[index + 1]) ? scale.heightOf(value) : null,
    ),
  );
  return [[...times], ...yPositionsByLine.reverse()];
}

/**
 * Returns the indexes of the values that have a gap on both sides. No line passes through such a value, so it
 * is drawn as a dot.
 */
function isolatedPoints(plot: uPlot, seriesIndex: number): number[] {
  const hasValue = Array.from(plot.data[seriesIndex]!, (value) => typeof value === "number");
  return [...hasValue.keys()].filter(
    (index) => hasValue[index] && !hasValue[index - 1] && !hasValue[index + 1],
  );
}

function resolveCssColour(cssVariable: string): string {
  return getComputedStyle(document.documentElement).getPropertyValue(cssVariable);
}
