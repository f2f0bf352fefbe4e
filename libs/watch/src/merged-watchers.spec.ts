import * as fc from "fast-check";
import { binaryString, utf8 } from "@quorate/base";
import type { KeyRange } from "@quorate/mvcc";
import {
  create,
  event,
  EVERYTHING,
  HubHarness,
  matches,
  singleKey,
  revision,
  spec,
  stream,
  watcher,
} from "../testing/hub-harness";
import type { SourceId, WatchCommand, WatchDelivery, WatchEvent } from "./types";
import { WatchHub } from "./watch-hub";
import { WatchSubscriber } from "./watch-subscriber";

const MERGE = { mergeWithNext: true };
const between = (from: string, to: string): KeyRange => ({ key: utf8(from), rangeEnd: utf8(to) });

function benchWith(...commands: WatchCommand[]): HubHarness {
  const bench = new HubHarness(4);
  bench.feed([event("c", 5), event("b", 6), event("a", 7), event("c", 8), event("a", 8)]);
  bench.open(1);
  bench.command(1, ...commands);
  return bench;
}

describe("merged watchers", () => {
  it("catch up in the order of the store, under the number of the first", () => {
    expect(
      benchWith(create(1, singleKey("a"), 5, MERGE), create(2, singleKey("c"), 5)).deliveredItems(),
    ).toEqual(["1/created 1 next=5 revision=8", "1/1: c@5 a@7 c@8 a@8 revision=8 next=9"]);
  });

  it.each([
    ["start", create(2, singleKey("c"), 6)],
    ["position in a revision", { ...create(2, singleKey("c"), 5), nextSub: 1 }],
    ["seen revision", { ...create(2, singleKey("c"), 5), seen: revision(9) }],
    ["wish for previous values", create(2, singleKey("c"), 5, { prevKv: true })],
    ["filter of puts", create(2, singleKey("c"), 5, { noPut: true })],
    ["filter of deletes", create(2, singleKey("c"), 5, { noDelete: true })],
  ])("stay apart if the second has another %s", (_what, second) => {
    expect(benchWith(create(1, singleKey("a"), 5, MERGE), second).deliveredItems()).toContainEqual(
      expect.stringContaining("created 2"),
    );
  });

  it("need a create command that follows in the same message", () => {
    const bench = benchWith(create(1, singleKey("a"), 0, MERGE), { kind: "progress", watchers: [] });
    bench.command(1, create(2, singleKey("b"), 0, MERGE));
    bench.command(1, create(3, singleKey("c")));
    expect(bench.deliveredItems().filter((item) => item.includes("created"))).toHaveLength(3);
  });

  it("show all their ranges, for the checks of permissions and quotas", () => {
    const { hub } = benchWith(create(1, EVERYTHING, 0, MERGE), create(2, singleKey("c")));
    expect(hub.rangesOf(stream(1))).toEqual([EVERYTHING, singleKey("c")]);
  });

  it.each([0, 5])("count as several, and end together: from revision %d", (next) => {
    let bytes = 0;
    const hub = new WatchHub(
      { windowBytesMax: 1000, deliveriesMax: 10, itemBytesMax: 100 },
      { revision: revision(8), compactRevision: revision(-1) },
      { charge: (_share, more) => void (bytes += more) },
    );
    hub.open(stream(1), 1000, true);
    const empty = bytes;
    hub.command(stream(1), 1, [create(1, singleKey("a"), next, MERGE), create(2, between("c", "d"), next)]);
    expect([hub.watcherCount, bytes - empty > 1024]).toEqual([2, true]);
    hub.command(stream(1), 3, [{ kind: "cancel", watcher: watcher(1) }]);
    expect([hub.watcherCount, bytes]).toEqual([0, empty]);
  });

  it("read a batch that was too large from history if it has changed any of their ranges", () => {
    const bench = benchWith(create(1, singleKey("a"), 0, MERGE), create(2, singleKey("c")));
    const batch = { prevRevision: revision(8), revision: revision(9), compactRevision: revision(-1) };
    bench.hub.skipLarge(batch, [utf8("c")]);
    expect(bench.nextHistoryRevision()).toBe(9);
  });
});

