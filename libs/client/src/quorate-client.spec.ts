import { copyBytes, seededPrng, decodeUtf8, utf8, VirtualTime } from "@quorate/base";
import {
  decodeBatchRequest,
  decodeMessage,
  encodeBatchResponse,
  etcdserverpb,
  type BatchCallResult,
  type BatchCall,
} from "@quorate/protocol";
import { MemoryNetwork } from "../../transport/testing/memory-network";
import type { InboundMessage, Transport } from "@quorate/transport";
import { QuorateError } from "./errors";
import { between, prefix } from "./values/key-range";
import { QuorateClient } from "./quorate-client";
import { compare, operation } from "./kv/transaction";

const BATCH_SUBJECT = "quorate.test.kv.batch";

/** A client in virtual time. The test plays the gateway. */
class Bench {
  readonly time = new VirtualTime();
  readonly network = new MemoryNetwork({}, { clock: this.time, scheduler: this.time, prng: seededPrng(1) });
  readonly gateway: Transport = this.network.connect("gateway");
  readonly client: QuorateClient;
  /** The calls of each received batch. */
  readonly batches: BatchCall[][] = [];

  constructor(options: { readonly pendingCallsMax?: number } = {}) {
    this.client = new QuorateClient(
      { cluster: "test", timeoutMs: 1000, ...options },
      { transport: this.network.connect("client"), clock: this.time, scheduler: this.time },
    );
  }

  /** Answers every call with the result of `respond`. If that is `undefined`, the batch gets no response. */
  serve(respond: (call: BatchCall) => BatchCallResult | undefined): void {
    this.gateway.subscribe(BATCH_SUBJECT, (message: InboundMessage) => {
      const calls = decodeBatchRequest(copyBytes(message.payload));
      this.batches.push(calls);
      const responses = calls.map(respond).filter((given) => given !== undefined);
      if (responses.length === calls.length)
        this.gateway.publish(message.reply!, encodeBatchResponse(responses));
    });
  }

  /** Lets virtual time pass until `promise` has settled. */
  async outcomeOf<T>(promise: Promise<T>): Promise<T | QuorateError> {
    let settled: { value: T | QuorateError } | undefined;
    void promise.then(
      (value) => (settled = { value }),
      (error: unknown) => (settled = { value: error as QuorateError }),
    );
    for (let turn = 0; turn < 10_000; turn += 1) {
      await Promise.resolve();
      if (settled !== undefined) return settled.value;
      this.time.step();
    }
    throw new Error("The call never settled");
  }
}

const putResponse: BatchCallResult = {
  ok: true,
  bytes: etcdserverpb.PutResponse.encode({ header: { revision: 7 } }).finish(),
};

function rangeResponse(key: string, value: string): BatchCallResult {
  const kvs = [{ key: utf8(key), value: utf8(value), createRevision: 2, modRevision: 3, version: 2 }];
  return {
    ok: true,
    bytes: etcdserverpb.RangeResponse.encode({ header: { revision: 9 }, kvs, count: 1 }).finish(),
  };
}

const unavailable: BatchCallResult = {
  ok: false,
  code: 14,
  message: "etcdserver: no leader",
  unknownOutcome: false,
};

