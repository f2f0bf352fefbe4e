import { seededPrng } from "@quorate/base";
import { BATCH_COST, BatchLimit } from "./batch-limit";

const MIB = 1024 * 1024;

/**
 * Keeps `batches` full batches on their way to a leader.
 *
 * @returns The means of the second half of the run.
 */
function flood(limit: BatchLimit, batches: number, mibPerSecond: number, fixedMs: () => number) {
  const mean = { ms: 0, cost: 0 };
  for (let response = 0; response < 2000; response += 1) {
    const cost = limit.costLimitFor(1n, 0);
    const ms = fixedMs() + ((batches * cost) / MIB / mibPerSecond) * 1000;
    limit.recordLatency(ms);
    if (response < 1000) continue;
    mean.ms += ms / 1000;
    mean.cost += cost / 1000;
  }
  return mean;
}

describe("BatchLimit", () => {
  it("leaves batches whole while they are answered soon, and after one stall", () => {
    const limit = new BatchLimit();
    expect(flood(limit, 2, 200, () => 2).cost).toBeCloseTo(BATCH_COST.max);
    limit.recordLatency(5000);
    expect(limit.costLimitFor(1n, 0)).toBeGreaterThan(BATCH_COST.max * 0.9);
  });

  it.each([
    [2, 45],
    [6, 65],
  ])("keeps the log short with %i batches on their way", (batches, msMax) => {
    expect(flood(new BatchLimit(), batches, 20, () => 2).ms).toBeLessThan(msMax);
  });

  it("gives distant members whole batches, since smaller ones would be no faster", () => {
    expect(flood(new BatchLimit(), 2, 100, () => 150).cost).toBeCloseTo(BATCH_COST.max);
  });

  it("keeps batches large on a disk that is slow and uneven, and short again when it has recovered", () => {
    const [limit, prng] = [new BatchLimit(), seededPrng(1)];
    expect(flood(limit, 2, 200, () => 20 + 160 * prng.next()).cost).toBeGreaterThan(BATCH_COST.max / 2);
    flood(limit, 0, 20, () => 2);
    expect(flood(limit, 2, 20, () => 2).ms).toBeLessThan(45);
  });

  it("gives a client one share for all gateways that it floods, but only while another one waits", () => {
    const limit = new BatchLimit();
    const shares = (now: number) =>
      [1n, 2n, 3n].map((gateway) => limit.costLimitFor(gateway, now) / BATCH_COST.max);
    limit.recordBacklog(3n, "other", 0);
    for (const gateway of [1n, 2n]) limit.recordBacklog(gateway, "flood", 900);
    expect(shares(900)).toEqual([0.5, 0.5, 1]);
    expect(shares(1100)).toEqual([1, 1, 1]);
  });
});