const key = fc.constantFrom("a", "b", "c", "d", "e");
const step = fc.oneof(
  { weight: 6, arbitrary: fc.constantFrom("change", "change", "change", "gap") },
  { weight: 8, arbitrary: fc.constantFrom("deliver", "deliver", "history", "history", "ack") },
  { weight: 1, arbitrary: fc.constantFrom("lose", "replace") },
);
const script = fc.record({
  steps: fc.array(step, { maxLength: 120, size: "max" }),
  keys: fc.iterator(key, { minLength: Infinity }),
  start: fc.integer({ min: 0, max: 20 }),
  takesParts: fc.boolean(),
});
type Script = typeof script extends fc.Arbitrary<infer Value> ? Value : never;

const WINDOW_BYTES = 100;

/** Runs one watch of several ranges against fan-outs that have gaps, lose deliveries and are replaced. */
function run(
  ranges: readonly KeyRange[],
  { steps, keys, start, takesParts }: Script,
): { got: string[]; expected: string[] } {
  const log: WatchEvent[] = [];
  let last = 0;
  const grow = (): WatchEvent[] => {
    last += 1;
    const changes = Array.from({ length: [1, 2, 1, 7][last % 4]! }, () => event(keys.next().value!, last));
    log.push(...changes);
    return changes;
  };
  while (last < 16) grow();
  const newBench = (): HubHarness =>
    new HubHarness(last, { windowBytesMax: 2000, itemBytesMax: 12, deliveriesMax: 3, replayEventsMax: 5 });
  let bench = newBench();
  const subscriber = new WatchSubscriber();
  ranges.forEach((range, at) =>
    subscriber.create(spec(range, { mergeWithNext: at < ranges.length - 1 }), revision(start)),
  );
  let streams = 0;
  let lastDelivery = 0;
  let first = start;
  const got: string[] = [];
  const open = (): void => {
    bench.hub.close(stream(streams));
    streams += 1;
    const commands = subscriber.begin(stream(streams));
    bench.open(streams, WINDOW_BYTES, takesParts);
    bench.command(streams, ...commands);
  };
  const take = (delivery: WatchDelivery): void => {
    const received = subscriber.receive(BigInt(streams) as SourceId, delivery);
    if (received.kind === "broken") open();
    if (received.kind !== "items") return;
    lastDelivery = received.delivery;
    for (const item of received.items) {
      if (item.kind === "created") first ||= item.next;
      if (item.kind === "events") got.push(...item.events.map((bytes) => binaryString(bytes)));
    }
  };
  const actions = {
    change: () => bench.feed(grow(), last - 1),
    gap: grow,
    history: () => bench.readHistory(log, 5),
    deliver: () => bench.deliveries().forEach(take),
    lose: () => bench.deliveries(),
    ack: () => {
      subscriber.consumed(lastDelivery);
      bench.hub.acknowledge(stream(streams), subscriber.control().ack);
    },
    replace: () => {
      bench = newBench();
      open();
    },
  };
  open();
  for (const name of steps) actions[name]();
  bench.hub.skipTo(revision(last));
  for (let round = 0; round < 400; round += 1) {
    for (const name of ["history", "deliver", "ack"] as const) actions[name]();
    take(bench.hub.position(stream(streams))!);
  }
  const wanted = log.filter((each) => each.main >= first && ranges.some((range) => matches(range, each.key)));
  return { got, expected: wanted.map((each) => `${each.key}@${each.main}`) };
}

describe("a watch of several ranges", () => {
  it("gets each event once and in the order of the store, also if its ranges overlap", async () => {
    const range = fc.oneof(
      key.map(singleKey),
      fc.tuple(key, fc.oneof(key, fc.constant("\0"))).map(([from, to]) => between(from, to)),
    );
    await fc.assert(
      fc.property(fc.array(range, { minLength: 2, maxLength: 4 }), script, (ranges, steps) => {
        const { got, expected } = run(ranges, steps);
        expect(got).toEqual(expected);
      }),
      { numRuns: 300 },
    );
  });
});
