import { perfResultLines } from "./check-perf-command";

it.each([
  [[0.01, 0.03], [], "PASS: Stddev is 0.010000s", "PASS"],
  [[0.01], [], "FAIL: Throughput too low: 1 writes/s", "FAIL"],
  [[0.6, 0.6], [], "Slowest request took too long: 0.600000s", "FAIL"],
  [[0.1, 0.4], [], "Stddev too high: 0.150000s", "FAIL"],
  [[0.01, 0.01], ["no space"], "FAIL: ERROR(no space) -> 3", "FAIL"],
])("check perf judges writes of %j s with the errors %j", (times, errors, line, verdict) => {
  const lines = perfResultLines(
    { seconds: 1, latencies: times, errors: new Map(errors.map((text) => [text, 3])) },
    2,
  );
  expect(lines).toContain(line);
  expect(lines.at(-1)).toBe(verdict);
});
