import type { Instant } from "@quorate/base";
import { StandbyLag } from "./standby-lag";

describe("the lag of a standby", () => {
  const lag = new StandbyLag();
  // A hundred entries a second, of two revisions each.
  for (let index = 1; index <= 100_000; index += 1)
    lag.applied({ at: (index * 10) as Instant, index, revision: index * 2 });
  const now = 1_000_000 as Instant;

  it("is none if it has every entry, however old that is", () => {
    expect(lag.measure(100_000, (now * 2) as Instant)).toEqual({ seconds: 0, revisions: 0 });
  });

  it.each([50, 3000, 90_000])("is nearly exact %i entries behind", (entries) => {
    const { seconds, revisions } = lag.measure(100_000 - entries, now);
    expect(Math.abs(seconds / (entries / 100) - 1)).toBeLessThan(0.06);
    expect(Math.abs(revisions / (entries * 2) - 1)).toBeLessThan(0.06);
  });
});
