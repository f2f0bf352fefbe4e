import { seededPrng, utf8, VirtualTime } from "@quorate/base";
import type { KeyRange, Revision } from "@quorate/mvcc";
import { parseClusterName } from "@quorate/protocol";
import { MemoryNetwork } from "../../../transport/testing/memory-network";
import type { StreamId } from "@quorate/watch";
import { Subjects } from "@quorate/wire";
import { KeySpace } from "../kv/key-space";
import type { ScriptedFanout } from "../../testing/scripted-fanout";
import { ScriptedStore } from "../../testing/scripted-store";
import { decodeWatchEvent } from "../watch/watch";
import { WatchConnection } from "./watch-connection";

const WINDOW_BYTES = 500_000;
const VALUE = "v".repeat(50_000);
const everyKey: KeyRange = { key: utf8("\0"), rangeEnd: utf8("\0") };

/** A connection with a replaceable fan-out. Its consumer only consumes when the test calls `consumeOne`. */
class Bench {
  readonly time = new VirtualTime();
  readonly network = new MemoryNetwork({}, { clock: this.time, scheduler: this.time, prng: seededPrng(1) });
  readonly subjects = new Subjects(parseClusterName("test"));
  readonly store = new ScriptedStore({ network: this.network, subjects: this.subjects });
  /** The keys of all received events, in order. */
  readonly seenKeys: string[] = [];
  sentBytes = 0;
  readonly #waiting: number[] = [];
  #sources = 0;
  #streams = 0n;
  fanout: ScriptedFanout = this.store.fanout(0);

  readonly connection: WatchConnection;

