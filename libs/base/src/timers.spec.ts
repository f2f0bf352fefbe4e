import { VirtualTime } from "./actors/virtual-time";
import { setAlignedInterval, pause, startTimer } from "./timers";

const DAY_MS = 24 * 60 * 60 * 1000;

describe("startTimer", () => {
  beforeEach(() => void jest.useFakeTimers());
  afterEach(() => void jest.useRealTimers());

  it.each([0.001, 1, 24, 25, 50, 80, 3650])("runs its task after %d days, once", (days) => {
    const task = jest.fn();
    startTimer(days * DAY_MS, task);
    jest.advanceTimersByTime(days * DAY_MS - 1);
    expect(task).not.toHaveBeenCalled();
    jest.advanceTimersByTime(1);
    expect(task).toHaveBeenCalledTimes(1);
    expect(jest.getTimerCount()).toBe(0);
  });

  it("gives Node no negative delay, of which it would warn", () => {
    const set = jest.spyOn(globalThis, "setTimeout");
    startTimer(-0.001, jest.fn());
    expect(set).toHaveBeenCalledWith(expect.anything(), 0);
    set.mockRestore();
  });

  it("never runs its task after an infinite delay", () => {
    const task = jest.fn();
    startTimer(Infinity, task);
    jest.advanceTimersByTime(3650 * DAY_MS);
    expect(task).not.toHaveBeenCalled();
  });

  it.each([10, 40, 79])("can be cancelled after %d of 80 days", (days) => {
    const task = jest.fn();
    const timer = startTimer(80 * DAY_MS, task);
    jest.advanceTimersByTime(days * DAY_MS);
    timer.cancel();
    expect(jest.getTimerCount()).toBe(0);
  });
});

describe("pause", () => {
  it("resolves after its delay", async () => {
    jest.useFakeTimers();
    const resolved = jest.fn();
    const pausing = pause(30 * DAY_MS).then(resolved);
    await jest.advanceTimersByTimeAsync(30 * DAY_MS - 1);
    expect(resolved).not.toHaveBeenCalled();
    await jest.advanceTimersByTimeAsync(1);
    await pausing;
    expect(resolved).toHaveBeenCalledTimes(1);
    jest.useRealTimers();
  });

  it("goes by the clock that it is given", async () => {
    const clock = new VirtualTime();
    const resolved = jest.fn();
    const pausing = pause(100, clock).then(resolved);
    clock.advance(99);
    await Promise.resolve();
    expect(resolved).not.toHaveBeenCalled();
    clock.advance(1);
    await pausing;
  });
});

describe("setAlignedInterval", () => {
  it("runs tasks that began at different times together, and none before half an interval", () => {
    const time = new VirtualTime();
    const runs = [100, 400, 700].map((startAt) => {
      const times: number[] = [];
      time.setTimer(startAt, () => setAlignedInterval(time, 1000, () => times.push(time.now())));
      return times;
    });
    time.advance(2500);
    expect(runs).toEqual([[1000, 2000], [1000, 2000], [2000]]);
  });

  it.each([
    ["early", 999.5, 1001],
    ["after a pause", 7900, 1100],
  ])("runs once if the timer fires %s", (_, firedAt, nextDelayMs) => {
    let now = 0;
    const setTimer = jest.fn((_ms: number, _task: () => void) => ({ cancel: () => undefined }));
    setAlignedInterval({ now: () => now, setTimer }, 1000, () => undefined);
    now = firedAt;
    setTimer.mock.calls[0]![1]();
    expect(setTimer.mock.calls.map(([delayMs]) => delayMs)).toEqual([1000, nextDelayMs]);
  });

  it("can be cancelled by its own task", () => {
    const time = new VirtualTime();
    const task = jest.fn(() => timer.cancel());
    const timer: { cancel(): void } = setAlignedInterval(time, 10, task);
    time.advance(100);
    expect(task).toHaveBeenCalledTimes(1);
  });
});
