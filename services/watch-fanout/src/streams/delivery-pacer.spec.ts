import { VirtualTime } from "@quorate/base";
import { NO_PRESSURE } from "@quorate/memory";
import { create, event, HubHarness, singleKey, stream } from "../../../../libs/watch/testing/hub-harness";
import { DeliveryPacer } from "./delivery-pacer";

const TURN_BYTES = 2000;

/** Streams 1 to 8 of one client and stream 9 of another get a large event. Stream 10 gets a small one. */
function start(isShort: boolean) {
  const bench = new HubHarness(10, { smallDeliveryBytesMax: 100 });
  for (let id = 1; id <= 10; id += 1) {
    bench.open(id, 10_000, true, id === 9 ? "other" : "flood");
    bench.command(id, create(1, singleKey(id === 10 ? "small" : "large")));
  }
  bench.deliveries();
  bench.feed([{ ...event("large", 11), bytes: new Uint8Array(1000), headBytes: 1000 }, event("small", 12)]);
  const [clock, goOn] = [new VirtualTime(), jest.fn()];
  const pace = new DeliveryPacer(TURN_BYTES, {
    clock,
    memory: { ...NO_PRESSURE, isUnderPressure: isShort },
    scheduleTurn: goOn,
  });
  return {
    hub: bench.hub,
    pace,
    clock,
    goOn,
    take: () => pace.take(bench.hub).map((each) => Number(each.stream)),
  };
}

describe("large deliveries", () => {
  it("take turns by client, and small ones pass them", () => {
    const { hub, take, goOn } = start(false);
    hub.close(stream(4));
    expect([take(), take(), take(), take(), take()]).toEqual([[10, 1, 9], [2, 3], [5, 6], [7, 8], []]);
    expect(goOn).toHaveBeenCalledTimes(3);
  });

  it("pause while memory is short", () => {
    const { take, clock, goOn } = start(true);
    expect([take(), take(), goOn.mock.calls]).toEqual([[10, 1, 9], [], []]);
    clock.advance(100);
    expect(goOn).toHaveBeenCalledTimes(1);
    expect(take()).toEqual([2, 3]);
  });

  it("leave one read of history to each pause", () => {
    const { hub, pace, take, clock } = start(true);
    take();
    pace.onHistoryRead();
    expect(pace.mayReadHistory(hub)).toBe(false);
    clock.advance(100);
    take();
    expect(pace.mayReadHistory(hub)).toBe(true);
  });

  it("are not passed by the position of their stream", () => {
    const { hub, take } = start(false);
    take();
    expect(hub.position(stream(2))).toMatchObject({ items: [], sequence: 1, revision: 10 });
    take();
    expect(hub.position(stream(2))).toMatchObject({ items: [], sequence: 2, revision: 12 });
  });
});
