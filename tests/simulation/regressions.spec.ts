import { readRegression, regressionNames } from "./regression";
import { runForFailure } from "./shrink-schedule";

// Goal: old mistakes don't come back. Each file in regressions/ is the minimal schedule of a run that failed;
// its "why" describes the mistake.
describe("a schedule that once broke a guarantee", () => {
  it.each(regressionNames())("no longer does: %s", async (name) => {
    const { seed, schedule, why, direct = "off" } = readRegression(name);
    const failure = await runForFailure(seed, schedule, direct);
    if (failure !== undefined)
      throw new Error(`${failure.message}\nIt was made for: ${why}`, { cause: failure });
  });
});
