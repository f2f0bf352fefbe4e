import { binaryString, decodeUtf8, utf8 } from "@quorate/base";
import type { Revision } from "@quorate/mvcc";
import { mvccpb } from "@quorate/protocol";
import { WatchHub, type SourceId, type StreamId, type WatchEvent } from "@quorate/watch";
import { readJsonRequest } from "./json-request";
import { JsonWatches, type JsonWatchesMessage } from "./json-watches";

const origin = { clusterId: 1n, memberId: 2n, term: 3, authVersion: 2 };

interface Message {
  readonly sequence?: number;
  readonly next_revision?: string;
  readonly cancel_reason?: string;
  readonly ended?: string;
  readonly events?: readonly object[];
}

/** A hub with one watch of all keys, as the fan-out runs it. */
class Bench {
  readonly received: Message[] = [];
  heartbeats: StreamId[] = [];
  /** The broker's `max_payload`. */
  maxPayload = Infinity;
  now = 0;
  revision = 1;
  readonly hub = new WatchHub(
    { windowBytesMax: 1e8, deliveriesMax: 10, itemBytesMax: 1e5 },
    { revision: 1 as Revision, compactRevision: -1 as Revision },
  );
  #told: JsonWatchesMessage[] = [];
  readonly watches = new JsonWatches(7n as SourceId, {
    publishJson: (_inbox, payload) => {
      if (payload.length > this.maxPayload) return false;
      this.received.push(JSON.parse(decodeUtf8(payload)) as Message);
      return true;
    },
    sendHeartbeat: ({ stream }) => void this.heartbeats.push(stream),
    tell: (message) => void this.#told.push(message),
  });

  watch(from = 2): void {
    const request = readJsonRequest(utf8(`{"prefix":true,"start_revision":${from}}`), "text/json");
    const message = { request, inbox: "inbox", application: { token: undefined } };
    const { stream, create } = this.watches.open(this.hub, message, this.now);
    this.hub.command(stream, 1, [create]);
    this.turn();
  }

  put(value: string): void {
    const prevRevision = this.revision as Revision;
    this.revision += 1;
    const main = this.revision as Revision;
    const kv = { key: utf8("k"), value: utf8(value), modRevision: main };
    const bytes = mvccpb.Event.encode({ kv }).finish();
    const event: WatchEvent = {
      kind: "put",
      main,
      key: binaryString(kv.key),
      bytes,
      headBytes: bytes.length,
    };
    this.hub.feed({ prevRevision, revision: main, compactRevision: -1 as Revision, events: [event] });
    this.turn();
  }

  /** Delivers until nothing is left to send. */
  turn(): void {
    for (;;) {
      const deliveries = this.hub.takeDeliveries();
      for (const delivery of deliveries) this.watches.deliver(this.hub, delivery, origin);
      const told = this.#told.splice(0);
      for (const message of told) this.watches.receive(this.hub, message);
      if (deliveries.length + told.length === 0) return;
    }
  }

  pass(ms: number): void {
    this.now += ms;
    this.watches.tick(this.hub, this.now, origin);
  }
}

describe("JsonWatches", () => {
  it("end a watch after its share, and the next one has the rest", () => {
    const bench = new Bench();
    for (let count = 0; count < 100; count += 1) bench.put("v".repeat(100_000));
    let events = 0;
    let next = 2;
    let watches = 0;
    while (events < 100) {
      bench.watch(next);
      watches += 1;
      const received = bench.received.splice(0);
      events += received.flatMap((message) => message.events ?? []).length;
      next = Number(received.at(-1)?.next_revision);
      expect(JSON.stringify(received).length).toBeLessThan(6_000_000);
      if (events < 100)
        expect(received.at(-1)).toEqual({ ended: expect.any(String), next_revision: `${next}` });
    }
    expect([events, watches, next]).toEqual([100, 3, 102]);
    expect(bench.watches.size).toBe(1); // the last one waits for more
  });

  it("end when nobody has subscribed to the inbox for a few heartbeats", () => {
    const bench = new Bench();
    bench.watch();
    const beat = (isHeard: boolean): void => {
      bench.pass(2000);
      const [stream] = bench.heartbeats.splice(0);
      bench.watches.receive(bench.hub, { kind: "json-heartbeat", stream: stream!, hasSubscriber: isHeard });
    };
    for (const isHeard of [false, false, true, false, false]) beat(isHeard);
    expect([bench.watches.size, bench.hub.streamCount]).toEqual([1, 1]);
    beat(false);
    expect([bench.watches.size, bench.hub.streamCount]).toEqual([0, 0]);
  });

  it("refuse an event that the broker can't carry in one message", () => {
    const bench = new Bench();
    bench.watch();
    bench.maxPayload = 1000;
    bench.put("small");
    bench.put("v".repeat(2000));
    expect(bench.received.at(-1)?.cancel_reason).toContain("max_payload");
    expect(bench.watches.size).toBe(0);
  });
});
