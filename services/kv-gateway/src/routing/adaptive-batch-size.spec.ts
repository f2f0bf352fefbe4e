import { AdaptiveBatchSize } from "./reader";

const MIB = 1024 * 1024;

describe("AdaptiveBatchSize", () => {
  it("puts as many calls into a batch as fitted into the last response", () => {
    const size = new AdaptiveBatchSize(1000);
    expect(size.callsMax).toBe(1000);
    size.record(100, 7, 2 * MIB);
    expect(size.callsMax).toBe(7);
    size.record(7, 7, 1.9 * MIB);
    expect(size.callsMax).toBe(7);
    size.record(7, 0, 2 * MIB);
    expect(size.callsMax).toBe(1);
  });

  it("makes smaller batches after a response that was too large", () => {
    const size = new AdaptiveBatchSize(1000);
    size.record(40, 40, 20 * MIB);
    expect(size.callsMax).toBe(4);
  });

  it("returns to its limit after small responses", () => {
    const size = new AdaptiveBatchSize(10);
    size.record(10, 3, 2 * MIB);
    const seen = [1, 2, 3].map(() => {
      size.record(1, 1, 1000);
      return size.callsMax;
    });
    expect(seen).toEqual([6, 10, 10]);
  });
});
