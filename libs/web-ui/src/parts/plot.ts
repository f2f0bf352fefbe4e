import { numberText, type ClusterEvent } from "@quorate/inspection";
import uPlot from "uplot";
import type { ChartScale } from "../values/chart-scale";
import { clockText } from "./times";

export interface Line {
  readonly name: string;
  /** The name of a variable in page.css. */
  readonly colour: string;
  /** One for each time; `null` is a gap. */
  readonly values: readonly (number | null)[];
}

export interface Picture {
  readonly times: readonly number[];
  readonly lines: readonly Line[];
  readonly scale: ChartScale;
  readonly marks: readonly ClusterEvent[];
  readonly chosen: number | undefined;
}

const HEIGHT = 190;
const FONT = "12px system-ui, sans-serif";
const MARK_SIZE = 5;

/** Draws pictures with uPlot. The number and colours of the lines are those of the first picture. */
export class Plot {
  readonly #plot: uPlot;
  readonly #sizes: ResizeObserver;
  #picture: Picture;

  constructor(box: HTMLElement, picture: Picture) {
    this.#picture = picture;
    this.#plot = new uPlot(
      { ...this.#options(), width: box.clientWidth, height: HEIGHT },
      dataOf(picture),
      box,
    );
    this.#sizes = new ResizeObserver(() => this.#plot.setSize({ width: box.clientWidth, height: HEIGHT }));
    this.#sizes.observe(box);
  }

  show(picture: Picture): void {
    this.#picture = picture;
    this.#plot.setData(dataOf(picture));
  }

  timeAt(clientX: number): number {
    return this.#plot.posToVal(clientX - this.#plot.over.getBoundingClientRect().left, "x");
  }

  /** Returns the distance from the left edge of the box. */
  placeOf(time: number): number {
    return this.#plot.over.offsetLeft + this.#plot.valToPos(time, "x");
  }

  close(): void {
    this.#sizes.disconnect();
    this.#plot.destroy();
  }

  #options(): Omit<uPlot.Options, "width" | "height"> {
    const heights = (): number[] => this.#picture.scale.ticks.map(this.#picture.scale.heightOf);
    const axis = { font: FONT, stroke: () => colourOf("--quiet"), ticks: { show: false } };
    return {
      legend: { show: false },
      cursor: { show: false },
      padding: [12, 8, 0, 0],
      scales: { y: { range: () => [0, heights().at(-1)!] } },
      axes: [
        {
          ...axis,
          size: 26,
          space: 84,
          incrs: [10, 15, 30, 60, 120],
          grid: { show: false },
          // A label at the right edge would be cut.
          values: (plot, times) =>
            times.map((time) =>
              plot.valToPos(time, "x") > plot.bbox.width / uPlot.pxRatio - 20 ? null : clockText(1000 * time),
            ),
        },
        {
          ...axis,
          size: () => 14 + 7 * numberText(this.#picture.scale.ticks.at(-1)!).length,
          grid: { stroke: () => colourOf("--line"), width: 1 },
          splits: heights,
          values: () => this.#picture.scale.ticks.map(numberText),
        },
      ],
      // The first line is the most important, so it is drawn last.
      series: [
        {},
        ...this.#picture.lines.toReversed().map(({ colour }) => ({
          stroke: () => colourOf(colour),
          width: 1.5,
          points: { show: false, size: 4, fill: () => colourOf(colour), filter: lonePoints },
        })),
      ],
      hooks: { draw: [(plot) => this.#drawMarks(plot)] },
    };
  }

  #drawMarks(plot: uPlot): void {
    const { ctx, bbox } = plot;
    const { marks, chosen, times } = this.#picture;
    const size = MARK_SIZE * uPlot.pxRatio;
    const rule = (time: number, colour: string, dashes: number[]): number => {
      const x = plot.valToPos(Math.min(time, times.at(-1)!), "x", true);
      ctx.strokeStyle = ctx.fillStyle = colourOf(colour);
      ctx.setLineDash(dashes);
      ctx.stroke(new Path2D(`M${x} ${bbox.top}v${bbox.height}`));
      return x;
    };
    ctx.save();
    ctx.lineWidth = uPlot.pxRatio;
    // A warning must not be hidden by another event of the same second.
    for (const { time, level } of marks.toSorted((a, b) => a.level.localeCompare(b.level))) {
      const x = rule(time / 1000, level === "warning" ? "--amber" : "--faint", [size / 2, size / 2]);
      ctx.fill(new Path2D(`M${x} ${bbox.top}l${size} ${-1.6 * size}h${-2 * size}z`));
    }
    if (chosen !== undefined) rule(chosen, "--text", []);
    ctx.restore();
  }
}

function dataOf({ times, lines, scale }: Picture): uPlot.AlignedData {
  // A red line along the axis would look like a fault, so a zero is drawn only beside another value.
  const heights = lines.map(({ values }) =>
    values.map((value, at) =>
      value !== null && (value || values[at - 1] || values[at + 1]) ? scale.heightOf(value) : null,
    ),
  );
  return [[...times], ...heights.reverse()];
}

/** A value between two gaps has no line, so it gets a dot. */
function lonePoints(plot: uPlot, series: number): number[] {
  const values = Array.from(plot.data[series]!, (value) => typeof value === "number");
  return [...values.keys()].filter((at) => values[at] && !values[at - 1] && !values[at + 1]);
}

function colourOf(variable: string): string {
  return getComputedStyle(document.documentElement).getPropertyValue(variable);
}
