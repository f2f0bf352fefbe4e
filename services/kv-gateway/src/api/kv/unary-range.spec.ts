import { decodeUtf8, utf8, VirtualTime } from "@quorate/base";
import * as fc from "fast-check";
import { etcdserverpb, saturatingNumber } from "@quorate/protocol";
import type { CallContext } from "../../call/api-method";
import type { CallOutcome } from "../../call/routed-call";
import { CURRENT_REVISION, SlicedStore } from "../../../testing/sliced-store";
import { testGateway } from "../../../testing/test-gateway";

type Request = etcdserverpb.RangeRequest.$Properties;

function build(keys: number, keysAtOnce: number, largeAnswerBytesMax = 100_000, keyBytes = 6) {
  const time = new VirtualTime();
  const { gateway, nodes } = testGateway(
    { clock: time, scheduler: time },
    { readPreference: "leader", largeAnswerBytesMax },
  );
  const names = Array.from({ length: keys }, (_, at) => `k${String(at).padStart(keyBytes - 1, "0")}`);
  const store = new SlicedStore(names, keysAtOnce);
  for (const node of nodes) node.read = store.read;
  nodes[0].leads(5);
  time.advance(1000);
  const send = (
    request: Request,
    received: (outcome: CallOutcome) => void,
    more: Partial<CallContext> = {},
  ) => {
    const message = { key: utf8("k"), rangeEnd: utf8("l"), ...request };
    const bytes = etcdserverpb.RangeRequest.encode(message).finish();
    return gateway.kv.range(bytes, { timeoutMs: Infinity, requireLeader: false, ...more }, received);
  };
  const ask = (request: Request, received: (outcome: CallOutcome) => void) => {
    const running = send(request, received);
    time.advance(5000);
    return running;
  };
  const range = (request: Request) => {
    const outcomes: unknown[] = [];
    ask(request, (outcome) => {
      outcomes.push(outcome.kind === "ok" ? readable(outcome.bytes) : outcome.failure.code);
    });
    return outcomes;
  };
  return { send, ask, range, responseBudget: gateway.responseBudget, names, store, nodes, time };
}

function readable(bytes: Uint8Array) {
  const { header, kvs, more, count } = etcdserverpb.RangeResponse.decode(Uint8Array.from(bytes));
  const keys = kvs.map(({ key }) => decodeUtf8(key!));
  return { revision: saturatingNumber(header!.revision!), keys, more, count: saturatingNumber(count) };
}

