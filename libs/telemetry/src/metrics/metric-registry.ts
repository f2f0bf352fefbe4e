import { Histogram, invariant } from "@quorate/base";
import { guardTelemetry } from "../guard-telemetry";

export type Labels = Readonly<Record<string, string>>;

/** One value of a metric with its labels. */
export interface Sample {
  readonly labels?: Labels;
  readonly value: number;
}

/** A number that only rises. Hot paths add to it directly. */
export class Counter {
  value = 0;
}

type MetricType = "counter" | "gauge" | "histogram";

interface Family {
  readonly type: MetricType;
  readonly help: string;
  /**
   * One function for each metric of this family (the metrics with one name). Each function returns its
   * metric's lines in Prometheus's text format.
   */
  readonly collectors: ((name: string) => Iterable<string>)[];
}

/**
 * Holds the metrics of a process and writes them as text.
 *
 * Counters and histograms are plain objects, so a hot path only adds to a number. Gauges are functions that
 * run when the metrics are collected. All metrics of a name have the same type and help text.
 */
export class MetricRegistry {
  readonly #families = new Map<string, Family>();
  readonly #includedRegistryTextGetters: (() => string)[] = [];

  /**
   * Creates and registers a counter.
   *
   * @param name Ends with its unit and `_total`.
   */
  counter(name: string, help: string, labels: Labels = {}): Counter {
    const counter = new Counter();
    this.#add("counter", name, help, (metricName) => [sampleLine(metricName, labels, counter.value)]);
    return counter;
  }

  histogram(name: string, help: string, bounds: readonly number[], labels: Labels = {}): Histogram {
    const histogram = new Histogram(bounds);
    this.registerHistogram(name, help, histogram, labels);
    return histogram;
  }

  /** Adds a histogram that exists already. */
  registerHistogram(name: string, help: string, histogram: Histogram, labels: Labels = {}): void {
    this.#add("histogram", name, help, (metricName) => histogramLines(metricName, labels, histogram));
  }

  /**
   * Includes the metrics of another registry, given as a function that returns their text. The other registry
   * must use different metric names.
   */
  include(getText: () => string): void {
    this.#includedRegistryTextGetters.push(getText);
  }

  /**
   * Registers a metric whose value is read at each scrape.
   *
   * @param read Returns the current samples, or `undefined` if the value is unknown.
   */
  observe(
    type: "counter" | "gauge",
    name: string,
    help: string,
    read: () => readonly Sample[] | number | undefined,
  ): void {
    this.#add(type, name, help, (metricName) => {
      const reading = read();
      if (reading === undefined) return [];
      const samples = typeof reading === "number" ? [{ value: reading }] : reading;
      return samples.map(({ labels, value }: Sample) => sampleLine(metricName, labels ?? {}, value));
    });
  }

  /** Returns all metrics in Prometheus's text format, version 0.0.4. A metric that throws is left out. */
  text(): string {
    let text = "";
    for (const [name, { type, help, collectors }] of this.#families) {
      const lines = collectors.flatMap(
        (collect) => guardTelemetry("metrics", () => [...collect(name)]) ?? [],
      );
      if (lines.length > 0) {
        text += `# HELP ${name} ${escapeHelp(help)}\n# TYPE ${name} ${type}\n${lines.join("\n")}\n`;
      }
    }
    return this.#includedRegistryTextGetters.reduce(
      (combined, getOtherText) => combined + (guardTelemetry("metrics", getOtherText) ?? ""),
      text,
    );
  }

  #add(type: MetricType, name: string, help: string, collect: (name: string) => Iterable<string>): void {
    invariant(/^[a-zA-Z_:][a-zA-Z0-9_:]*$/.test(name), "a metric's name has only letters, digits, _ and :", {
      name,
    });
    const family = this.#families.get(name);
    if (family === undefined) {
      this.#families.set(name, { type, help, collectors: [collect] });
    } else {
      invariant(family.type === type, "all metrics of a name have one type", { name });
      family.collectors.push(collect);
    }
  }
}

/** Content type of {@link MetricRegistry.text}. */
export const METRICS_CONTENT_TYPE = "text/plain; version=0.0.4; charset=utf-8";

function* histogramLines(name: string, labels: Labels, histogram: Histogram): Iterable<string> {
  let cumulativeCount = 0;
  for (const [index, count] of histogram.counts.entries()) {
    cumulativeCount += count;
    const bound = histogram.bounds[index];
    yield sampleLine(
      `${name}_bucket`,
      { ...labels, le: bound === undefined ? "+Inf" : `${bound}` },
      cumulativeCount,
    );
  }
  yield sampleLine(`${name}_sum`, labels, histogram.sum);
  yield sampleLine(`${name}_count`, labels, cumulativeCount);
}

function sampleLine(name: string, labels: Labels, value: number): string {
  const pairs = Object.entries(labels).map(([label, labelValue]) => `${label}="${escapeLabel(labelValue)}"`);
  return pairs.length === 0 ? `${name} ${value}` : `${name}{${pairs.join(",")}} ${value}`;
}

function escapeLabel(value: string): string {
  return value.replace(/\\/g, "\\\\").replace(/"/g, '\\"').replace(/\n/g, "\\n");
}

function escapeHelp(help: string): string {
  return help.replace(/\\/g, "\\\\").replace(/\n/g, "\\n");
}
