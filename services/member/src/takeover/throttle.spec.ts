import { Throttle } from "./throttle";

const MIB = 1024 * 1024;

/** Returns the seconds for 100 steps of 1 MiB, each of which needs the processor for 12 ms. */
function secondsFor(bytesPerSecond: number | undefined, etcd: "idle" | "writes", isUrgent = false): number {
  let [now, processorMs] = [0, 0];
  const throttle = new Throttle(
    { bytesPerSecond, processors: 2 },
    { now: () => now, cpuTimeMs: () => processorMs },
  );
  for (let step = 0; step < 100; step += 1) {
    now += 12;
    processorMs += 12;
    now += throttle.pauseAfter({ bytes: MIB, index: etcd === "idle" ? 7 : step, isUrgent });
  }
  return now / 1000;
}

describe("the speed of a preparation", () => {
  it("is the rate that the operator has set, whatever etcd does", () => {
    expect(secondsFor(20 * MIB, "writes")).toBeCloseTo(5);
    expect(secondsFor(Infinity, "writes")).toBeCloseTo(1.2);
  });

  it("is 32 MiB a second by default, unless that takes more than 6 % of the processors from writers", () => {
    expect(secondsFor(undefined, "idle")).toBeCloseTo(3.125);
    expect(secondsFor(undefined, "writes")).toBeCloseTo(10, 0);
    expect(secondsFor(undefined, "writes", true)).toBeCloseTo(3.125);
  });
});
