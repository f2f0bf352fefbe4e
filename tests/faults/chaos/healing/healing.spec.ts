import { runHealingRound } from "./healing-round";
import { HEALABLE_FAULTS } from "./healable-faults";

// Goal: with --auto-heal nobody has to get up at night. Method: each fault once, under the checked load.
// `npm run chaos -- --auto-heal` does the same for longer. QUORATE_SEED repeats the draws.
it("a cluster gets over a wiped disk, corrupt files and a hung broker by itself, and loses nothing", async () => {
  const seed = Number(process.env["QUORATE_SEED"] ?? Date.now() % 1_000_000);
  const { kind, text } = await runHealingRound(
    {
      ...{ seed, seconds: 0, members: 3, atOnce: 1, faults: HEALABLE_FAULTS },
      workloads: ["register", "list-append"],
      command: `npm run chaos -- --auto-heal --minutes 0.01 --round-seconds 1 --workload register,list-append --seed ${seed}`,
    },
    () => undefined,
  );
  if (kind !== "kept") throw new Error(`${kind}: ${text}`);
}, 400_000);
