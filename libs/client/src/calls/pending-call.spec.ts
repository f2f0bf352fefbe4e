import { VirtualTime } from "@quorate/base";
import { PendingCall } from "./pending-call";
import { failedAttempt } from "./transport-failure";

describe("a read whose second attempt meets the deadline", () => {
  it.each([
    ["names the first failure, if the attempt has hardly had time", 30, "context deadline exceeded: nobody"],
    ["names only the deadline, if the attempt hangs", 5000, "context deadline exceeded"],
  ])("%s", async (_, timeoutMs, message) => {
    const time = new VirtualTime();
    let attempts = 0;
    const call = new PendingCall(
      { writes: false, timeoutMs, signal: undefined, decode: () => undefined },
      {
        clock: time,
        transmit: (pending) => {
          pending.markSent();
          attempts += 1;
          if (attempts === 1) pending.settle(failedAttempt("UNAVAILABLE", "nobody", false));
        },
        finished: () => undefined,
      },
    );
    time.advance(timeoutMs);
    await expect(call.promise).rejects.toMatchObject({ code: "DEADLINE_EXCEEDED", message });
    expect(attempts).toBe(2);
  });
});
