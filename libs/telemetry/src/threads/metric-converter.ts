import { ValueType, type HrTime } from "@opentelemetry/api";
import {
  AggregationTemporality,
  DataPointType,
  type DataPoint,
  type Histogram,
  type MetricData,
} from "@opentelemetry/sdk-metrics";
import type { MetricSnapshot } from "../metric-export";
import { parseMetricText, type MetricFamily, type Series } from "./metric-text";

/**
 * The last value of a series, when it was read, and when its counting began. Times are in milliseconds since 1970.
 */
interface Reading {
  readonly value: number;
  readonly readAt: number;
  readonly startTime: number;
}

/**
 * Converts Prometheus's text to the SDK's data, with the same names and labels. The SDK's instruments are of
 * no use here: it has no histogram that is read only at an export.
 */
export class MetricConverter {
  /** The readings of the last snapshot, by series. */
  #readings = new Map<string, Reading>();

  /** @param startedAt The start of the process. */
  constructor(private readonly startedAt: number) {}

  convert({ text, readAt }: MetricSnapshot): MetricData[] {
    const families = parseMetricText(text);
    const readings = new Map<string, Reading>();
    for (const { series, type } of families)
      for (const [key, { value }] of series) {
        const last = this.#readings.get(key);
        // A gateway shows the counters of its member, which restart with that member. OTLP marks a reset with
        // a new start time.
        const isReset = type !== "gauge" && last !== undefined && value < last.value;
        readings.set(key, {
          value,
          readAt,
          startTime: isReset ? last.readAt : (last?.startTime ?? this.startedAt),
        });
      }
    this.#readings = readings;
    return families.map((family) => this.#toMetricData(family));
  }

  #toMetricData({ name, type, help, series }: MetricFamily): MetricData {
    const points = <Value>(valueOf: (entry: Series) => Value): DataPoint<Value>[] =>
      Array.from(series, ([key, entry]) => {
        const { startTime, readAt } = this.#readings.get(key)!;
        return {
          startTime: hrTime(startTime),
          endTime: hrTime(readAt),
          attributes: entry.labels,
          value: valueOf(entry),
        };
      });
    const shared = {
      descriptor: { name, description: help, unit: unitOf(name), valueType: ValueType.DOUBLE },
      aggregationTemporality: AggregationTemporality.CUMULATIVE,
    };
    if (type === "histogram")
      return { ...shared, dataPointType: DataPointType.HISTOGRAM, dataPoints: points(histogramOf) };
    const dataPoints = points(({ value }) => value);
    return type === "counter"
      ? { ...shared, dataPointType: DataPointType.SUM, isMonotonic: true, dataPoints }
      : { ...shared, dataPointType: DataPointType.GAUGE, dataPoints };
  }
}

function histogramOf({ buckets, sum, value }: Series): Histogram {
  const boundaries = buckets.slice(0, -1).map(({ bound }) => bound);
  const counts = buckets.map(({ count }, index) => count - (buckets[index - 1]?.count ?? 0));
  return { buckets: { boundaries, counts }, sum, count: value };
}

function unitOf(name: string): string {
  if (/_seconds(?:_total)?$/.test(name)) return "s";
  return /_bytes(?:_total)?$/.test(name) ? "By" : "";
}

function hrTime(ms: number): HrTime {
  return [Math.floor(ms / 1000), (ms % 1000) * 1e6];
}
