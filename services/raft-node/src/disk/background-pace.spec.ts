import { VirtualTime } from "@quorate/base";
import { BackgroundPace } from "./background-pace";

/** Counts the steps of 1 ms that a job does in ten seconds, beside clients. */
function stepsBeside(everyMs: number, requests = 1): number {
  const time = new VirtualTime();
  const pace = new BackgroundPace({ stepPauseMs: 4 }, { clock: time, scheduler: time });
  let steps = 0;
  const step = (): void => {
    steps += 1;
    time.setTimer(1, () => pace.scheduleStep(step));
  };
  const request = (): void => {
    pace.recordRequests(requests);
    time.setTimer(everyMs, request);
  };
  time.setTimer(everyMs === Infinity ? everyMs : 0, request);
  step();
  time.advance(9999);
  return steps;
}

describe("BackgroundPace", () => {
  it.each([
    ["no client", Infinity, 1, 10_000],
    ["a request a second", 1000, 1, 9840],
    ["ten requests a second", 100, 1, 8400],
    ["fifty requests a second", 20, 1, 2000],
    ["the batches of a busy follower", 80, 10, 2000],
    ["one large batch", 10_000, 5000, 9840],
  ])("gives a job what is left by %s", (_what, everyMs, requests, steps) => {
    expect(stepsBeside(everyMs, requests)).toBe(steps);
  });

  it("runs no step that was cancelled, with or without a rest", () => {
    const time = new VirtualTime();
    const pace = new BackgroundPace({ stepPauseMs: 4 }, { clock: time, scheduler: time });
    const step = jest.fn();
    pace.scheduleStep(step).cancel();
    pace.recordRequests();
    pace.scheduleStep(step).cancel();
    time.advance(100);
    expect(step).not.toHaveBeenCalled();
  });
});

it.each([
  [false, [0, 0, 0]],
  [true, [10, 20, 30]],
])("with full memory %s, three jobs that read the whole state rest for %j ms", (isFull, rests) => {
  const time = new VirtualTime();
  const pace = new BackgroundPace(
    { stepPauseMs: 4 },
    { clock: time, scheduler: time, isMemoryFull: () => isFull },
  );
  expect(rests.map(() => pace.reserveBulkPauseMs())).toEqual(rests);
  time.advance(1000);
  expect([pace.reserveBulkPauseMs(), pace.pauseMs]).toEqual([rests[0], 0]);
});
