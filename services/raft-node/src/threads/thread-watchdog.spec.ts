import { VirtualTime } from "@quorate/base";
import { ThreadWatchdog } from "./thread-watchdog";

describe("ThreadWatchdog", () => {
  function watched() {
    const time = new VirtualTime();
    const pulse = { ticks: 0, calls: 0 };
    const watch = new ThreadWatchdog({ applier: pulse }, time);
    const seconds = (count: number, sign?: keyof typeof pulse): void => {
      for (let second = 0; second < count; second += 1) {
        if (sign !== undefined) pulse[sign] += 1;
        time.advance(1000);
      }
    };
    return { watch, seconds, verdicts: () => [watch.stalled, watch.stuck, watch.isBusy] };
  }

  it("calls a silent thread stalled after 5 s and stuck after 30 s, until it goes on", () => {
    const { watch, seconds, verdicts } = watched();
    seconds(4);
    expect(watch.stalled).toBeUndefined();
    seconds(25);
    expect(verdicts()).toEqual(["the applier thread has made no progress for 29 s", undefined, true]);
    seconds(1);
    expect(watch.stuck).toBe("the applier thread has made no progress for 30 s");
    seconds(1, "ticks");
    expect(verdicts()).toEqual([undefined, undefined, false]);
  });

  it("finds no fault in a long job that calls the engine", () => {
    const { seconds, verdicts } = watched();
    seconds(600, "calls");
    expect(verdicts()).toEqual([undefined, undefined, true]);
  });
});
