import { SILENT_LOGGER } from "@quorate/telemetry";
import { LeaseLimit } from "./lease-limit";

describe("LeaseLimit", () => {
  it("warns once, repeats that the leader is full, and tells once that it has room again", () => {
    const told: (boolean | string)[] = [];
    const logger = { ...SILENT_LOGGER, warn: () => void told.push("warning") };
    const limit = new LeaseLimit(
      { advisedLeasesMax: 10, max: 100 },
      { logger, notifyGateways: (isFull) => told.push(isFull) },
    );
    for (const leases of [1, 11, 99, 100, 101, 99, 98]) limit.check(leases);
    expect(told).toEqual(["warning", true, true, false]);
  });
});
