import { binaryString } from "@quorate/base";
import {
  create,
  event,
  EVERYTHING,
  HubHarness,
  singleKey,
  revision,
  stream,
  watcher,
} from "../../../libs/watch/testing/hub-harness";

const progress = { kind: "progress", watchers: [] } as const;

describe("watches", () => {
  it("etcd #15220: a progress response follows the pending events, at their revision", () => {
    const bench = new HubHarness(10, { deliveriesMax: 1 });
    bench.open(1);
    bench.command(1, create(1, singleKey("a")));
    bench.deliveredItems();
    bench.feed([event("a", 11), event("a", 12)]); // the subscriber has not acknowledged, so the events wait
    bench.command(1, { kind: "progress", watchers: [watcher(1)] });
    expect(bench.deliveredItems()).toEqual([]);
    bench.hub.acknowledge(stream(1), 1);
    // The events show enough progress.
    expect(bench.deliveredItems()).toEqual(["1/1: a@11 a@12 revision=12 next=13"]);
    bench.hub.acknowledge(stream(1), 2);
    bench.command(1, { kind: "progress", watchers: [watcher(1)] });
    expect(bench.deliveredItems()).toEqual(["1/progress 1 revision=12"]);
  });

  it("etcd #15220: a watcher that still reads old events gets no progress response", () => {
    const bench = new HubHarness(10);
    bench.open(1);
    bench.command(1, create(1, singleKey("a"), 5), progress);
    expect(bench.deliveredItems()).toEqual(["1/created 1 next=5 revision=10"]);
    bench.history(5, 11, [event("a", 6)]);
    bench.command(1, progress);
    expect(bench.deliveredItems()).toEqual(["1/1: a@6 revision=10 next=7", "1/progress  revision=10"]);
  });

  it("etcd #17507: a watch of an unchanged key gets progress responses without any event", () => {
    const bench = new HubHarness(10);
    bench.open(1);
    bench.command(1, create(1, singleKey("quiet"), 5), progress);
    bench.deliveredItems();
    bench.history(5, 11, []); // it has no events
    bench.command(1, progress);
    expect(bench.deliveredItems()).toEqual(["1/progress  revision=10"]);
  });

  it("etcd #8411: watchers get all events after their member caught up by a snapshot", () => {
    const bench = new HubHarness(10);
    bench.open(1);
    bench.command(1, create(1, singleKey("a")));
    bench.deliveredItems();
    bench.feed([event("a", 15)], 14); // 11 to 14 are in the snapshot, and the member has no events of them
    expect(bench.deliveredItems()).toEqual([]);
    expect(bench.nextHistoryRevision()).toBe(11);
    bench.history(11, 15, [event("a", 12), event("b", 13)]);
    expect(bench.deliveredItems()).toEqual([
      "1/1: a@12 revision=14 next=13",
      "1/1: a@15 revision=15 next=16",
    ]);
  });

  it("etcd #15271: watchers get no event twice after a snapshot", () => {
    const bench = new HubHarness(10);
    bench.open(1);
    bench.command(1, create(1, singleKey("a")));
    bench.deliveredItems();
    bench.feed([event("a", 11), event("a", 12)]);
    bench.deliveredItems();
    // From a member that starts at an earlier revision.
    bench.feed([event("a", 11), event("a", 12), event("b", 13)], 9);
    bench.feed([event("a", 16)], 15);
    bench.history(14, 16, [event("a", 15)]);
    expect(bench.deliveredItems().flatMap((line) => line.match(/a@\d+/g) ?? [])).toEqual(["a@15", "a@16"]);
  });

  it("etcd #20221, #19487, #9775: a watch from a future revision starts there, also after snapshots and progress responses", () => {
    const bench = new HubHarness(3);
    bench.open(1);
    bench.command(1, create(1, singleKey("a"), 12));
    bench.feed([event("a", 4)]);
    bench.command(1, progress);
    bench.feed([event("a", 9)], 8); // a gap, as after a snapshot
    const wanted = bench.nextHistoryRevision();
    if (wanted !== undefined) bench.history(wanted, 9, [event("a", 6)]);
    bench.feed([event("a", 10), event("a", 11), event("a", 12), event("a", 13)]);
    const events = bench.deliveredItems().flatMap((line) => line.match(/a@\d+/g) ?? []);
    expect(events).toEqual(["a@12", "a@13"]);
  });

  it("etcd #17529: a watcher that fell behind compaction is canceled with the compacted revision, and skips no events", () => {
    const bench = new HubHarness(10, { deliveriesMax: 1, windowBytesMax: 1 });
    bench.open(1);
    bench.command(1, create(1, singleKey("a")));
    bench.deliveredItems();
    bench.feed([event("a", 11)]);
    bench.feed([event("a", 12), event("a", 13)]); // doesn't read, and the window has moved on
    bench.hub.compacted(revision(13));
    bench.feed([event("a", 14)], 13, 13);
    bench.hub.acknowledge(stream(1), 1);
    expect(bench.nextHistoryRevision()).toBeUndefined();
    bench.hub.acknowledge(stream(1), 2);
    const told = bench.deliveredItems();
    expect(told.filter((line) => line.includes("compacted 1 at=13"))).toHaveLength(1);
    expect(told.filter((line) => line.includes("a@14"))).toEqual([]);
  });

  it("etcd #17529: all watchers of a slowly read stream get all events", () => {
    const bench = new HubHarness(0, { deliveriesMax: 1, windowBytesMax: 40 });
    bench.open(1);
    bench.command(
      1,
      ...[1, 2, 3].map((number) => create(number, number === 3 ? EVERYTHING : singleKey("a"))),
    );
    const log = Array.from({ length: 30 }, (_, at) => event(at % 2 === 0 ? "a" : "b", at + 1));
    const got = new Map([1, 2, 3].map((number) => [number, [] as string[]]));
    let acknowledged = 0;
    const read = (): void => {
      for (const { sequence, items } of bench.deliveries()) {
        acknowledged = sequence;
        for (const item of items)
          if (item.kind === "events")
            for (const number of item.watchers) got.get(number)!.push(...item.events.map(binaryString));
      }
      const from = bench.nextHistoryRevision();
      if (from === undefined) return;
      const next = Math.min(from + 3, bench.hub.revision + 1);
      bench.history(
        from,
        next,
        log.filter(({ main }) => main >= from && main < next),
      );
    };
    for (const each of log) {
      bench.feed([each]);
      if (each.main % 7 === 0) read();
    }
    for (let round = 0; round < 100; round += 1) {
      read();
      bench.hub.acknowledge(stream(1), acknowledged);
    }
    const all = log.map(({ key, main }) => `${key}@${main}`);
    expect(got.get(1)).toEqual(all.filter((text) => text.startsWith("a")));
    expect(got.get(2)).toEqual(got.get(1));
    expect(got.get(3)).toEqual(all);
  });
});
