import { utf8, VirtualTime } from "@quorate/base";
import type { Revision } from "@quorate/mvcc";
import { etcdserverpb, mvccpb } from "@quorate/protocol";
import type { HistoryChunk, HistoryQuery, WatchEvent } from "@quorate/watch";
import { ScriptedFanout } from "../../../../../libs/client/testing/scripted-fanout";
import type { RequestFailure } from "../../call/request-failure";
import { ResponseJoiner } from "../../../testing/response-joiner";
import { testGateway } from "../../../testing/test-gateway";
import type { WatchSink, WatchStream } from "./watch-stream";

const LARGE = 11 as Revision;
const BUDGET_BYTES = 5_000_000;
/** Two such values don't fit into a fragment. */
const VALUE_BYTES = 1_200_000;

/** A gateway with one client. */
class Client {
  readonly responses: etcdserverpb.WatchResponse[] = [];
  readonly stream: WatchStream;
  failure: RequestFailure | undefined;
  reads = true;

  /** @param takesParts True for a client of gRPC. */
  constructor(
    private readonly bench: Bench,
    takesParts = false,
  ) {
    const joiner = new ResponseJoiner();
    const write = (bytes: Uint8Array, followingBytes?: number): boolean => {
      const response = joiner.add(bytes, followingBytes);
      if (response !== undefined) this.responses.push(etcdserverpb.WatchResponse.decode(response));
      return this.reads;
    };
    this.stream = bench.open({
      takesParts,
      write,
      writeShared: (responses) => responses.sendEach(write),
      fail: (failure) => void (this.failure = failure),
    });
  }

  watch(key: string, fragment = false): this {
    const range = { key: utf8(key), rangeEnd: utf8(`${key}~`) };
    this.stream.receive({
      kind: "create",
      range,
      startRevision: 0 as Revision,
      watchId: 0n,
      prevKv: false,
      progressNotify: false,
      fragment,
      noPut: false,
      noDelete: false,
    });
    this.bench.time.advance(20);
    this.responses.length = 0;
    return this;
  }

  /** Returns the responses as text: the watcher and the keys. */
  received(ms = 20): string[] {
    this.bench.time.advance(ms);
    return this.responses.splice(0).map(({ watchId, created, canceled, fragment, events }) => {
      const keys = events.map(({ kv }) => Buffer.from(kv!.key!).toString());
      const signs = [created && "created", canceled && "canceled", fragment && "fragment"];
      return [watchId, ...signs.filter(Boolean), ...keys].join(" ");
    });
  }
}

class Bench {
  readonly time = new VirtualTime();
  readonly #parts = testGateway(
    { clock: this.time, scheduler: this.time },
    { largeAnswerBytesMax: BUDGET_BYTES },
  );
  readonly fanout = new ScriptedFanout(
    { source: 7, revision: 10 },
    {
      transport: this.#parts.network.connect("fanout"),
      subjects: this.#parts.subjects,
      history: (query) => this.#read(query),
    },
  );
  /** The number of chunks that were read from history. */
  reads = 0;
  valueBytes = VALUE_BYTES;
  #keys: readonly string[] = [];

  constructor() {
    this.#parts.nodes[0].leads(5);
    this.time.advance(10);
  }

  open(sink: WatchSink): WatchStream {
    return this.#parts.gateway.watch.open(sink, false)!;
  }

  /** Commits revision 11 with these keys. It comes in parts of two events. */
  commit(...keys: readonly string[]): void {
    this.#keys = keys;
    this.fanout.hub.skipTo(LARGE);
    this.fanout.flush();
    this.time.advance(20);
  }

  #read(query: HistoryQuery): HistoryChunk {
    const { sub } = query.from;
    const isLast = sub + 2 >= this.#keys.length;
    const next = isLast ? { main: (LARGE + 1) as Revision, sub: 0 } : { main: LARGE, sub: sub + 2 };
    this.reads += 1;
    const events = this.#keys.slice(sub, sub + 2).map((key) => eventOf(key, this.valueBytes));
    return { ...query, next, events };
  }
}

function eventOf(key: string, valueBytes: number): WatchEvent {
  const kv = { key: utf8(key), value: new Uint8Array(valueBytes), createRevision: 2, modRevision: LARGE };
  const bytes = mvccpb.Event.encode({ kv }).finish();
  return { kind: "put", main: LARGE, key, bytes, headBytes: bytes.length };
}

