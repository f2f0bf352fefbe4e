import { VirtualTime } from "@quorate/base";
import type { Revision } from "@quorate/mvcc";
import type { Term } from "@quorate/raft";
import type { FeedSpan } from "@quorate/wire";
import { FeedPositionBatcher } from "./feed-position-batcher";

function span(from: number, to: number): FeedSpan {
  return {
    prevRevision: from as Revision,
    revision: to as Revision,
    authVersion: 2,
    compactRevision: (to - 10) as Revision,
    term: to as Term,
  };
}

function start() {
  const time = new VirtualTime();
  const published: FeedSpan[] = [];
  const feed = new FeedPositionBatcher(
    { delayMs: 10 },
    { clock: time, publish: (held) => void published.push(held) },
  );
  return { time, feed, taken: () => published.splice(0) };
}

describe("FeedPositionBatcher", () => {
  it("publishes the spans of a short time as one", () => {
    const { time, feed, taken } = start();
    for (const [from, to] of [
      [20, 21],
      [21, 24],
      [24, 25],
    ] as const) {
      feed.add(span(from, to));
      time.advance(3);
    }
    expect(taken()).toEqual([]);
    time.advance(1);
    expect(taken()).toEqual([span(20, 25)]);
  });

  it("publishes a single span unchanged", () => {
    const { time, feed, taken } = start();
    feed.add(span(20, 21));
    time.advance(10);
    feed.add(span(21, 22));
    time.advance(10);
    expect(taken()).toEqual([span(20, 21), span(21, 22)]);
  });

  it("publishes at once on `flush`, and nothing twice", () => {
    const { time, feed, taken } = start();
    feed.add(span(20, 21));
    feed.flush();
    expect(taken()).toEqual([span(20, 21)]);
    feed.flush();
    time.advance(10);
    expect(taken()).toEqual([]);
  });

  it("drops what it holds on `clear`", () => {
    const { time, feed, taken } = start();
    feed.add(span(20, 21));
    feed.clear();
    time.advance(10);
    expect(taken()).toEqual([]);
  });
});
