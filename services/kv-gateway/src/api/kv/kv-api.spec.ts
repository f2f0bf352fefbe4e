import { utf8, VirtualTime } from "@quorate/base";
import { KEY_BYTES_MAX } from "@quorate/mvcc";
import { etcdserverpb, withOfferRequest } from "@quorate/protocol";
import { toClientStatus } from "../../call/request-failure";
import type { CallOutcome } from "../../call/routed-call";
import { testGateway } from "../../../testing/test-gateway";
import { PROPOSAL_OVERHEAD_BYTES } from "../api-calls";

const CONTEXT = { timeoutMs: Infinity, requireLeader: false };
const INCOMING = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";

function putOf(valueBytes: number): Uint8Array {
  return etcdserverpb.PutRequest.encode({ key: utf8("k"), value: new Uint8Array(valueBytes) }).finish();
}

describe("KvApi", () => {
  it("refuses a key above the limit before it reaches the log, and names the limit", () => {
    const time = new VirtualTime();
    const { gateway, nodes } = testGateway({ clock: time, scheduler: time });
    nodes[0].leads(5);
    time.advance(10);
    const requestPut = { key: new Uint8Array(KEY_BYTES_MAX + 1) };
    const messages: string[] = [];
    const done = (outcome: CallOutcome): void =>
      void messages.push(outcome.kind === "failed" ? toClientStatus(outcome.failure).message : "done");
    gateway.kv.put(etcdserverpb.PutRequest.encode(requestPut).finish(), CONTEXT, done);
    gateway.kv.txn(etcdserverpb.TxnRequest.encode({ failure: [{ requestPut }] }).finish(), CONTEXT, done);
    time.advance(10);
    expect(messages).toEqual(
      Array(2).fill(expect.stringContaining(`key is too large: the limit is ${KEY_BYTES_MAX} bytes`)),
    );
    expect(nodes[0].proposals).toEqual([]);
  });

  it("sends no trace header for calls that aren't sampled", () => {
    const time = new VirtualTime();
    const { gateway, nodes } = testGateway({ clock: time, scheduler: time });
    nodes[0].leads(5);
    time.advance(10);
    gateway.kv.put(putOf(1), { ...CONTEXT, traceparent: INCOMING }, () => undefined);
    time.advance(10);
    expect(nodes[0].proposals).toMatchObject([{ traceparent: undefined }]);
  });

  it("asks the leader for the offers of jobs, without a read index, although it prefers other members", () => {
    const time = new VirtualTime();
    const { gateway, nodes } = testGateway({ clock: time, scheduler: time }, { readPreference: "spread" });
    nodes[1].leads(5);
    time.advance(1000);
    const offer = { worker: "w", fromFront: false, withoutValue: "", isLeaving: false };
    for (const limit of [1, 10, 128]) {
      const range = etcdserverpb.RangeRequest.encode({ key: utf8("k"), rangeEnd: utf8("l"), limit }).finish();
      gateway.kv.range(withOfferRequest(range, offer), CONTEXT, () => undefined);
      time.advance(10);
    }
    expect(nodes.map(({ reads }) => reads.map(({ serializable }) => serializable))).toEqual([
      [],
      [true, true, true],
      [],
    ]);
  });

  it.each([{ limit: 0 }, { limit: 129 }, { limit: 1, countOnly: true }, { limit: 1, minModRevision: 2 }])(
    "doesn't let a marked range with %j delay the offers of jobs",
    (fields) => {
      const time = new VirtualTime();
      const { gateway, nodes } = testGateway({ clock: time, scheduler: time }, { readPreference: "leader" });
      nodes[0].leads(5);
      time.advance(1000);
      const offer = { worker: "w", fromFront: false, withoutValue: "", isLeaving: false };
      const range = etcdserverpb.RangeRequest.encode({ key: utf8("k"), rangeEnd: utf8("l"), ...fields });
      gateway.kv.range(withOfferRequest(range.finish(), offer), CONTEXT, () => undefined);
      time.advance(10);
      expect(nodes[0].reads).toMatchObject([{ serializable: false, length: "long" }]);
    },
  );

  it.each([
    ["small", 200, 100],
    ["large", 200_000, 10],
  ])("sends more puts with ignore_value at once only after cheap ones: %s values", (_, bytes, most) => {
    const time = new VirtualTime();
    const { gateway, nodes } = testGateway({ clock: time, scheduler: time });
    nodes[0].leads(5);
    time.advance(10);
    const result = { ok: true, bytes: new Uint8Array(0), cost: { bytes, keptValues: [] } } as const;
    nodes[0].propose = ({ commands }) => ({ kind: "results", results: commands.map(() => result) });
    const put = etcdserverpb.PutRequest.encode({ key: utf8("k"), ignoreValue: true }).finish();
    const firstBatches = [1, 2].map(() => {
      const { length } = nodes[0].proposals;
      for (let call = 0; call < 100; call += 1) gateway.kv.put(put, CONTEXT, () => undefined);
      time.advance(100);
      return nodes[0].proposals[length]!.commands.length;
    });
    expect(firstBatches).toEqual([15, most]);
  });

  it("sends large ranges apart from other reads", () => {
    const time = new VirtualTime();
    const { gateway, nodes } = testGateway({ clock: time, scheduler: time }, { readPreference: "leader" });
    nodes[0].leads(5);
    time.advance(1000);
    const [key, rangeEnd] = [utf8("k"), utf8("l")];
    const limits = { single: { key }, long: { key, rangeEnd }, short: { key, rangeEnd, limit: 100 } };
    for (const request of Object.values(limits))
      gateway.kv.range(etcdserverpb.RangeRequest.encode(request).finish(), CONTEXT, () => undefined);
    time.advance(10);
    expect(nodes[0].reads.map(({ reads }) => reads.length)).toEqual([2, 1]);
  });

  it("sends filtered ranges and transactions with ranges as long reads, and asks again for one that was put off", () => {
    const time = new VirtualTime();
    const { gateway, nodes } = testGateway({ clock: time, scheduler: time }, { readPreference: "leader" });
    nodes[0].leads(5);
    time.advance(1000);
    nodes[0].read = ({ reads, length }) => ({
      kind: "results",
      results: reads.map(({ kind }) => ({
        ok: true,
        bytes: new Uint8Array(0),
        ...(kind === "txn" && length === "long" && { next: Uint8Array.of(0) }),
      })),
    });
    const [key, rangeEnd] = [utf8("k"), utf8("l")];
    const outcomes: CallOutcome[] = [];
    for (const requestRange of [{ key }, { key, rangeEnd }]) {
      const txn = etcdserverpb.TxnRequest.encode({ success: [{ requestRange }] }).finish();
      gateway.kv.txn(txn, CONTEXT, (outcome) => outcomes.push(outcome));
      time.advance(10);
    }
    const filtered = etcdserverpb.RangeRequest.encode({
      key,
      rangeEnd,
      limit: 1,
      minModRevision: 9,
    }).finish();
    gateway.kv.range(filtered, CONTEXT, () => undefined);
    time.advance(10);
    expect(nodes[0].reads.map(({ length }) => length)).toEqual([undefined, "long", "steps", "long"]);
    expect(outcomes).toMatchObject(Array(2).fill({ kind: "ok", next: undefined }));
  });

  it("gets large ranges from the home member, and a single small one from the leader", () => {
    const time = new VirtualTime();
    const { gateway, nodes } = testGateway({ clock: time, scheduler: time }, { readPreference: "auto" });
    nodes[1].leads(5);
    time.advance(1000);
    const key = utf8("k");
    for (const request of [{ key }, { key, rangeEnd: utf8("l") }])
      gateway.kv.range(etcdserverpb.RangeRequest.encode(request).finish(), CONTEXT, () => undefined);
    time.advance(10);
    expect(nodes.map(({ reads }) => reads.map(({ reads }) => reads[0]!.bytes.length))).toEqual([
      [6],
      [3],
      [],
    ]);
  });

  it("accepts a write of 1.5 MiB with its envelope, and refuses one byte more", () => {
    const time = new VirtualTime();
    const { gateway, nodes } = testGateway({ clock: time, scheduler: time });
    nodes[0].leads(5);
    time.advance(10);
    const surroundings = putOf(1_500_000).length - 1_500_000;
    const largest = 1_572_864 - PROPOSAL_OVERHEAD_BYTES - surroundings;
    const outcomes: CallOutcome[] = [];
    for (const size of [largest, largest + 1]) {
      gateway.kv.put(putOf(size), CONTEXT, (outcome) => void outcomes.push(outcome));
    }
    time.advance(100);
    expect(outcomes).toMatchObject([
      { kind: "failed", failure: { code: "too-large", unknownOutcome: false } },
      { kind: "ok" },
    ]);
  });

  it("fails after the request timeout or the caller's deadline", () => {
    const time = new VirtualTime();
    const { gateway } = testGateway({ clock: time, scheduler: time });
    const respondedAt: number[] = [];
    for (const timeoutMs of [Infinity, 60_000, 500]) {
      gateway.kv.put(putOf(1), { ...CONTEXT, timeoutMs }, () => void respondedAt.push(time.now()));
    }
    time.advance(10_000);
    expect(respondedAt).toEqual([500, 7000, 7000]);
  });

  it("fails pending calls when the gateway closes", () => {
    const time = new VirtualTime();
    const { gateway } = testGateway({ clock: time, scheduler: time });
    const outcomes: CallOutcome[] = [];
    gateway.kv.put(putOf(1), CONTEXT, (outcome) => void outcomes.push(outcome));
    expect(gateway.idle).toBe(false);
    gateway.close();
    expect(gateway.idle).toBe(true);
    expect(outcomes).toMatchObject([{ kind: "failed", failure: { code: "stopped", unknownOutcome: false } }]);
  });
});
