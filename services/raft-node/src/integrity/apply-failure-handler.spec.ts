import { VirtualTime } from "@quorate/base";
import type { MemberId } from "@quorate/raft";
import { SILENT_LOGGER } from "@quorate/telemetry";
import type { IntegrityMessage } from "@quorate/wire";
import type { ApplyFailureReport } from "../messages/applier-messages";
import type { NodeView, RaftMessage } from "../messages/raft-messages";
import { ApplyFailureHandler } from "./apply-failure-handler";

describe("a leader that can't apply an entry", () => {
  it.each([1000, 3000])(
    "offers the leadership to each voter in turn, if each transfer fails after %i ms",
    (timeoutMs) => {
      const clock = new VirtualTime();
      const voters = [1n, 2n, 3n, 4n] as MemberId[];
      const view = { raft: { role: "leader", configuration: { incoming: voters, outgoing: [] } } };
      const offered: unknown[] = [];
      let isTransferring = false;
      const tell = (message: RaftMessage): void => {
        if (message.kind !== "hand-over") return;
        if (isTransferring) return message.settled();
        isTransferring = true;
        offered.push(message.to);
        clock.setTimer(timeoutMs, () => {
          isTransferring = false;
          message.settled();
        });
      };
      const failures = new ApplyFailureHandler(
        { memberId: voters[0]! },
        { raft: { tell }, view: () => view as unknown as NodeView, clock, logger: SILENT_LOGGER },
      );
      failures.handleReport({ kind: "apply-held", index: 5 } as ApplyFailureReport);

      for (; clock.now() < 4 * timeoutMs; clock.advance(100))
        for (const voter of voters.slice(1))
          failures.receiveReport(voter, { effects: { index: 5 } } as IntegrityMessage);

      expect(offered).toEqual([2n, 3n, 4n, 2n]);
    },
  );
});
