import { utf8 } from "@quorate/base";
import { mvccpb } from "@quorate/protocol";
import type { WatchItem } from "@quorate/watch";
import { RecentTraces, TRACES_MAX } from "./recent-traces";

function eventsAt(...revisions: readonly number[]): WatchItem {
  const events = revisions.map((modRevision) =>
    mvccpb.Event.encode({
      type: modRevision % 2,
      kv: { key: utf8("a"), createRevision: 1, modRevision },
    }).finish(),
  );
  return { kind: "events", events } as unknown as WatchItem;
}

describe("RecentTraces", () => {
  it("tells a subscriber only the traces of its own events", () => {
    const traces = new RecentTraces();
    traces.add(new Map([2, 3, 2 ** 40 + 1].map((revision) => [revision, `of ${revision}`])));
    expect([...traces.forItems([eventsAt(2, 4), eventsAt(2 ** 40 + 1)])!.keys()]).toEqual([2, 2 ** 40 + 1]);
    expect(traces.forItems([eventsAt(4)])).toBeUndefined();
  });

  it("forgets the oldest", () => {
    const traces = new RecentTraces();
    for (let revision = 1; revision <= TRACES_MAX + 1; revision += 1) traces.add(new Map([[revision, "t"]]));
    expect([...traces.forItems([eventsAt(1, 2)])!.keys()]).toEqual([2]);
  });
});
