import { VirtualTime } from "@quorate/base";
import { Ticker } from "./ticker";

describe("Ticker", () => {
  it("ticks once per interval until it is disposed of", () => {
    const time = new VirtualTime();
    let ticks = 0;
    const ticker = new Ticker(
      { intervalMs: 100 },
      { clock: time, scheduler: time, tick: () => (ticks += 1) },
    );
    ticker.start();
    time.advance(350);
    expect(ticks).toBe(3);
    ticker[Symbol.dispose]();
    time.advance(1000);
    expect(ticks).toBe(3);
  });

  it("lets the process sleep while something else wakes it as often", () => {
    const time = new VirtualTime();
    let [timers, ticks] = [0, 0];
    const clock = {
      now: () => time.now(),
      setTimer: (delayMs: number, task: () => void) =>
        time.setTimer(delayMs, () => {
          timers += 1;
          task();
        }),
    };
    const ticker = new Ticker({ intervalMs: 100 }, { clock, scheduler: time, tick: () => (ticks += 1) });
    ticker.start();
    for (let at = 0; at < 10; at += 1) {
      time.advance(95);
      ticker.nudge();
      ticker.nudge();
      time.advance(5);
    }
    expect([timers, ticks]).toEqual([0, 10]);
    // From now on the timer is needed.
    time.advance(1050);
    expect([timers, ticks]).toEqual([10, 20]);
    ticker[Symbol.dispose]();
    ticker.nudge();
    time.advance(1000);
    expect(ticks).toBe(20);
  });

  it("doesn't tick more often when it is nudged in between", () => {
    const time = new VirtualTime();
    const ticks: number[] = [];
    const ticker = new Ticker(
      { intervalMs: 100 },
      { clock: time, scheduler: time, tick: () => ticks.push(time.now()) },
    );
    ticker.start();
    for (let at = 0; at < 30; at += 1) {
      time.advance(20);
      ticker.nudge();
    }
    time.advance(1);
    expect(ticks).toEqual([100, 200, 300, 400, 500, 600]);
    ticker[Symbol.dispose]();
  });

  it("ticks once after a pause, behind the waiting messages", () => {
    const time = new VirtualTime();
    const log: string[] = [];
    // A clock whose timers fire late, as if the event loop had been blocked for a second.
    const late = {
      now: () => time.now(),
      setTimer: (_delay: number, task: () => void) => time.setTimer(1000, task),
    };
    const ticker = new Ticker(
      { intervalMs: 100 },
      { clock: late, scheduler: time, tick: () => log.push("tick") },
    );
    ticker.start();
    // Arrived during the pause, and is handled in the same turn.
    time.setTimer(1000, () => log.push("message"));
    time.advance(1500);
    expect(log).toEqual(["message", "tick"]);
    ticker[Symbol.dispose]();
  });
});
