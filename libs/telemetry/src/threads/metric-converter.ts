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
interface SeriesReading {
  readonly value: number;
  readonly readAt: number;
  readonly startTime: number;
}

/**
 * Converts Prometheus's text format to the OpenTelemetry SDK's metric data, with the same names and labels.
 * The SDK's instruments can't be used, because the SDK has no asynchronous (observable) histogram.
 */
export class MetricConverter {
  /** The readings of the last snapshot, by series. */
  #readings = new Map<string, SeriesReading>();

  /** @param startedAt When the process started, in milliseconds since 1970. */
  constructor(private readonly startedAt: number) {}

  convert({ text, readAt }: MetricSnapshot): MetricData[] {
    const families = parseMetricText(text);
    const readings = new Map<string, SeriesReading>();
    for (const { series, type } of families)
      for (const [key, { value }] of series) {
        const previousReading = this.#readings.get(key);
        // A gateway reports its member's counters, which reset when that member restarts. OTLP marks a
        // counter reset with a new start time.
        const isReset = type !== "gauge" && previousReading !== undefined && value < previousReading.value;
        readings.set(key, {
          value,
          readAt,
          startTime: isReset ? previousReading.readAt : (previousReading?.startTime ?? this.startedAt),
        });
      }
    this.#readings = readings;
    return families.map((family) => this.#toMetricData(family));
  }

  #toMetricData({ name, type, help, series }: MetricFamily): MetricData {
    const toDataPoints = <Value>(valueOf: (seriesData: Series) => Value): DataPoint<Value>[] =>
      Array.from(series, ([key, seriesData]) => {
        const { startTime, readAt } = this.#readings.get(key)!;
        return {
          startTime: toHrTime(startTime),
          endTime: toHrTime(readAt),
          attributes: seriesData.labels,
          value: valueOf(seriesData),
        };
      });
    const commonFields = {
      descriptor: { name, description: help, unit: unitOf(name), valueType: ValueType.DOUBLE },
      aggregationTemporality: AggregationTemporality.CUMULATIVE,
    };
    if (type === "histogram")
      return {
        ...commonFields,
        dataPointType: DataPointType.HISTOGRAM,
        dataPoints: toDataPoints(toHistogram),
      };
    const dataPoints = toDataPoints(({ value }) => value);
    return type === "counter"
      ? { ...commonFields, dataPointType: DataPointType.SUM, isMonotonic: true, dataPoints }
      : { ...commonFields, dataPointType: DataPointType.GAUGE, dataPoints };
  }
}

function toHistogram({ buckets, sum, value }: Series): Histogram {
  const boundaries = buckets.slice(0, -1).map(({ bound }) => bound);
  const counts = buckets.map(({ count }, index) => count - (buckets[index - 1]?.count ?? 0));
  return { buckets: { boundaries, counts }, sum, count: value };
}

function unitOf(name: string): string {
  if (/_seconds(?:_total)?$/.test(name)) return "s";
  return /_bytes(?:_total)?$/.test(name) ? "By" : "";
}

function toHrTime(ms: number): HrTime {
  return [Math.floor(ms / 1000), (ms % 1000) * 1e6];
}
