import { VirtualTime } from "@quorate/base";
import { ThreadMeters } from "../meters/thread-meters";
import { BackgroundPace } from "../disk/background-pace";
import { KeyCounter } from "./key-counter";

const PAUSE_MS = 10;

/** A state with `keys` keys, none of them counted. */
function build(keys: number) {
  const time = new VirtualTime();
  const stateMachine = {
    left: keys,
    liveBytes: undefined,
    get isCounted() {
      return this.left <= 0;
    },
    countAhead(readMax: number) {
      this.left -= readMax;
    },
    get keyCount() {
      return this.isCounted ? keys : undefined;
    },
  };
  const options = { rowsPerStep: 5, stepPauseMs: PAUSE_MS };
  const meters = new ThreadMeters();
  const background = new BackgroundPace(options, {
    clock: time,
    scheduler: { post: (step) => void time.setTimer(PAUSE_MS, step) },
  });
  const counting = new KeyCounter(options, { state: { stateMachine }, background, meters });
  return { counting, stateMachine, time, meters };
}

describe("KeyCounter", () => {
  it("counts a few keys after each pause until all are counted", () => {
    const { stateMachine, time } = build(12);
    const left = [0, 1, 2, 3].map(() => (time.advance(PAUSE_MS), stateMachine.left));
    expect(left).toEqual([7, 2, -3, -3]);
  });

  it("tells how many keys there are once all are counted", () => {
    const { meters, time } = build(12);
    const told = [0, 1, 2].map(() => (time.advance(PAUSE_MS), meters.count("keys")));
    expect(told).toEqual([-1, -1, 12]);
  });

  it("goes on after keys were created", () => {
    const { counting, stateMachine, time } = build(0);
    stateMachine.left = 5;
    time.advance(PAUSE_MS);
    expect(stateMachine.left).toBe(5);
    counting.scheduleStep();
    time.advance(PAUSE_MS);
    expect(stateMachine.left).toBe(0);
  });

  it("leaves the state alone while it is replaced", () => {
    const { counting, stateMachine, time } = build(12);
    counting.pause();
    time.advance(PAUSE_MS);
    counting.scheduleStep();
    time.advance(PAUSE_MS);
    expect(stateMachine.left).toBe(12);
    counting.resume();
    time.advance(PAUSE_MS);
    expect(stateMachine.left).toBe(7);
  });
});
