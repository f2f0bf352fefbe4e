import { create, event, EVERYTHING, HubHarness, singleKey, stream } from "../testing/hub-harness";
import { Watcher } from "./watcher";

/** One event in each of the revisions 1 to 1000. */
const LOG = Array.from({ length: 1000 }, (_, at) => event("a", at + 1));
const numbers = (count: number): number[] => Array.from({ length: count }, (_, at) => at + 1);

/** One client has 20 streams that begin far back. Stream 99 of another client needs 30 events. */
function openAll(bench: HubHarness): void {
  for (const id of numbers(20)) {
    bench.open(id, undefined, true, "many");
    bench.command(id, create(1, singleKey("quiet"), id * 20));
  }
  bench.open(99, undefined, true, "other");
  bench.command(99, create(1, singleKey("a"), 971));
}

describe("watchers that catch up", () => {
  it("take turns at history by client, however old the watchers of another one are", () => {
    const bench = new HubHarness(1000);
    openAll(bench);
    let reads = 0;
    for (; bench.hub.isBehind(stream(99)); reads += 1) bench.readHistory(LOG, 10);
    expect(reads).toBeLessThanOrEqual(12);
  });

  it("take turns at the window too, and new events come in between", () => {
    const bench = new HubHarness(0, { replayEventsMax: 10 });
    bench.feed(LOG);
    openAll(bench);
    let turns = 0;
    for (; bench.hub.isBehind(stream(99)); turns += 1) bench.deliveredItems();
    expect(turns).toBeLessThanOrEqual(12);
    bench.feed([event("a", 1001)]);
    expect(bench.deliveredItems()).toEqual(["99/1: a@1001 revision=1001 next=1002"]);
    expect([bench.hub.isReplaying, bench.nextHistoryRevision()]).toEqual([true, undefined]);
    while (bench.hub.isReplaying) bench.deliveredItems();
    expect(bench.hub.unsyncedCount).toBe(0);
  });

  it("share the reads of history if many clients are behind", () => {
    const bench = new HubHarness(1000);
    for (const id of numbers(50)) {
      bench.open(id, undefined, true, `client ${id}`);
      bench.command(id, create(1, singleKey("quiet"), id * 20 - 19));
    }
    let reads = 0;
    for (; bench.hub.unsyncedCount > 0; reads += 1) bench.readHistory(LOG, 10);
    expect(reads).toBeLessThanOrEqual(2 * 100 + 1);
  });
});

describe("a stream with many watchers", () => {
  afterEach(() => jest.restoreAllMocks());

  it("collects little more than it has room for, and gets every event in the end", () => {
    const bench = new HubHarness(1000, { itemBytesMax: 1e6 });
    bench.open(1, 4000);
    bench.command(1, ...numbers(100).map((number) => create(number, singleKey("a"), number)));
    const counts = new Map<number, number>();
    const consume = (): void => {
      for (const { items, sequence } of bench.deliveries()) {
        for (const item of items.filter((each) => each.kind === "events"))
          for (const number of item.watchers)
            counts.set(number, (counts.get(number) ?? 0) + item.events.length);
        bench.hub.acknowledge(stream(1), sequence);
      }
    };
    consume();
    const collected = jest.spyOn(Watcher.prototype, "encodedEvent");
    bench.readHistory(LOG, 1000);
    expect(collected.mock.calls.length).toBeLessThan(10_000); // of 95,050
    collected.mockRestore();
    for (consume(); bench.hub.unsyncedCount > 0; consume()) bench.readHistory(LOG, 1000);
    expect(numbers(100).map((number) => counts.get(number))).toEqual(numbers(100).map((at) => 1001 - at));
  });

  it("gets one item for all that want the same events of a revision", () => {
    const bench = new HubHarness(10);
    bench.open(1);
    bench.command(1, ...numbers(40).map((number) => create(number, EVERYTHING)));
    bench.feed([event("a", 11)]);
    bench.command(1, create(41, EVERYTHING), create(42, singleKey("b")), create(43, EVERYTHING, 13));
    bench.deliveredItems();
    bench.feed([event("a", 12), event("b", 12)]);
    const items = bench.deliveries()[0]!.items.filter((item) => item.kind === "events");
    const shown = items.map(({ watchers, events, next }) => [watchers.length, events.length, next]);
    expect(shown).toEqual([
      [41, 2, 13],
      [1, 1, 13],
    ]);
  });
});
