import { describeWithNetwork } from "../networks/test-network";
import { runPlan } from "./run-plan";
import type { EventName } from "./table";

describeWithNetwork("an application on a cluster with a standby site and everything turned on", () => {
  it("rides through the crash of the leader, and a switch of sites", async () => {
    const events = ["crash", "switch"] as const;
    const played: EventName[] = [];
    const surprises = await runPlan(
      { topology: "standby", events },
      { onCell: ({ event }) => played.push(event) },
    );
    expect({ surprises, played }).toEqual({ surprises: [], played: events });
  }, 600_000);
});
