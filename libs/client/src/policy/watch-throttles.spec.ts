import { VirtualTime } from "@quorate/base";
import { newWatchThrottles } from "./call-policy";

it("slows the heartbeats of 20,000 watches to what a fan-out answers, and no stream is silent for 6 s", () => {
  const time = new VirtualTime();
  const { heartbeat: line } = newWatchThrottles(time);
  const answerMs = 1 / 7;
  let [busyUntil, slowestAnswerMs, longestSilenceMs] = [0, 0, 0];
  const beat = (heardAt: number): void =>
    line.whenFree(() => {
      const answeredAt = (busyUntil = Math.max(busyUntil, time.now()) + answerMs);
      slowestAnswerMs = Math.max(slowestAnswerMs, answeredAt - time.now());
      longestSilenceMs = Math.max(longestSilenceMs, answeredAt - heardAt);
      time.setTimer(answeredAt - time.now(), line.take());
      time.setTimer(1000, () => beat(answeredAt));
    });
  for (let watch = 0; watch < 20_000; watch += 1) time.setTimer(watch / 20, () => beat(time.now()));

  time.advance(15_000);

  expect(slowestAnswerMs).toBeLessThan(1000);
  expect(longestSilenceMs).toBeLessThan(6000);
});