  /** @param near The fan-out that is asked first. */
  constructor(near?: bigint, drained?: () => Promise<void>) {
    this.connection = new WatchConnection(
      {
        openSubject: this.subjects.watchOpen,
        nearOpenSubject: near === undefined ? undefined : this.subjects.watchOpenAt(near),
        controlSubject: (source) => this.subjects.watchControl(source),
        deliverSubject: "inbox",
        windowBytes: WINDOW_BYTES,
        heartbeatMs: 1000,
        answerMs: 1000,
      },
      {
        transport: this.network.connect("client"),
        drained,
        clock: this.time,
        scheduler: this.time,
        newStreamId: () => (this.#streams += 1n) as StreamId,
        consumer: (items, delivery) => {
          const events = items.flatMap((item) => (item.kind === "events" ? item.events : []));
          for (const event of events)
            this.seenKeys.push(decodeWatchEvent(event, KeySpace.whole).keyValue.keyText);
          if (events.length > 0) this.#waiting.push(delivery);
        },
      },
    );
    this.network.connect("observer").subscribe("inbox", ({ payload }) => {
      this.sentBytes += payload.length;
    });
  }

  watch(next: number, range: KeyRange = everyKey): void {
    const spec = { range, prevKv: false, noPut: false, noDelete: false };
    this.connection.create(spec, next as Revision);
  }

  /**
   * Puts large values one after the other.
   *
   * @returns Their keys.
   */
  fill(count: number): string[] {
    const keys = Array.from({ length: count }, (_, at) => `key${at}`);
    for (const key of keys) {
      this.time.advance(1);
      this.store.put(key, VALUE);
    }
    this.time.advance(1);
    return keys;
  }

  /** @returns Whether there was a delivery to consume. */
  consumeOne(): boolean {
    const delivery = this.#waiting.shift();
    if (delivery !== undefined) this.connection.consumed(delivery);
    return delivery !== undefined;
  }

  /** Replaces the fan-out and waits until the connection has noticed. */
  replaceFanout(): void {
    this.store.forget(this.fanout);
    this.network.crash(`fanout${this.#sources}`);
    this.#sources += 1;
    this.fanout = this.store.fanout(this.#sources);
    this.time.advance(5000);
  }
}

describe("WatchConnection", () => {
  it("says that it takes parts each time that it opens a stream", () => {
    const bench = new Bench();
    const said = new Set<string | undefined>();
    let opens = 0;
    bench.network.connect("listener").subscribe(bench.subjects.watchOpen, ({ headers }) => {
      opens += 1;
      said.add(headers?.["Quorate-Takes-Parts"]);
    });
    bench.watch(0);
    bench.time.advance(1);
    bench.replaceFanout();
    expect(opens).toBeGreaterThan(1);
    expect([...said]).toEqual(["true"]);
  });

  it("gets two windows of events at most while its consumer doesn't read, even if the fan-out changes", () => {
    const bench = new Bench();
    bench.watch(0);
    const keys = bench.fill(60);
    for (let times = 0; times < 10; times += 1) bench.replaceFanout();
    expect(bench.sentBytes).toBeGreaterThan(WINDOW_BYTES);
    expect(bench.sentBytes).toBeLessThan(2.5 * WINDOW_BYTES);
    while (bench.consumeOne()) {
      bench.time.advance(2000);
      if (bench.seenKeys.length < keys.length) bench.replaceFanout(); // while it catches up
    }
    expect(bench.seenKeys).toEqual(keys);
  });

  it("doesn't free the window of a new stream for deliveries of an old one", () => {
    const bench = new Bench();
    bench.watch(0);
    const keys = bench.fill(60);
    bench.replaceFanout();
    expect(bench.seenKeys.length).toBe(10); // one window, in deliveries of one key
    bench.consumeOne();
    bench.time.advance(2000);
    expect(bench.seenKeys.length).toBe(20); // there is room, so another stream is opened
    for (let times = 0; times < 9; times += 1) bench.consumeOne();
    bench.time.advance(2000);
    expect(bench.seenKeys.length).toBe(20);
    while (bench.consumeOne()) bench.time.advance(2000);
    expect(bench.seenKeys).toEqual(keys);
  });

  it("acknowledges consumed events soon, also after a slow start", () => {
    const bench = new Bench();
    bench.watch(0);
    const keys = bench.fill(60);
    const begun = bench.time.now();
    while (bench.consumeOne()) bench.time.advance(1);
    expect(bench.time.now() - begun).toBeLessThan(500); // earlier than a heartbeat
    expect(bench.seenKeys).toEqual(keys);
  });

  it("continues each watcher after its last event or its last position", () => {
    const bench = new Bench();
    bench.watch(0);
    bench.watch(0, { key: utf8("quiet"), rangeEnd: undefined });
    bench.time.advance(10);
    bench.store.put("a", "1");
    bench.time.advance(10);
    bench.replaceFanout();
    expect(bench.fanout.requestedRevisions).toEqual([[3, 3]]);
    bench.store.put("b", "2");
    bench.time.advance(10);
    bench.replaceFanout();
    expect(bench.fanout.requestedRevisions).toEqual([[4, 4]]);
    expect(bench.seenKeys).toEqual(["a", "b"]); // also events that aren't consumed yet come once
  });

  it("gives a silent fan-out up only after all that the broker has sent has arrived", async () => {
    const drained = Promise.resolve();
    const bench = new Bench(0n, () => drained);
    const far = bench.store.fanout(9);
    bench.watch(0);
    bench.fill(1);
    bench.network.faults.cutOneWay("fanout0", "client");
    bench.time.advance(60_000);
    expect(far.requestedRevisions).toEqual([]);
    await drained;
    bench.time.advance(60_000);
    expect(far.requestedRevisions).toHaveLength(1);
  });

  it("prefers the near fan-out, and takes another one while that doesn't serve", () => {
    const bench = new Bench(0n);
    const far = bench.store.fanout(9);
    const near = bench.fanout;
    bench.watch(0);
    bench.fill(1);
    expect([near.requestedRevisions, far.requestedRevisions]).toEqual([[[0]], []]);
    bench.network.crash("fanout0");
    bench.time.advance(5000);
    expect(far.requestedRevisions).toHaveLength(1);
    bench.store.put("later", "1");
    bench.time.advance(10);
    expect(bench.seenKeys).toEqual(["key0", "later"]);
  });
});