describe("a revision in parts", () => {
  it("is one response for each watcher, before later revisions", () => {
    const bench = new Bench();
    const client = new Client(bench).watch("a").watch("c").watch("b");
    bench.commit("a1", "b1", "a2", "a3", "b2");
    bench.fanout.put("a4", 12);
    expect(client.received(5000).sort()).toEqual(["0 a1 a2 a3", "0 a4", "2 b1 b2"]);
  });

  it("is sent as consecutive fragments if the client accepts them", () => {
    const bench = new Bench();
    const client = new Client(bench).watch("a", true).watch("b", true);
    bench.commit("a1", "b1", "a2", "b2", "b3");
    const received = client.received(5000);
    const ofFirst = received.indexOf("0 fragment a1");
    const ofSecond = received.indexOf("1 fragment b1");
    expect(received.slice(ofFirst, ofFirst + 2)).toEqual(["0 fragment a1", "0 a2"]);
    expect(received.slice(ofSecond, ofSecond + 3)).toEqual(["1 fragment b1", "1 fragment b2", "1 b3"]);
    expect(received).toHaveLength(5);
  });

  it("ends only the watcher for which it exceeds the memory, if the client takes whole responses only", () => {
    const bench = new Bench();
    const client = new Client(bench).watch("a").watch("b");
    bench.commit("a1", "b1", "a2", "a3", "a4", "a5", "a6", "b2");
    bench.fanout.put("a7", 12);
    bench.fanout.put("b7", 13);
    bench.time.advance(20);
    const cancelReason = expect.stringContaining("watch from revision 12 on") as string;
    expect(client.responses).toContainEqual(expect.objectContaining({ canceled: true, cancelReason }));
    expect(client.received().sort()).toEqual(["0 canceled", "1 b1 b2", "1 b7"]);
  });

  it("frees its memory when the watcher is cancelled", () => {
    const bench = new Bench();
    const [slow, waiting] = [new Client(bench).watch("a"), new Client(bench).watch("b")];
    slow.reads = false;
    bench.commit("a1", "a2", "a3", "b1", "b2", "b3");
    slow.received();
    expect(waiting.received()).toEqual([]);
    slow.stream.end();
    expect(waiting.received()).toEqual(["0 b1 b2 b3"]);
  });

  it("ends the younger of two streams that wait for each other's memory", () => {
    const bench = new Bench();
    const [first, second] = [new Client(bench).watch("a"), new Client(bench).watch("a")];
    bench.commit("a1", "a2", "a3");
    expect(second.failure).toMatchObject({ code: "stopped" });
    expect([first.received(), first.failure]).toEqual([["0 a1 a2 a3"], undefined]);
  });

  it("frees its budget after 30 seconds if the client doesn't read", () => {
    const bench = new Bench();
    const [slow, waiting] = [new Client(bench).watch("a"), new Client(bench).watch("b")];
    slow.reads = false;
    bench.commit("a1", "a2", "a3", "b1", "b2");
    slow.received();
    expect(waiting.received()).toEqual([]);
    bench.time.advance(30_000);
    expect(waiting.received()).toEqual(["0 b1 b2"]);
  });
});

describe("a revision that exceeds the memory", () => {
  const keys = Array.from({ length: 20 }, (_, at) => `a${at}`);

  it("is one response, before the later events of all watchers", () => {
    const bench = new Bench();
    const client = new Client(bench, true).watch("a").watch("b");
    bench.commit(...keys);
    bench.fanout.put("a", 12);
    bench.fanout.put("b", 13);
    expect(client.received(5000)).toEqual([`0 ${keys.join(" ")}`, "0 a", "1 b"]);
    expect(bench.fanout.hub.streamCount).toBe(1);
  });

  it("is sent as consecutive fragments, also to a client that takes whole responses only", () => {
    const bench = new Bench();
    const client = new Client(bench).watch("a", true);
    bench.commit(...keys);
    expect(client.received(5000)).toEqual(keys.map((key) => (key === "a19" ? "0 a19" : `0 fragment ${key}`)));
  });

  it("reaches two streams that wait for each other's memory", () => {
    const bench = new Bench();
    const clients = [new Client(bench, true).watch("a"), new Client(bench, true).watch("a")];
    bench.commit("a1", "a2", "a3");
    expect(clients.map((client) => client.received(5000))).toEqual([["0 a1 a2 a3"], ["0 a1 a2 a3"]]);
  });

  /** Returns a client that has stopped to read at the beginning of the response. */
  function stalled(bench: Bench): Client {
    const client = new Client(bench, true).watch("a");
    client.reads = false;
    bench.commit(...keys);
    bench.time.advance(5000);
    return client;
  }

  it("is read only as fast as the client reads, and no further when the stream ends", () => {
    const bench = new Bench();
    const client = stalled(bench);
    expect(bench.reads).toBe(keys.length / 2 + 1);
    client.stream.end();
    bench.time.advance(20);
    expect(bench.fanout.hub.streamCount).toBe(0);
  });

  it("counts as unserved while no fan-out takes the second reading, so that the gateway gives the stream up", () => {
    const bench = new Bench();
    const client = new Client(bench, true).watch("a");
    jest.spyOn(bench.fanout.hub, "open").mockReturnValue();
    bench.fanout.responsesOpen = false;
    bench.commit(...keys);
    bench.time.advance(3000);
    expect(client.stream.isUnserved).toBe(true);
  });

  it.each([
    ["is compacted", (bench: Bench) => bench.fanout.hub.compacted(12 as Revision)],
    ["has shrunk", (bench: Bench) => (bench.valueBytes -= 1)],
    ["has grown", (bench: Bench) => (bench.valueBytes *= 2)],
  ])("ends the stream without a wrong response if it %s meanwhile", (_, change) => {
    const bench = new Bench();
    const client = stalled(bench);
    change(bench);
    client.reads = true;
    client.stream.drained();
    expect(client.received(5000)).toEqual([]);
    expect(client.failure).toMatchObject({ code: "stopped" });
  });
});
