import { describeWithNetwork } from "../faults/networks/test-network";
import { runPlan } from "./run-plan";
import type { EventName } from "./table";

describeWithNetwork("an application on three members with everything turned on", () => {
  it("rides through the crash of the leader, and new passwords", async () => {
    const events = ["crash", "rotate-passwords"] as const;
    const played: EventName[] = [];
    const surprises = await runPlan(
      { topology: "members", events, isMachineBusy: true },
      { onCell: ({ event }) => played.push(event) },
    );
    expect({ surprises, played }).toEqual({ surprises: [], played: events });
  }, 600_000);
});