describe("QuorateClient", () => {
  it("sends the writes of one turn as one batch and its reads as another, and gives each its own response", async () => {
    const bench = new Bench();
    bench.serve((call) => {
      if (call.kind === "put") return putResponse;
      const { key } = decodeMessage("RangeRequest", etcdserverpb.RangeRequest, call.bytes);
      return rangeResponse(decodeUtf8(key), `value of ${decodeUtf8(key)}`);
    });
    const calls = Promise.all([bench.client.put("a", "1"), bench.client.get("b"), bench.client.get("c")]);
    const [put, b, c] = (await bench.outcomeOf(calls)) as Awaited<typeof calls>;
    expect(bench.batches.map((batch) => batch.map(({ kind }) => kind))).toEqual([
      ["put"],
      ["range", "range"],
    ]);
    expect(put).toMatchObject({ revision: 7, previous: undefined });
    expect([b?.keyText, b?.text, b?.modRevision]).toEqual(["b", "value of b", 3]);
    expect(c?.text).toBe("value of c");
  });

  it("sends a large range apart from other calls", async () => {
    const bench = new Bench();
    bench.serve((call) => (call.kind === "put" ? putResponse : rangeResponse("k", "v")));
    const { client } = bench;
    const calls = [
      client.put("a", "1"),
      client.range(prefix("k")),
      client.range(prefix("k"), { limit: 10 }),
      client.range(prefix("k"), { limit: 10, countOnly: true }),
      client.get("k"),
    ];
    await bench.outcomeOf(Promise.all<unknown>(calls));
    expect(bench.batches.map((batch) => batch.map(({ kind }) => kind))).toEqual([
      ["put"],
      ["range"],
      ["range"],
      ["range", "range"],
    ]);
  });

  it("answers serializable reads while the other calls of their turn wait for a majority", async () => {
    const bench = new Bench();
    const { client } = bench;
    bench.serve(({ kind, bytes }) => {
      if (kind === "txn")
        return { ok: true, bytes: etcdserverpb.TxnResponse.encode({ header: { revision: 9 } }).finish() };
      return kind === "range" && etcdserverpb.RangeRequest.decode(bytes).serializable
        ? rangeResponse("k", "v")
        : undefined;
    });
    void Promise.allSettled([client.put("a", "1"), client.get("a")]);
    const serializable = { serializable: true };
    const reads = Promise.all([
      client.get("k", serializable),
      client.txn().then(operation.get("k", serializable)).commit(),
    ]);
    expect(await bench.outcomeOf(reads)).toMatchObject([{ text: "v" }, { revision: 9 }]);
  });

  it("lets a write wait for a lost connection, sends it once, and tells the gateway its deadline", async () => {
    const bench = new Bench();
    bench.serve(() => putResponse);
    const deadlines: unknown[] = [];
    bench.gateway.subscribe(BATCH_SUBJECT, ({ headers }) => deadlines.push(headers?.["Grpc-Timeout"]));
    bench.network.disconnect("client");
    const lost = { code: "UNAVAILABLE", outcome: "definite", message: "not connected to the broker" };
    expect(await bench.outcomeOf(bench.client.put("a", "1"))).toMatchObject(lost);
    bench.time.setTimer(300, () => bench.network.reconnect("client"));
    expect(await bench.outcomeOf(bench.client.put("a", "2"))).toMatchObject({ revision: 7 });
    expect(deadlines).toEqual(["625m"]);
  });

  it("tells that a write found no connection, also if its deadline meets one of its attempts", async () => {
    const bench = new Bench();
    bench.serve(() => undefined);
    bench.network.disconnect("client");
    const lost = { code: "UNAVAILABLE", outcome: "definite" };
    const put = bench.client.put("a", "1", { timeoutMs: 300 }).catch((error: unknown) => error);
    bench.time.advance(100);
    // The application stalls, so the next attempt and the deadline are due at once.
    jest.spyOn(bench.time, "now").mockReturnValue(bench.time.now() + 200);
    bench.network.reconnect("client");
    bench.time.advance(200);
    expect(await put).toMatchObject(lost);
  });

  it("splits a turn's calls at 1000 calls and at 512 KiB", async () => {
    const bench = new Bench();
    bench.serve(() => putResponse);
    const many = Array.from({ length: 1500 }, (_, at) => bench.client.put(`k${at}`, "v"));
    await bench.outcomeOf(Promise.all(many));
    expect(bench.batches.map(({ length }) => length)).toEqual([1000, 500]);

    bench.batches.length = 0;
    const large = new Uint8Array(200 * 1024);
    await bench.outcomeOf(Promise.all([1, 2, 3].map((at) => bench.client.put(`large${at}`, large))));
    expect(bench.batches.map(({ length }) => length)).toEqual([2, 1]);
  });

  it("returns copies, since the transport reuses its buffers", async () => {
    const bench = new Bench();
    bench.serve(() => rangeResponse("k", "first"));
    const first = await bench.outcomeOf(bench.client.get("k"));
    await bench.outcomeOf(bench.client.get("another"));
    expect(first instanceof QuorateError ? first : first?.text).toBe("first");
  });

  it("repeats a read until the cluster is available again", async () => {
    const bench = new Bench();
    let refusals = 3;
    bench.serve(() => {
      refusals -= 1;
      return refusals >= 0 ? unavailable : rangeResponse("k", "v");
    });
    const result = await bench.outcomeOf(bench.client.get("k"));
    expect(result).toMatchObject({ text: "v" });
    expect(bench.batches).toHaveLength(4);
  });

  it("fails a read at its deadline if the cluster stays unavailable", async () => {
    const bench = new Bench();
    bench.serve(() => unavailable);
    const result = await bench.outcomeOf(bench.client.get("k", { timeoutMs: 300 }));
    expect(result).toMatchObject({ outcome: "definite" });
    expect(result).toBeInstanceOf(QuorateError);
    expect(bench.time.now()).toBeLessThanOrEqual(300);
  });

  it("sends a write once, even if it was certainly refused", async () => {
    const bench = new Bench();
    bench.serve(() => unavailable);
    const result = await bench.outcomeOf(bench.client.put("k", "v"));
    expect(result).toMatchObject({
      code: "UNAVAILABLE",
      message: "etcdserver: no leader",
      outcome: "definite",
    });
    expect(bench.batches).toHaveLength(1);
  });

  it("repeats a transaction that only reads, but not one that may write", async () => {
    const bench = new Bench();
    bench.serve(() => unavailable);
    await bench.outcomeOf(bench.client.txn().then(operation.get("k")).commit({ timeoutMs: 300 }));
    expect(bench.batches.length).toBeGreaterThan(1);
    bench.batches.length = 0;
    await bench.outcomeOf(bench.client.txn().else(operation.delete("k")).commit({ timeoutMs: 300 }));
    expect(bench.batches).toHaveLength(1);
  });

  it("reports an unknown outcome for a write without a response, and a definite one for a read", async () => {
    const bench = new Bench();
    bench.serve(() => undefined);
    const write = await bench.outcomeOf(bench.client.put("k", "v"));
    expect(write).toMatchObject({ code: "DEADLINE_EXCEEDED", outcome: "unknown" });
    const read = await bench.outcomeOf(bench.client.get("k"));
    expect(read).toMatchObject({ code: "DEADLINE_EXCEEDED", outcome: "definite" });
  });

  it("reports the outcome of a write that the gateway knows", async () => {
    const bench = new Bench();
    bench.serve(() => ({
      ok: false,
      code: 14,
      message: "etcdserver: request timed out",
      unknownOutcome: true,
    }));
    const result = await bench.outcomeOf(bench.client.delete("k"));
    expect(result).toMatchObject({
      code: "UNAVAILABLE",
      message: "etcdserver: request timed out",
      outcome: "unknown",
    });
  });

  it("reports a definite outcome for a write without a gateway", async () => {
    const result = await withoutGateway((client) => client.put("k", "v"));
    expect(result).toMatchObject({ code: "UNAVAILABLE", outcome: "definite" });
  });

  it("doesn't send a write that is aborted in the same turn", async () => {
    const bench = new Bench();
    bench.serve(() => putResponse);
    const controller = new AbortController();
    const write = bench.client.put("k", "v", { signal: controller.signal });
    controller.abort();
    expect(await bench.outcomeOf(write)).toMatchObject({ code: "CANCELLED", outcome: "definite" });
    bench.time.advance(100);
    expect(bench.batches).toHaveLength(0);
  });

  it("reports an unknown outcome for a write that was sent before it was aborted", async () => {
    const bench = new Bench();
    bench.serve(() => undefined);
    const controller = new AbortController();
    const write = bench.client.put("k", "v", { signal: controller.signal });
    bench.time.advance(10);
    controller.abort();
    expect(await bench.outcomeOf(write)).toMatchObject({ code: "CANCELLED", outcome: "unknown" });
  });

  it("refuses calls above its limit until others have ended", async () => {
    const bench = new Bench({ pendingCallsMax: 2 });
    bench.serve(() => putResponse);
    const both = Promise.all([bench.client.put("a", "1"), bench.client.put("b", "2")]);
    expect(await bench.outcomeOf(bench.client.put("c", "3"))).toMatchObject({ code: "RESOURCE_EXHAUSTED" });
    await bench.outcomeOf(both);
    expect(await bench.outcomeOf(bench.client.put("c", "3"))).toMatchObject({ revision: 7 });
  });

  it("encodes conditions, both branches and the range of a condition", async () => {
    const bench = new Bench();
    let seen: etcdserverpb.TxnRequest.$Properties = {};
    bench.serve((call) => {
      seen = decodeMessage("TxnRequest", etcdserverpb.TxnRequest, call.bytes);
      const responses = [
        { responsePut: { header: { revision: 5 } } },
        { responseDeleteRange: { deleted: 2 } },
      ];
      const response = { header: { revision: 5 }, succeeded: true, responses };
      return { ok: true, bytes: etcdserverpb.TxnResponse.encode(response).finish() };
    });
    const result = await bench.outcomeOf(
      bench.client
        .txn()
        .if(compare.missing("lock"), compare.version(prefix("jobs/"), "<", 3))
        .then(operation.put("lock", "me"), operation.deleteRange(between("a", "c")))
        .else(operation.get("lock"))
        .commit(),
    );
    expect(
      seen.compare?.map(({ key, rangeEnd }) => [
        decodeUtf8(key!),
        rangeEnd ? decodeUtf8(rangeEnd) : undefined,
      ]),
    ).toEqual([
      ["lock", undefined],
      ["jobs/", "jobs0"],
    ]);
    expect(seen.success).toHaveLength(2);
    expect(seen.failure).toHaveLength(1);
    expect(result).toMatchObject({
      revision: 5,
      succeeded: true,
      results: [
        { kind: "put", revision: 5 },
        { kind: "delete", deleted: 2 },
      ],
    });
  });

  it("reads the status and the members from subjects of their own", async () => {
    const bench = new Bench();
    const respond = (subject: string, payload: Uint8Array): void => {
      bench.gateway.subscribe(subject, ({ reply }) => void bench.gateway.publish(reply!, payload));
    };
    respond(
      "quorate.test.maintenance.status",
      etcdserverpb.StatusResponse.encode({
        header: { memberId: 0xabc, revision: 4 },
        leader: 0xabc,
        raftTerm: 2,
      }).finish(),
    );
    respond(
      "quorate.test.cluster.memberlist",
      etcdserverpb.MemberListResponse.encode({ members: [{ ID: 0xabc, name: "n1" }] }).finish(),
    );
    expect(await bench.outcomeOf(bench.client.status())).toMatchObject({
      memberId: 0xabcn,
      leaderId: 0xabcn,
      term: 2,
    });
    expect(await bench.outcomeOf(bench.client.members())).toMatchObject([
      { id: 0xabcn, name: "n1", isLearner: false },
    ]);
  });

  it("refuses calls after it was closed", async () => {
    const bench = new Bench();
    await bench.client.close();
    expect(await bench.outcomeOf(bench.client.get("k"))).toMatchObject({
      code: "CANCELLED",
      outcome: "definite",
    });
  });

  it("refuses numbers that aren't exact integers", async () => {
    const bench = new Bench();
    const { client } = bench;
    const refused = { code: "INVALID_ARGUMENT", outcome: "definite" };
    for (const number of [2 ** 53, -(2 ** 53), 1.5, NaN]) {
      await expect(client.get("k", { revision: number })).rejects.toMatchObject(refused);
      await expect(client.range(prefix("k"), { limit: number })).rejects.toMatchObject(refused);
      await expect(client.range(prefix("k"), { maxModRevision: number })).rejects.toMatchObject(refused);
      await expect(client.compact(number)).rejects.toMatchObject(refused);
      expect(() => compare.modRevision("k", "=", number)).toThrow(/revision must be a whole number/);
      const watch = client.watch(prefix("k"), { fromRevision: number });
      await expect(watch.next()).rejects.toThrow(/fromRevision must be/);
    }
    await expect(client.grantLease(2 ** 53)).rejects.toMatchObject(refused);
    bench.time.advance(100);
    expect(bench.batches).toEqual([]);
  });
});

describe("TransactionBuilder", () => {
  it("explains the mistake when untyped code awaits it", async () => {
    const builder: unknown = new Bench().client.txn().if(compare.exists("k"));
    await expect((async () => await (builder as Promise<unknown>))()).rejects.toThrow("call commit()");
  });
});

async function withoutGateway<T>(call: (client: QuorateClient) => Promise<T>): Promise<T | QuorateError> {
  const bench = new Bench();
  return bench.outcomeOf(call(bench.client));
}
