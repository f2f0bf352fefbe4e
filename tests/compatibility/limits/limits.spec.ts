import { whereEtcdIsInstalled } from "../etcd/etcd-installed";
import { LimitsRun } from "./limits-run";
import { replayCommand, runSeed, summaryOf, type SeedReport } from "./run-seed";
import { smallCases } from "./small-cases";
import { stepClasses } from "./step-generator";

/** Only ends a run that hangs. The steps have limits of their own. */
const HANGS_MS = 900_000;
const SEEDS = [1, 2];
const BYTES_MAX = 12 * 1024 ** 2;

whereEtcdIsInstalled("requests around every limit", () => {
  describe("small cases", () => {
    let run: LimitsRun | undefined;

    // A cluster that has failed can't serve the next case.
    const discard = async (): Promise<void> => {
      await run?.[Symbol.asyncDispose]();
      run = undefined;
    };
    afterAll(discard);

    it.each(Object.keys(smallCases))(
      "get the responses of etcd and don't hold up other clients: %s",
      async (name) => {
        run ??= await LimitsRun.start();
        try {
          const before = run.counts.unknownOutcomes;
          for (const step of smallCases[name]!) await run.play(step);
          // A case that blocks the leader causes a change of leader, and calls without a definite answer.
          expect(run.counts.unknownOutcomes).toBe(before);
        } catch (error) {
          await discard();
          throw error;
        }
      },
      HANGS_MS,
    );
  });

  it(
    "get the responses of etcd and don't hold up other clients: requests drawn from seeds",
    async () => {
      const reports: SeedReport[] = [];
      for (const seed of SEEDS) {
        const options = { seed, rounds: 1, bytesMax: BYTES_MAX, classes: stepClasses };
        const report = await runSeed(options);
        reports.push(report);
        expect(report.fault && `${report.fault}\nagain: ${replayCommand(options)}`).toBeUndefined();
      }
      const { lines, shortfalls } = summaryOf(reports);
      process.stderr.write(`requests around every limit:\n${lines.join("\n")}\n`);
      expect(shortfalls).toEqual([]);
    },
    HANGS_MS,
  );
});
