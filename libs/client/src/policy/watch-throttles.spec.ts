import { VirtualTime } from "@quorate/base";
import { newWatchThrottles } from "./call-policy";

it("slows the heartbeats of 20,000 watches to what a fan-out answers, and no stream is silent for 6 s", () => {
  const time = new VirtualTime();
  const { heartbeat: line } = newWatchThrottles(time);
  const responseTimeoutMs = 1 / 7;
  let [busyUntil, slowestResponseMs, longestSilenceMs] = [0, 0, 0];
  const beat = (heardAt: number): void =>
    line.whenFree(() => {
      const respondedAt = (busyUntil = Math.max(busyUntil, time.now()) + responseTimeoutMs);
      slowestResponseMs = Math.max(slowestResponseMs, respondedAt - time.now());
      longestSilenceMs = Math.max(longestSilenceMs, respondedAt - heardAt);
      time.setTimer(respondedAt - time.now(), line.take());
      time.setTimer(1000, () => beat(respondedAt));
    });
  for (let watch = 0; watch < 20_000; watch += 1) time.setTimer(watch / 20, () => beat(time.now()));

  time.advance(15_000);

  expect(slowestResponseMs).toBeLessThan(1000);
  expect(longestSilenceMs).toBeLessThan(6000);
});