describe("a Range whose response comes in slices", () => {
  it("has the same response as a whole one, with any limit and slice size", async () => {
    const cases = fc.record({
      keys: fc.nat(40),
      keysAtOnce: fc.integer({ min: 1, max: 12 }),
      limit: fc.nat(45),
      countOnly: fc.boolean(),
    });
    await fc.assert(
      fc.property(cases, ({ keys, keysAtOnce, limit, countOnly }) => {
        const { range, names } = build(keys, keysAtOnce);
        const expected = countOnly ? [] : names.slice(0, limit > 0 ? limit : undefined);
        const more = !countOnly && expected.length < keys;
        expect(range({ limit, countOnly })).toEqual([
          { revision: CURRENT_REVISION, keys: expected, more, count: keys },
        ]);
      }),
      { numRuns: 150 },
    );
  });

  it("is refused if it exceeds the memory, which is free for the next one", () => {
    const { range, names } = build(100, 10, 1500);
    expect(range({})).toEqual(["answer-too-large"]);
    expect(range({})).toEqual(["answer-too-large"]);
    expect(range({ limit: 20 })).toMatchObject([{ keys: names.slice(0, 20), count: 100 }]);
  });

  it("has the same limits if it comes whole", () => {
    const { range } = build(100, 1000, 2_900_000, 30_000);
    expect(range({})).toEqual(["answer-too-large"]);
    expect(range({ limit: 50 })).toMatchObject([{ count: 100 }]);
  });

  it.each([
    ["comes in slices", 10, 3000, 6],
    ["comes whole", 1000, 4_000_000, 30_000],
  ])("keeps its memory until the receiver releases it, if it %s", (_, keysAtOnce, bytesMax, keyBytes) => {
    const { ask, range, time } = build(100, keysAtOnce, bytesMax, keyBytes);
    const kept: CallOutcome[] = [];
    ask({}, (outcome) => {
      kept.push(outcome);
      if (outcome.kind === "ok") outcome.memoryHandle!.retain();
    });
    const [first] = kept;
    if (first?.kind !== "ok") throw new Error("The first answer has room");
    const later: string[] = [];
    ask({}, ({ kind }) => later.push(kind));
    expect(later).toEqual([]);
    first.memoryHandle!.release();
    time.advance(5000);
    expect(later).toEqual(["ok"]);
    expect(range({})).toMatchObject([{ count: 100 }]);
  });

  it("starts again if its revision is compacted, unless the client named the revision", () => {
    const { range, store, nodes, names } = build(50, 20);
    let compactions = 1;
    for (const node of nodes) {
      node.read = (read) => {
        const { revision } = etcdserverpb.RangeRequest.decode(read.reads[0]!.bytes);
        if (saturatingNumber(revision) === 0 || compactions === 0) return store.read(read);
        compactions -= 1;
        return { kind: "results", results: [{ ok: false, failure: { code: "compacted", detail: "" } }] };
      };
    }
    expect(range({})).toMatchObject([{ keys: names, count: 50 }]);
    compactions = 1;
    expect(range({ revision: 400 })).toEqual(["compacted"]);
    compactions = 1000;
    expect(range({})).toEqual(["compacted"]);
  });

  it.each([3000, 2100])("is answered in its turn if six don't fit into %i bytes", (bytesMax) => {
    const { send, time, responseBudget: responses } = build(100, 10, bytesMax);
    const responded: unknown[] = [];
    const note = (name: string) => (outcome: CallOutcome) =>
      responded.push(
        outcome.kind === "ok" ? `${name} ${readable(outcome.bytes).keys.length}` : outcome.failure.code,
      );
    for (let at = 0; at < 6; at += 1) send({}, note("many"));
    send({}, note("other"), { client: { protocol: "grpc", address: "other:1" } });
    time.advance(5000);
    expect(responded.toSorted()).toEqual([...Array<string>(6).fill("many 100"), "other 100"]);
    expect([responded.indexOf("other 100") <= 2, responses.usedBytes]).toEqual([true, 0]);
  });

  describe("for a caller that takes parts", () => {
    const from = (address: string) => ({ takesParts: true, client: { protocol: "grpc", address } }) as const;
    const keep = (outcome: CallOutcome) => void (outcome.kind === "ok" && outcome.memoryHandle?.retain());

    /** A list of all keys has about 1900 bytes. Its members count the requests for parts. */
    function counting(bytesMax: number) {
      const built = build(100, 10, bytesMax);
      const inParts = jest.fn();
      for (const node of built.nodes)
        node.read = (read) => {
          if (read.inParts === true) inParts();
          return built.store.read(read);
        };
      return { ...built, askedInParts: () => inParts.mock.calls.length };
    }

    it("is asked for in parts once its connection holds half of the memory", () => {
      const { send, time, askedInParts } = counting(6000);
      const kinds: string[] = [];
      const counts = ["a:1", "b:1", "a:1"].map((address) => {
        send({}, (outcome) => (keep(outcome), kinds.push(outcome.kind)), from(address));
        time.advance(100);
        return askedInParts();
      });
      expect([counts, kinds]).toEqual([
        [0, 0, 1],
        ["ok", "ok", "ok"],
      ]);
    });

    it("is asked for in parts after a second behind clients that read slowly", () => {
      const { send, time, askedInParts } = counting(4400);
      for (const address of ["a:1", "b:1", "c:1"]) send({}, keep, from(address));
      const counts = [900, 1200].map((ms) => (time.advance(ms), askedInParts()));
      expect(counts).toEqual([0, 1]);
    });
  });

  it("stops waiting at its deadline, and over NATS after a minute", () => {
    const { send, ask, time, responseBudget: responses } = build(100, 10, 2100);
    ask({}, (outcome) => void (outcome.kind === "ok" && outcome.memoryHandle?.retain()));
    const { usedBytes: held } = responses;
    const ends: string[] = [];
    const note = (outcome: CallOutcome) => ends.push(outcome.kind === "ok" ? "ok" : outcome.failure.code);
    send({}, note, { timeoutMs: 20_000 });
    send({}, note, { client: { protocol: "nats", address: "_INBOX.a" } });
    const counts = [19_000, 2000, 40_000].map((ms) => (time.advance(ms), ends.length));
    expect([counts, ends]).toEqual([
      [0, 1, 2],
      ["timeout", "timeout"],
    ]);
    expect([responses.usedBytes, responses.hasWaiting]).toEqual([held, false]);
  });

  it("sends a sorted range that was put off in a request of its own", () => {
    const { range, store, nodes } = build(10, 20);
    const unread = new SlicedStore([], 0);
    for (const node of nodes) node.read = (read) => (read.length === "steps" ? store : unread).read(read);
    expect(range({ sortOrder: etcdserverpb.RangeRequest.SortOrder.DESCEND })).toMatchObject([{ count: 10 }]);
    expect(unread.requests).toHaveLength(1);
  });

  it("takes no memory for an empty slice", () => {
    const { ask, range, store, nodes, time } = build(10, 20, 3000);
    const unread = new SlicedStore([], 0);
    let turns = 3;
    for (const node of nodes) {
      node.read = (read) => (turns-- > 0 ? unread.read(read) : store.read(read));
    }
    ask({}, (outcome) => void (outcome.kind === "ok" && outcome.memoryHandle?.retain()));
    expect(turns).toBe(-1);
    turns = 0;
    time.advance(5000);
    expect(range({})).toMatchObject([{ count: 10 }]);
    // Each request is for the whole range, not for the rest at a revision.
    expect(store.requests).toEqual(["slice k limit=0 rev=0", "slice k limit=0 rev=0"]);
  });

  it("stops and frees its memory when the caller leaves", () => {
    const { ask, range, store, nodes, time } = build(100, 10, 3000);
    for (const node of nodes)
      node.read = (read) => (store.requests.length < 3 ? store.read(read) : undefined);
    ask({}, () => undefined)!.abandon();
    const asked = store.requests.length;
    for (const node of nodes) node.read = store.read;
    time.advance(20_000);
    expect(store.requests).toHaveLength(asked);
    expect(range({})).toMatchObject([{ count: 100 }]);
  });
});
