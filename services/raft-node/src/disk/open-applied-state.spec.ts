import { memoryBudget } from "@quorate/memory";
import { computeStateMemory } from "./open-applied-state";

const MIB = 1024 * 1024;
const GIB = 1024 * MIB;

describe("the block cache for large values", () => {
  it.each([
    { source: "machine", quotaGib: 2, mib: 32 },
    { source: "machine", quotaGib: 32, mib: 128 },
    { source: "option", quotaGib: 2, mib: Infinity },
    { source: "container", quotaGib: 2, mib: Infinity },
  ] as const)(
    "has a bound of $mib MiB if the $source sets the memory limit, and the quota is $quotaGib GiB",
    ({ source, quotaGib, mib }) => {
      const { store } = computeStateMemory(
        memoryBudget(undefined, { bytes: 12 * GIB, source }),
        quotaGib * GIB,
      );
      expect(store.columnCacheBytesMax).toEqual({ event: mib * MIB });
    },
  );
});
