import { utf8 } from "@quorate/base";
import type { KeyRange } from "@quorate/mvcc";
import { create, event, HubHarness, singleKey, eventPosition } from "../testing/hub-harness";
import type { WatchCommand } from "./types";

const between = (from: string, to: string): KeyRange => ({ key: utf8(from), rangeEnd: utf8(to) });

function behind(...commands: WatchCommand[]): HubHarness {
  const bench = new HubHarness(10);
  bench.open(1);
  bench.command(1, ...commands);
  bench.deliveredItems();
  return bench;
}

describe("a read of history", () => {
  it("names the keys of all watchers that it may reach, without overlaps", () => {
    const { hub } = behind(
      create(1, between("c", "e"), 2),
      create(2, singleKey("a"), 7),
      create(3, between("d", "g"), 4),
      create(4, singleKey("x"), 3, { prevKv: true }),
    );
    expect(hub.nextHistoryQuery()?.ranges).toEqual([singleKey("a"), between("c", "g")]);
  });

  it("asks for all keys if the watchers have many different ranges", () => {
    const rangesOf = (count: number, key: (at: number) => string) =>
      behind(
        ...Array.from({ length: count }, (_, at) => create(at + 1, singleKey(key(at)), 2)),
      ).hub.nextHistoryQuery()!.ranges;
    expect(rangesOf(1000, (at) => `${at % 256}`)).toHaveLength(256);
    expect(rangesOf(257, String)).toBeUndefined();
    expect(rangesOf(1, () => "k".repeat(70_000))).toBeUndefined();
  });

  it("serves a watcher that came later only if it has all its keys", () => {
    const bench = behind(create(1, between("b", "d"), 2));
    const query = bench.hub.nextHistoryQuery()!;
    const later = [singleKey("c"), between("c", "e"), singleKey("d"), singleKey("a"), between("b", "\0")];
    bench.command(1, ...later.map((range, at) => create(at + 2, range, 2)));
    bench.deliveredItems();
    bench.hub.history({ ...query, next: eventPosition(11), events: [event("c", 5)] });
    expect(bench.deliveries()).toMatchObject([
      { items: [{ watchers: [1] }, { watchers: [2] }], behind: [3, 4, 5, 6] },
    ]);
  });

  it("makes a client pay for the events of other keys that the node has read for it", () => {
    const turnsOfSecond = (skipped: number): number => {
      const bench = new HubHarness(1000);
      for (const [at, key] of ["oldest", "a", "b"].entries()) {
        bench.open(at + 1, undefined, true, key);
        bench.command(at + 1, create(1, singleKey(key), 300 * at + 2));
      }
      const turns = Array.from({ length: 60 }, () => {
        const query = bench.hub.nextHistoryQuery()!;
        const isSecond = query.from.main >= 302 && query.from.main < 602;
        bench.hub.history({
          ...query,
          next: eventPosition(query.from.main + 1),
          events: [],
          skipped: isSecond ? skipped : 0,
        });
        return isSecond;
      });
      return turns.filter(Boolean).length;
    };
    expect([turnsOfSecond(0), turnsOfSecond(10_000)]).toEqual([10, 1]);
  });
});
