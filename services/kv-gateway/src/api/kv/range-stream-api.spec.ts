import { utf8, VirtualTime } from "@quorate/base";
import { etcdserverpb, saturatingNumber } from "@quorate/protocol";
import { CURRENT_REVISION, SlicedStore } from "../../../testing/sliced-store";
import { testGateway } from "../../../testing/test-gateway";
import type { RequestFailure } from "../../call/request-failure";
import type { StreamSink } from "../../call/stream-method";
import { rangeStreamMethod } from "./range-stream-api";

const CONTEXT = { timeoutMs: Infinity, requireLeader: false };
type Request = etcdserverpb.RangeRequest.$Properties;

function build(keys: number, keysAtOnce = 30) {
  const time = new VirtualTime();
  const { gateway, nodes } = testGateway({ clock: time, scheduler: time }, { readPreference: "leader" });
  const store = new SlicedStore(
    Array.from({ length: keys }, (_, at) => `k${String(at).padStart(5, "0")}`),
    keysAtOnce,
  );
  for (const node of nodes) node.read = store.read;
  nodes[0].leads(5);
  time.advance(1000);
  store.requests.length = 0;
  const open = (request: Request, room = Infinity) => {
    const chunks: etcdserverpb.RangeResponse.$Properties[] = [];
    const seen: { ended: boolean; failure: RequestFailure | undefined; room: number } = {
      ended: false,
      failure: undefined,
      room,
    };
    const sink: StreamSink = {
      send: (chunk) => {
        chunks.push(etcdserverpb.RangeStreamResponse.decode(chunk).rangeResponse!);
        return chunks.length < seen.room;
      },
      sendShared: () => true,
      pause: () => undefined,
      resume: () => undefined,
      end: (failure) => Object.assign(seen, { ended: failure === undefined, failure }),
    };
    const bytes = etcdserverpb.RangeRequest.encode({
      key: utf8("k"),
      rangeEnd: utf8("l"),
      ...request,
    }).finish();
    const stream = rangeStreamMethod(gateway.kv)(CONTEXT, sink);
    stream.receive(bytes);
    time.advance(5000);
    return { chunks, seen, stream };
  };
  return { open, store, time, nodes };
}

function sizes(chunks: readonly etcdserverpb.RangeResponse.$Properties[]): number[] {
  return chunks.map((chunk) => chunk.kvs?.length ?? 0);
}

describe("RangeStream", () => {
  it("sends one chunk for each slice, all at one revision, and the count with the last one", () => {
    const { open, store } = build(75);
    const { chunks, seen } = open({});
    expect(sizes(chunks)).toEqual([30, 30, 15]);
    expect(seen).toMatchObject({ ended: true, failure: undefined });
    expect(chunks.slice(0, -1).every(({ header, more, count }) => !header && !more && !Number(count))).toBe(
      true,
    );
    const last = chunks.at(-1)!;
    expect([saturatingNumber(last.header!.revision!), saturatingNumber(last.count!), last.more]).toEqual([
      CURRENT_REVISION,
      75,
      false,
    ]);
    expect(store.requests).toEqual([
      "slice k limit=0 rev=0",
      "slice k00029+ limit=0 rev=500 stale",
      "slice k00059+ limit=0 rev=500 stale",
    ]);
  });

  it("respects the limit, reports that there is more, and counts the rest", () => {
    const { open, store } = build(75);
    const { chunks } = open({ limit: 40 });
    expect(sizes(chunks)).toEqual([30, 10, 0]);
    expect(chunks.at(-1)).toMatchObject({ more: true });
    expect(saturatingNumber(chunks.at(-1)!.count!)).toBe(75);
    expect(store.requests.slice(1)).toEqual([
      "slice k00029+ limit=10 rev=500 stale",
      "slice count k00059+ limit=0 rev=500 stale",
    ]);
  });

  it("checks for one more key if a part ends exactly at the limit", () => {
    for (const [keys, more] of [
      [30, false],
      [31, true],
    ] as const) {
      const { chunks } = build(keys).open({ limit: 30 });
      expect(sizes(chunks)).toEqual([30, 0]);
      expect(chunks.at(-1)).toMatchObject({ more });
      expect(saturatingNumber(chunks.at(-1)!.count!)).toBe(keys);
    }
  });

  it("sends one chunk for a count and for an empty range", () => {
    expect(build(75).open({ countOnly: true }).chunks).toMatchObject([{ kvs: [], more: false }]);
    expect(sizes(build(0).open({}).chunks)).toEqual([0]);
  });

  it("sends no requests while the client doesn't read", () => {
    const { open, store, time } = build(75);
    const { chunks, seen, stream } = open({}, 1);
    expect([sizes(chunks), store.requests.length, seen.ended]).toEqual([[30], 1, false]);
    seen.room = Infinity;
    stream.drained();
    time.advance(5000);
    expect([sizes(chunks), seen.ended]).toEqual([[30, 30, 15], true]);
  });

  it("sends no requests after the client has left", () => {
    const { open, store, time } = build(75);
    const { stream } = open({}, 1);
    stream.cancel();
    stream.drained();
    time.advance(5000);
    expect(store.requests).toHaveLength(1);
  });

  it("requests a linearizable slice if the member is behind the revision of the first one", () => {
    const { open, store, nodes } = build(35);
    for (const node of nodes) {
      node.read = (read) =>
        read.serializable && store.requests.length > 0
          ? { kind: "results", results: [{ ok: false, failure: { code: "future-revision", detail: "" } }] }
          : store.read(read);
    }
    const { chunks } = open({ serializable: true });
    expect(sizes(chunks)).toEqual([30, 5]);
    expect(store.requests).toEqual(["slice k limit=0 rev=0 stale", "slice k00029+ limit=0 rev=500"]);
  });

  it.each<[string, Request, RequestFailure["code"], string | undefined]>([
    ["another order", { sortOrder: 2 }, "unimplemented", "RangeStream does not support custom sort orders"],
    ["another target", { sortTarget: 1 }, "unimplemented", "RangeStream does not support custom sort orders"],
    ["filters", { minModRevision: 3 }, "unimplemented", "RangeStream does not support revision filters"],
    ["an empty key", { key: new Uint8Array(0) }, "key-not-provided", undefined],
  ])("refuses %s", (_what, request, code, detail) => {
    const { chunks, seen } = build(5).open(request);
    expect(chunks).toEqual([]);
    expect(seen.failure).toMatchObject(detail === undefined ? { code } : { code, detail });
  });

  it("ends with the error of a slice, after the chunks before it", () => {
    const { open, store, nodes } = build(75);
    for (const node of nodes) {
      node.read = (read) =>
        store.requests.length > 0
          ? { kind: "results", results: [{ ok: false, failure: { code: "compacted", detail: "" } }] }
          : store.read(read);
    }
    const { chunks, seen } = open({});
    expect(sizes(chunks)).toEqual([30]);
    expect(seen).toMatchObject({ ended: false, failure: { code: "compacted" } });
  });
});
