import { MetricRegistry } from "@quorate/telemetry";
import { registerProcessMetrics } from "./process-metrics";

describe("registerProcessMetrics", () => {
  it("shows memory and processor time", () => {
    const registry = new MetricRegistry();
    registerProcessMetrics(registry);
    const value = (name: string): number =>
      Number(new RegExp(`^${name} (.*)$`, "m").exec(registry.text())?.[1]);
    expect(value("process_resident_memory_bytes")).toBeGreaterThan(1e6);
    expect(value("process_cpu_seconds_total")).toBeGreaterThan(0);
    expect(value("process_start_time_seconds")).toBeLessThanOrEqual(Date.now() / 1000);
  });
});
