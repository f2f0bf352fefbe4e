import type { WatchCommand } from "./types";
import { GRACE_TICKS } from "./watch-hub";
import {
  create,
  event,
  EVERYTHING,
  HubHarness,
  singleKey,
  eventPosition,
  revision,
  stream,
  watcher,
} from "../testing/hub-harness";

/** The rest of a query for a watcher of the key "a". */
const OF_A = { ranges: [singleKey("a")], roomBytes: expect.any(Number) as number };

describe("WatchHub", () => {
  it("sends a watcher new events of its keys, one item for each revision", () => {
    const bench = new HubHarness(10);
    bench.open(1);
    bench.command(1, create(1, singleKey("a")));
    expect(bench.deliveredItems()).toEqual(["1/created 1 next=11 revision=10"]);
    bench.feed([event("a", 11), event("b", 11), event("b", 12), event("a", 13), event("a", 13)]);
    expect(bench.deliveredItems()).toEqual([
      "1/1: a@11 revision=11 next=12",
      "1/1: a@13 a@13 revision=13 next=14",
    ]);
  });

  it("serves a watcher that needs previous key-values from history while the feed lacks them", () => {
    const bench = new HubHarness(10);
    const { hub } = bench;
    bench.open(1);
    bench.command(1, create(1, singleKey("a")), create(2, singleKey("a"), 0, { prevKv: true }));
    bench.deliveredItems();
    const events = [{ ...event("a", 11), bytes: event("a", 11).bytes.subarray(0, 4) }];
    hub.feed({
      prevRevision: revision(10),
      revision: revision(11),
      compactRevision: revision(-1),
      events,
      withoutPrevious: true,
    });
    expect(bench.deliveredItems()).toEqual(["1/1: a@11 revision=11 next=12"]);
    expect(hub.nextHistoryQuery()).toEqual({ from: eventPosition(11), withPrevious: true, ...OF_A });
    bench.history(11, 12, [event("a", 11)]);
    expect([bench.deliveredItems(), hub.wantsPrevious]).toEqual([
      ["1/2: a@11|prev revision=11 next=12"],
      true,
    ]);
    bench.command(1, { kind: "cancel", watcher: watcher(2) });
    expect(hub.wantsPrevious).toBe(false);
  });

  it("starts a watcher of new events after the revision that its client has seen", () => {
    const bench = new HubHarness(10);
    bench.open(1);
    bench.command(1, { ...create(1, singleKey("a")), seen: revision(12) });
    expect(bench.deliveredItems()).toEqual(["1/created 1 next=13 revision=12"]);
    bench.feed([event("a", 11), event("a", 12), event("a", 13)]);
    expect(bench.deliveredItems()).toEqual(["1/1: a@13 revision=13 next=14"]);
  });

  it("serves past events only when the feed has reached the revision that the client has seen", () => {
    const bench = new HubHarness(10);
    bench.feed([event("a", 11)]);
    bench.open(1);
    bench.command(1, { ...create(1, singleKey("a"), 11), seen: revision(13) });
    expect(bench.deliveredItems()).toEqual(["1/created 1 next=11 revision=13"]);
    expect(bench.nextHistoryRevision()).toBeUndefined();
    bench.feed([event("a", 12)]);
    expect(bench.deliveredItems()).toEqual([]);
    bench.feed([event("a", 13)]);
    expect(bench.deliveredItems()).toEqual(["1/1: a@11 a@12 a@13 revision=13 next=14"]);
    bench.feed([event("a", 14)]);
    expect(bench.deliveredItems()).toEqual(["1/1: a@14 revision=14 next=15"]);
  });

  it("needs history for a watcher that waited while the feed had a gap", () => {
    const bench = new HubHarness(10);
    bench.open(1);
    bench.command(1, { ...create(1, singleKey("a"), 9), seen: revision(12) });
    bench.hub.skipTo(revision(11));
    expect(bench.nextHistoryRevision()).toBeUndefined();
    bench.hub.skipTo(revision(12));
    expect(bench.nextHistoryRevision()).toBe(9);
  });

  describe("after a batch that was too large for the feed, and a compaction", () => {
    const start = (): HubHarness => {
      const bench = new HubHarness(10);
      bench.open(1);
      bench.command(1, create(1, singleKey("quiet")), create(2, singleKey("old/1")));
      bench.deliveredItems();
      const span = { prevRevision: revision(10), revision: revision(12), compactRevision: revision(12) };
      bench.hub.skipLarge(span, [singleKey("old/").key, singleKey("z").key]);
      return bench;
    };

    it("keeps watchers of other keys synced", () => {
      const bench = start();
      expect(bench.hub.unsyncedCount).toBe(1);
      bench.feed([event("quiet", 13)]);
      expect(bench.deliveredItems()).toEqual(["1/1: quiet@13 revision=13 next=14"]);
    });

    it("sends the others their events, but not to a watcher that comes after the compaction", () => {
      const bench = start();
      expect(bench.hub.nextHistoryQuery()).toMatchObject({ from: { main: 11 }, wasSynced: true });
      bench.command(1, create(3, singleKey("old/1"), 11));
      bench.history(11, 13, [event("old/1", 11, "delete")]);
      expect(bench.deliveredItems()).toEqual([
        "1/created 3 next=11 revision=12",
        "1/2: old/1@11 revision=12 next=12",
        expect.stringMatching(/compacted 3/),
      ]);
      expect(bench.hub.unsyncedCount).toBe(0);
    });

    it("keeps the window for the others through a further compaction", () => {
      const bench = start();
      bench.feed([event("old/1", 13), event("old/1", 14)]);
      bench.hub.compacted(revision(14));
      bench.history(11, 13, [event("old/1", 11, "delete")]);
      expect(bench.deliveredItems().join()).toMatch(/@11.*@13.*@14/);
    });

    it("ends the others if the node has not kept their events", () => {
      const bench = start();
      bench.hub.historyCompacted(revision(12), bench.hub.nextHistoryQuery()!);
      expect(bench.deliveredItems()).toEqual([expect.stringMatching(/compacted 2/)]);
      expect(bench.hub.nextHistoryQuery()).toBeUndefined();
    });
  });

  describe("after a gap in the feed that ends with a compaction", () => {
    const start = (): HubHarness => {
      const bench = new HubHarness(10);
      bench.open(1);
      bench.command(1, create(1, singleKey("a")));
      bench.deliveredItems();
      bench.feed([event("b", 14)], 13, 13);
      return bench;
    };

    it("needs the compacted history until the watchers that were synced have passed it", () => {
      const bench = start();
      expect(bench.hub.nextHistoryQuery()).toMatchObject({ from: { main: 11 }, wasSynced: true });
      bench.history(11, 12, [event("a", 11)]);
      expect(bench.hub.retainFromRevision()).toBe(-1);
      bench.history(12, 13, [event("a", 12)]);
      expect(bench.hub.retainFromRevision()).toBe(13);
      expect(bench.deliveredItems().join()).toMatch(/a@11.*a@12/);
    });

    it("ends a watcher that doesn't pass the compaction in time, and then needs its history no longer", () => {
      const bench = start();
      for (let ticks = 1; ticks < GRACE_TICKS; ticks += 1) bench.hub.tick();
      expect([bench.deliveredItems(), bench.hub.retainFromRevision()]).toEqual([[], -1]);
      bench.hub.tick();
      expect([bench.deliveredItems(), bench.hub.retainFromRevision()]).toEqual([["1/compacted 1 at=13"], 13]);
    });
  });

  it("refuses a watcher from a compacted revision that comes before the feed tells of the compaction", () => {
    const bench = new HubHarness(10);
    bench.open(1);
    bench.command(1, create(1, singleKey("a"), 11));
    bench.hub.skipUnwatched({
      prevRevision: revision(10),
      revision: revision(13),
      compactRevision: revision(13),
    });
    expect(bench.deliveredItems()).toEqual(["1/created 1 next=11 revision=10", "1/compacted 1 at=13"]);
  });

  it("matches single keys, ranges and ranges without an upper bound", () => {
    const bench = new HubHarness(1);
    bench.open(1);
    const range = { key: singleKey("b").key, rangeEnd: singleKey("d").key };
    bench.command(1, create(1, singleKey("b")), create(2, range), create(3, EVERYTHING));
    bench.deliveredItems();
    bench.feed([event("a", 2), event("b", 3), event("c", 4), event("d", 5)]);
    expect(bench.deliveredItems().map((text) => text.split(" ").slice(0, 2).join(" "))).toEqual([
      "1/3: a@2",
      "1/1,3,2: b@3",
      "1/3,2: c@4",
      "1/3: d@5",
    ]);
  });

  it("filters puts or deletes, and sends previous key-values only on request", () => {
    const bench = new HubHarness(1);
    bench.open(1);
    bench.command(
      1,
      create(1, singleKey("a"), 0, { noPut: true }),
      create(2, singleKey("a"), 0, { noDelete: true, prevKv: true }),
    );
    bench.deliveredItems();
    bench.feed([event("a", 2), event("a", 3, "delete")]);
    expect(bench.deliveredItems()).toEqual(["1/2: a@2|prev revision=2 next=3", "1/1: a@3 revision=3 next=4"]);
  });

  it("serves past events from the window, and older ones from history", () => {
    const bench = new HubHarness(10);
    bench.feed([event("a", 11), event("a", 12)]);
    bench.open(1);
    bench.command(1, create(1, singleKey("a"), 12));
    expect(bench.deliveredItems()).toEqual([
      "1/created 1 next=12 revision=12",
      "1/1: a@12 revision=12 next=13",
    ]);
    bench.command(1, create(2, singleKey("a"), 5));
    expect(bench.deliveredItems()).toEqual(["1/created 2 next=5 revision=12"]);
    expect(bench.nextHistoryRevision()).toBe(5);
    bench.history(5, 8, [event("a", 5), event("b", 6), event("a", 7)]);
    expect(bench.nextHistoryRevision()).toBe(8);
    bench.history(8, 13, [event("a", 11), event("a", 12)]);
    expect(bench.nextHistoryRevision()).toBeUndefined();
    expect(bench.deliveredItems()).toEqual([
      "1/2: a@5 a@7 revision=7 next=8",
      "1/2: a@11 a@12 revision=12 next=13",
    ]);
    bench.feed([event("a", 13)]);
    expect(bench.deliveredItems()).toEqual(["1/1,2: a@13 revision=13 next=14"]);
  });

  it("leaves out previous versions that are compacted", () => {
    const bench = new HubHarness(10);
    bench.feed([event("a", 11), event("a", 12), event("a", 13)]);
    bench.feed([], 13, 12);
    bench.open(1);
    bench.command(1, create(1, singleKey("a"), 12, { prevKv: true }));
    expect(bench.deliveredItems()).toContain("1/1: a@12 a@13|prev revision=13 next=14");
  });

  it("sends one item to all watchers of a stream with the same spec, also for past events", () => {
    const bench = new HubHarness(10, { deliveriesMax: 1 });
    bench.open(1);
    bench.command(
      1,
      create(1, singleKey("a")),
      create(2, singleKey("a"), 0, { prevKv: true }),
      create(3, singleKey("a")),
    );
    bench.deliveredItems();
    bench.feed([event("a", 11), event("a", 12), event("a", 13), event("b", 13)]);
    bench.hub.acknowledge(stream(1), 1);
    expect(bench.deliveredItems()).toEqual([
      "1/1,3: a@11 a@12 a@13 revision=13 next=14",
      "1/2: a@11|prev a@12|prev a@13|prev revision=13 next=14",
    ]);
    bench.hub.acknowledge(stream(1), 2);
    bench.feed([event("a", 14)]);
    expect(bench.deliveredItems()).toEqual([
      "1/1,3: a@14 revision=14 next=15",
      "1/2: a@14|prev revision=14 next=15",
    ]);
  });

  it("sends separate items to watchers that start at different revisions", () => {
    const bench = new HubHarness(10);
    bench.feed([event("a", 11), event("a", 12), event("a", 13)]);
    bench.open(1);
    bench.command(
      1,
      create(1, singleKey("a"), 11),
      create(2, singleKey("a"), 13),
      create(3, singleKey("a"), 13),
    );
    expect(bench.deliveredItems().slice(3)).toEqual([
      "1/1: a@11 a@12 a@13 revision=13 next=14",
      "1/2,3: a@13 revision=13 next=14",
    ]);
  });

  it("sends nothing to a watcher that starts in the future, not even progress", () => {
    const bench = new HubHarness(10);
    bench.open(1);
    bench.command(1, create(1, singleKey("a"), 13), { kind: "progress", watchers: [] });
    bench.feed([event("a", 11), event("a", 12)]);
    expect(bench.deliveredItems()).toEqual(["1/created 1 next=13 revision=10"]);
    bench.command(1, { kind: "progress", watchers: [] });
    bench.feed([event("a", 13)]);
    expect(bench.deliveredItems()).toEqual(["1/progress  revision=12", "1/1: a@13 revision=13 next=14"]);
  });

  it("creates and then ends a watcher whose first revision was compacted", () => {
    const bench = new HubHarness(10);
    bench.hub.compacted(revision(8));
    bench.open(1);
    bench.command(1, create(1, singleKey("a"), 7), create(2, singleKey("a"), 8));
    expect(bench.deliveredItems()).toEqual([
      "1/created 1 next=7 revision=10",
      "1/created 2 next=8 revision=10",
      "1/compacted 1 at=8",
    ]);
    expect(bench.nextHistoryRevision()).toBe(8);
    bench.hub.historyCompacted(revision(9), bench.hub.nextHistoryQuery()!);
    expect(bench.deliveredItems()).toEqual(["1/compacted 2 at=9"]);
    expect(bench.hub.watcherCount).toBe(0);
  });

  it("fills a gap in the feed from history", () => {
    const bench = new HubHarness(10);
    bench.open(1);
    bench.command(1, create(1, singleKey("a")), create(2, singleKey("a"), 20));
    bench.deliveredItems();
    bench.feed([event("a", 14)], 13);
    expect(bench.deliveredItems()).toEqual([]);
    expect(bench.nextHistoryRevision()).toBe(11);
    bench.history(11, 14, [event("a", 12)]);
    expect(bench.deliveredItems()).toEqual([
      "1/1: a@12 revision=13 next=13",
      "1/1: a@14 revision=14 next=15",
    ]);
  });

  it("ignores the revisions of a batch that it has already", () => {
    const bench = new HubHarness(10);
    bench.open(1);
    bench.command(1, create(1, singleKey("a")));
    bench.deliveredItems();
    bench.feed([event("a", 11), event("a", 12)]);
    bench.feed([event("a", 12), event("a", 13)], 11);
    bench.feed([event("a", 11)], 10);
    expect(bench.deliveredItems().map((text) => text.slice(0, 9))).toEqual([
      "1/1: a@11",
      "1/1: a@12",
      "1/1: a@13",
    ]);
  });

  it("pauses a subscriber that doesn't acknowledge, and sends it everything later", () => {
    const bench = new HubHarness(10, { deliveriesMax: 1 });
    bench.open(1);
    bench.open(2);
    bench.command(1, create(1, singleKey("a")));
    bench.command(2, create(1, singleKey("a")));
    bench.deliveredItems();
    bench.hub.acknowledge(stream(2), 1);
    bench.feed([event("a", 11)]);
    bench.feed([event("b", 12)]);
    expect(bench.deliveredItems()).toEqual(["2/1: a@11 revision=11 next=12"]);
    expect(bench.hub.position(stream(1))).toMatchObject({ sequence: 1, revision: 12, behind: [watcher(1)] });
    expect(bench.nextHistoryRevision()).toBeUndefined();
    bench.hub.acknowledge(stream(1), 1);
    expect(bench.deliveredItems()).toEqual(["1/1: a@11 revision=12 next=12"]);
    expect(bench.hub.position(stream(1))).toMatchObject({ sequence: 2, behind: [] });
  });

  it("serves a subscriber that is behind the window from history", () => {
    const bench = new HubHarness(10, { deliveriesMax: 1, windowBytesMax: 1 });
    bench.open(1);
    bench.command(1, create(1, singleKey("a")));
    bench.deliveredItems();
    bench.feed([event("a", 11), event("a", 12), event("a", 13)]);
    bench.hub.acknowledge(stream(1), 1);
    expect(bench.deliveredItems()).toEqual([]);
    expect(bench.nextHistoryRevision()).toBe(11);
  });

  it("sends progress only after all the events that it covers", () => {
    const bench = new HubHarness(10);
    bench.open(1);
    bench.command(1, create(1, singleKey("a"), 5), { kind: "progress", watchers: [] });
    expect(bench.deliveredItems()).toEqual(["1/created 1 next=5 revision=10"]);
    bench.history(5, 11, [event("a", 6)]);
    bench.command(
      1,
      { kind: "progress", watchers: [watcher(1), watcher(9)] },
      { kind: "progress", watchers: [] },
    );
    expect(bench.deliveredItems()).toEqual([
      "1/1: a@6 revision=10 next=7",
      "1/progress 1 revision=10",
      "1/progress  revision=10",
    ]);
  });

  it("carries out repeated commands once, and in order", () => {
    const bench = new HubHarness(10);
    bench.open(1);
    const commands = [create(1, singleKey("a")), create(2, singleKey("a"))];
    bench.hub.command(stream(1), 2, commands); // the first was lost
    bench.hub.command(stream(1), 1, commands);
    bench.hub.command(stream(1), 1, commands);
    bench.hub.command(stream(1), 2, [commands[1]!, { kind: "cancel", watcher: watcher(1) }]);
    expect(bench.deliveredItems()).toHaveLength(2);
    bench.feed([event("a", 11)]);
    expect(bench.deliveredItems()).toEqual(["1/2: a@11 revision=11 next=12"]);
    expect(bench.hub.position(stream(1))?.commands).toBe(3);
  });

  it("splits past events between revisions", () => {
    const bench = new HubHarness(10, { itemBytesMax: 8 });
    bench.open(1);
    bench.command(1, create(1, singleKey("a"), 5));
    bench.history(5, 11, [event("a", 5), event("a", 6), event("a", 6), event("a", 6), event("a", 7)]);
    expect(bench.deliveredItems().slice(1)).toEqual([
      "1/1: a@5 a@6 a@6 a@6 revision=6 next=7",
      "1/1: a@7 revision=10 next=8",
    ]);
  });

  describe("with a revision in parts", () => {
    const names = ["a", "b", "a", "a", "b", "a"];
    const log = [...names.map((key) => event(key, 11)), event("a", 12)];

    function benchWithGap(...commands: WatchCommand[]): HubHarness {
      const bench = new HubHarness(10);
      bench.open(1);
      bench.command(1, ...commands);
      bench.deliveredItems();
      bench.hub.skipTo(revision(12));
      return bench;
    }

    it("sends the parts to one watcher of a stream at a time, with the position of each", () => {
      const bench = benchWithGap(
        create(1, singleKey("a")),
        create(2, singleKey("b")),
        create(3, singleKey("c")),
      );
      const delivered: string[] = [];
      for (let reads = 0; reads < 10; reads += 1) {
        bench.readHistory(log, 2);
        delivered.push(...bench.deliveredItems());
      }
      expect(delivered).toEqual([
        "1/1: a@11 revision=10 next=11.2",
        "1/1: a@11 a@11 revision=10 next=11.4",
        "1/1: a@11 revision=11 next=12",
        "1/2: b@11 revision=10 next=11.2",
        "1/2: b@11 revision=11 next=12",
        "1/1: a@12 revision=12 next=13",
      ]);
      expect(bench.hub.unsyncedCount).toBe(0);
    });

    it("sends an empty last part if it has no event for the watcher", () => {
      const bench = benchWithGap(create(1, singleKey("b")));
      bench.hub.history({
        from: eventPosition(11),
        next: eventPosition(11, 5),
        withPrevious: false,
        events: log.slice(0, 5),
      });
      bench.hub.history({
        from: eventPosition(11, 5),
        next: eventPosition(12),
        withPrevious: false,
        events: log.slice(5, 6),
      });
      expect(bench.deliveredItems()).toEqual([
        "1/1: b@11 b@11 revision=10 next=11.5",
        "1/1:  revision=11 next=12",
      ]);
    });

    it("continues within a revision that the subscriber got in part from another fan-out", () => {
      const bench = new HubHarness(12);
      bench.open(1);
      bench.command(1, { ...create(1, singleKey("a"), 11), nextSub: 3, seen: revision(12) });
      expect(bench.deliveredItems()).toEqual(["1/created 1 next=11.3 revision=12"]);
      expect(bench.hub.nextHistoryQuery()).toEqual({
        from: eventPosition(11, 3),
        withPrevious: false,
        ...OF_A,
      });
      bench.readHistory(log, 100);
      bench.readHistory(log, 100);
      expect(bench.deliveredItems()).toEqual([
        "1/1: a@11 a@11 revision=11 next=12",
        "1/1: a@12 revision=12 next=13",
      ]);
    });

    it("ends a watcher if the revision is compacted before its last part", () => {
      const bench = benchWithGap(create(1, singleKey("a")));
      bench.readHistory(log, 2);
      bench.hub.compacted(revision(11));
      bench.readHistory(log, 2);
      bench.hub.historyCompacted(revision(12), bench.hub.nextHistoryQuery()!);
      expect(bench.deliveredItems()).toEqual([
        "1/1: a@11 revision=10 next=11.2",
        "1/1: a@11 a@11 revision=10 next=11.4",
        "1/compacted 1 at=12",
      ]);
    });

    it("reads previous key-values only for watchers that need them", () => {
      const bench = benchWithGap(create(1, singleKey("a")), create(2, singleKey("a"), 12, { prevKv: true }));
      expect(bench.hub.nextHistoryQuery()).toEqual({
        from: eventPosition(11),
        withPrevious: false,
        wasSynced: true,
        ...OF_A,
      });
      bench.readHistory(log, 100);
      expect(bench.deliveredItems()).toEqual(["1/1: a@11 a@11 a@11 a@11 a@12 revision=12 next=13"]);
      expect(bench.hub.nextHistoryQuery()).toEqual({
        from: eventPosition(12),
        withPrevious: true,
        wasSynced: true,
        ...OF_A,
      });
    });

    it("joins parts for subscribers that don't take them, and ends a watcher if the revision is too large", () => {
      const bench = new HubHarness(10);
      bench.open(1, undefined, false);
      bench.command(1, create(1, singleKey("a")), create(2, singleKey("big")));
      bench.deliveredItems();
      bench.hub.skipTo(revision(12));
      const big = {
        ...event("big", 11),
        bytes: new Uint8Array(17 * 1024 * 1024),
        headBytes: 17 * 1024 * 1024,
      };
      for (let reads = 0; reads < 10; reads += 1)
        bench.readHistory([big, ...log.slice(0, 3), big, ...log.slice(3)], 2);
      expect(bench.deliveredItems()).toEqual([
        "1/compacted 2 at=12",
        "1/1: a@11 a@11 a@11 a@11 revision=11 next=12",
        "1/1: a@12 revision=12 next=13",
      ]);
    });
  });

  it("removes a stream with all its watchers", () => {
    const bench = new HubHarness(10);
    bench.open(1);
    bench.command(1, create(1, singleKey("a")), create(2, EVERYTHING, 3));
    bench.hub.close(stream(1));
    bench.feed([event("a", 11)]);
    expect(bench.deliveredItems()).toEqual([]);
    expect(bench.nextHistoryRevision()).toBeUndefined();
    expect([bench.hub.watcherCount, bench.hub.unsyncedCount, bench.hub.streamCount]).toEqual([0, 0, 0]);
    expect(bench.hub.position(stream(1))).toBeUndefined();
  });
});
