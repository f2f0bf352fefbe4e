import { BatchFit } from "./reader";

const MIB = 1024 * 1024;

describe("BatchFit", () => {
  it("puts as many calls into a batch as fitted into the last response", () => {
    const fit = new BatchFit(1000);
    expect(fit.callsMax).toBe(1000);
    fit.note(100, 7, 2 * MIB);
    expect(fit.callsMax).toBe(7);
    fit.note(7, 7, 1.9 * MIB);
    expect(fit.callsMax).toBe(7);
    fit.note(7, 0, 2 * MIB);
    expect(fit.callsMax).toBe(1);
  });

  it("makes smaller batches after a response that was too large", () => {
    const fit = new BatchFit(1000);
    fit.note(40, 40, 20 * MIB);
    expect(fit.callsMax).toBe(4);
  });

  it("returns to its limit after small responses", () => {
    const fit = new BatchFit(10);
    fit.note(10, 3, 2 * MIB);
    const seen = [1, 2, 3].map(() => {
      fit.note(1, 1, 1000);
      return fit.callsMax;
    });
    expect(seen).toEqual([6, 10, 10]);
  });
});
