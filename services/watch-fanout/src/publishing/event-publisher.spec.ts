import { utf8 } from "@quorate/base";
import type { Revision } from "@quorate/mvcc";
import { mvccpb, parseClusterName } from "@quorate/protocol";
import { SILENT_LOGGER } from "@quorate/telemetry";
import { WatchHub, type WatchEvent } from "@quorate/watch";
import { Subjects } from "@quorate/wire";
import { EVENT_PUBLISHER_STREAM_ID, EventPublisher } from "./event-publisher";

const WINDOW_BYTES = 400;

/** A publisher on a real hub. The spec decides when the broker confirms. */
class Bench {
  readonly published: string[] = [];
  readonly publisher: EventPublisher;
  hub: WatchHub;
  flushes = 0;

  constructor(at: number) {
    this.hub = hubAt(at);
    this.publisher = new EventPublisher(
      WINDOW_BYTES,
      new Subjects(parseClusterName("c1")),
      SILENT_LOGGER,
      (subject, _, headers) =>
        this.published.push(`${subject.slice("quorate.c1.event.".length)}@${headers?.["Quorate-Revision"]}`),
      () => (this.flushes += 1),
    );
    this.publisher.onHubOpened(at as Revision);
  }

  elect(held: boolean, published = 0): void {
    this.publisher.onElection(this.hub, {
      kind: "publisher-election",
      isElected: held,
      published: published as Revision,
    });
    this.turn();
  }

  feed(from: number, to: number): void {
    const events = Array.from({ length: to - from + 1 }, (_, at) => put("a", from + at));
    this.hub.feed({
      prevRevision: (from - 1) as Revision,
      revision: to as Revision,
      compactRevision: -1 as Revision,
      events,
    });
    this.turn();
  }

  confirm(arrived = true): void {
    this.flushes -= 1;
    this.publisher.onFlushed(this.hub, arrived);
    this.turn();
  }

  turn(): void {
    for (const delivery of this.hub.takeDeliveries()) this.publisher.deliver(this.hub, delivery);
  }

  /** Returns the messages published since the last call. */
  takePublished(): string[] {
    return this.published.splice(0);
  }
}

function hubAt(revision: number): WatchHub {
  return new WatchHub(
    { windowBytesMax: 100_000, deliveriesMax: 256, itemBytesMax: 100 },
    { revision: revision as Revision, compactRevision: -1 as Revision },
  );
}

function put(key: string, revision: number): WatchEvent {
  const kv = { key: utf8(key), modRevision: revision, value: utf8("v") };
  const bytes = mvccpb.Event.encode({ kv }).finish();
  return { kind: "put", main: revision as Revision, key, bytes, headBytes: bytes.length };
}

function events(from: number, to: number): string[] {
  return Array.from({ length: to - from + 1 }, (_, at) => `put.a@${from + at}`);
}

describe("EventPublisher", () => {
  it("publishes every event once, in order, while it is elected", () => {
    const bench = new Bench(10);
    bench.elect(true);
    bench.feed(11, 12);
    bench.confirm();
    bench.feed(13, 15);
    expect(bench.takePublished()).toEqual(events(11, 15));
    bench.elect(false);
    bench.feed(16, 17);
    expect(bench.takePublished()).toEqual([]);
  });

  it("begins with the events from before the first election", () => {
    const bench = new Bench(10);
    bench.feed(11, 12);
    bench.elect(true);
    expect(bench.takePublished()).toEqual(events(11, 12));
  });

  it("leaves out the events of the time in which it was silenced", () => {
    const bench = new Bench(10);
    bench.elect(true, 10);
    bench.publisher.suppress(bench.hub, 10 as Revision);
    bench.feed(11, 14);
    bench.publisher.suppress(bench.hub, 13 as Revision);
    bench.elect(true, 10);
    expect(bench.takePublished()).toEqual(events(14, 14));
  });

  it("adds no watcher to the hub while another fan-out is elected", () => {
    const bench = new Bench(10);
    bench.elect(false, 10);
    expect(bench.hub.watcherCount).toBe(0);
  });

  it("goes on after the last revision that another fan-out has published", () => {
    const bench = new Bench(10);
    bench.feed(11, 16);
    bench.elect(false, 12);
    bench.elect(true, 13);
    expect(bench.takePublished()).toEqual(events(14, 16));
  });

  it("publishes at most the window before the broker confirms, and then the rest", () => {
    const bench = new Bench(10);
    bench.elect(true);
    for (let revision = 11; revision <= 110; revision += 1) bench.feed(revision, revision);
    const first = bench.takePublished();
    expect(first.length).toBeLessThan(30);
    expect(bench.flushes).toBe(1);
    const all = [...first];
    while (bench.flushes > 0) {
      bench.confirm();
      all.push(...bench.takePublished());
    }
    expect(all).toEqual(events(11, 110));
    expect(bench.publisher.published).toBe(110);
  });

  it("publishes unconfirmed events again after a lost connection", () => {
    const bench = new Bench(10);
    bench.elect(true);
    bench.confirm();
    bench.feed(11, 12);
    bench.confirm();
    bench.feed(13, 14);
    bench.confirm(false);
    expect(bench.publisher.published).toBe(12);
    bench.takePublished();
    bench.elect(true, 12);
    bench.feed(15, 15);
    expect(bench.takePublished()).toEqual(events(13, 15));
  });

  it("ignores a confirmation for a stream that was opened again meanwhile", () => {
    const bench = new Bench(10);
    bench.elect(true);
    bench.feed(11, 12);
    bench.elect(false);
    bench.elect(true);
    bench.confirm();
    expect(bench.publisher.published).toBe(0);
    bench.confirm();
    expect(bench.publisher.published).toBe(12);
  });

  it("goes on at the same place with another hub", () => {
    const bench = new Bench(10);
    bench.elect(true);
    bench.confirm();
    bench.feed(11, 12);
    bench.confirm();
    bench.publisher.hubLost();
    bench.hub = hubAt(12);
    bench.feed(13, 13);
    bench.elect(true);
    expect([...bench.takePublished()]).toEqual(events(11, 13));
  });

  it("skips compacted revisions, and goes on", () => {
    const bench = new Bench(10);
    bench.hub.compacted(8 as Revision);
    bench.elect(true, 3);
    bench.elect(true, 3);
    expect(bench.hub.nextHistoryQuery()?.from).toEqual({ main: 8, sub: 0 });
    bench.hub.history({
      from: { main: 8 as Revision, sub: 0 },
      next: { main: 11 as Revision, sub: 0 },
      withPrevious: false,
      events: [8, 9, 10].map((at) => put("a", at)),
    });
    bench.turn();
    expect(bench.takePublished()).toEqual(events(8, 10));
    expect(bench.hub.has(EVENT_PUBLISHER_STREAM_ID)).toBe(true);
  });
});
