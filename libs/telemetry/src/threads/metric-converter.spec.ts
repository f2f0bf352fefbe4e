import { DataPointType } from "@opentelemetry/sdk-metrics";
import { MetricRegistry } from "../metrics/metric-registry";
import { MetricConverter } from "./metric-converter";

describe("MetricConverter", () => {
  it("keeps the names, labels and values of a registry", () => {
    const registry = new MetricRegistry();
    const attributes = { prefix: 'a\\n\n"} 1,le="2\r\u2028', user: "" };
    registry.counter("sent_bytes_total", "Sent.", attributes).value = 7;
    registry.observe("gauge", "jobs_sum", "Jobs.", () => -1.5);
    const waits = registry.histogram("wait_seconds", "Waits.", [1, 2], attributes);
    for (const seconds of [0.5, 0.5, 9]) waits.observe(seconds);
    expect(new MetricConverter(0).convert({ text: registry.text(), readAt: 1500 })).toMatchObject([
      {
        descriptor: { name: "sent_bytes_total", description: "Sent.", unit: "By" },
        dataPointType: DataPointType.SUM,
        dataPoints: [{ attributes, value: 7, endTime: [1, 5e8] }],
      },
      { dataPointType: DataPointType.GAUGE, dataPoints: [{ value: -1.5 }] },
      {
        descriptor: { name: "wait_seconds", unit: "s" },
        dataPoints: [
          { attributes, value: { count: 3, sum: 10, buckets: { boundaries: [1, 2], counts: [2, 0, 1] } } },
        ],
      },
    ]);
  });

  it("gives a counter a new start time after a reset", () => {
    const registry = new MetricRegistry();
    const counter = registry.counter("puts_total", "Puts.");
    const converter = new MetricConverter(1000);
    const starts = [5, 6, 2, 3].map((value, index) => {
      counter.value = value;
      return converter.convert({ text: registry.text(), readAt: (index + 2) * 1000 })[0]!.dataPoints[0]!
        .startTime[0];
    });
    expect(starts).toEqual([1, 1, 3, 3]);
  });
});
