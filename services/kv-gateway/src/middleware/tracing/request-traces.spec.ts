import { utf8, VirtualTime } from "@quorate/base";
import { encodeBatchRequest, etcdserverpb, v3lockpb } from "@quorate/protocol";
import { isSampled, NO_TRACER, type Span, type TraceContext, type Tracer } from "@quorate/telemetry";
import { testGateway } from "../../../testing/test-gateway";
import { NO_LOGIN, testMethods } from "../../../testing/test-methods";
import { fail, type ApiMethod, type CallContext } from "../../call/api-method";
import { definiteFailure } from "../../call/request-failure";
import { ENDED_STREAM_CALL, type StreamSink } from "../../call/stream-method";
import { natsMethods } from "../../front/nats/api-methods";
import { RequestTraces } from "./request-traces";

const SAMPLED = `00-${"a".repeat(32)}-${"b".repeat(16)}-01`;
const UNSAMPLED = `00-${"c".repeat(32)}-${"b".repeat(16)}-00`;
const OWN = `00-${"a".repeat(32)}-${"d".repeat(16)}-01` as TraceContext;
const PUT = etcdserverpb.PutRequest.encode({ key: utf8("the key"), value: utf8("the value") }).finish();
const MIXED = encodeBatchRequest(
  [UNSAMPLED, SAMPLED].map((traceparent) => ({ kind: "put", bytes: PUT, traceparent })),
);

/** A gateway whose tracer follows the caller, and samples each request without a context. */
class Bench implements Tracer {
  readonly enabled = true;
  readonly ended: Record<string, unknown>[] = [];
  readonly time = new VirtualTime();
  readonly parts;
  decisions = 0;

  constructor(traceKeys = false) {
    this.parts = testGateway({ clock: this.time, scheduler: this.time }, { traceKeys }, this);
    this.parts.nodes[0].leads(5);
    this.time.advance(10);
  }

  startRequest(name: string, parent: TraceContext | undefined): Span | undefined {
    this.decisions += 1;
    return parent === undefined || isSampled(parent) ? this.startSpan(name, parent) : undefined;
  }

  startSpan(name: string, parent: TraceContext | undefined): Span {
    const span: Record<string, unknown> = { name, parent };
    return {
      context: OWN,
      setAttribute: (attribute, value) => void (span[attribute] = value),
      fail: (error) => void (span["error"] = error),
      end: () => void this.ended.push(span),
    };
  }

  methodOf(name: string): ApiMethod {
    return testMethods(this.parts.gateway).unary[name]!;
  }

  call(method: ApiMethod, request: Uint8Array, context: Partial<CallContext> = {}): void {
    method(request, { ...CONTEXT, ...context }, () => undefined);
    this.time.advance(10);
  }
}

const CONTEXT: CallContext = { timeoutMs: Infinity, requireLeader: false };

describe("RequestTraces", () => {
  it("continues the caller's trace to the leader, and describes the request without its key", () => {
    const bench = new Bench();
    const client = { protocol: "grpc", address: "[::1]:5000" } as const;
    bench.call(bench.methodOf("etcdserverpb.KV/Put"), PUT, { traceparent: SAMPLED, client });
    expect(bench.parts.nodes[0].proposals).toMatchObject([{ traceparent: OWN }]);
    expect(bench.ended).toMatchObject([
      {
        name: "kv.put",
        parent: SAMPLED,
        "rpc.status_code": "OK",
        "client.address": "::1",
        "client.port": 5000,
      },
    ]);
    expect(JSON.stringify(bench.ended)).not.toMatch(/the key|the value/);
  });

  it("shows the key on request, but never the value or the text of a failure", () => {
    const bench = new Bench(true);
    const refusing: ApiMethod = (_request, _context, done) => fail(done, "malformed", "the value");
    bench.call(bench.parts.gateway.traces.method("etcdserverpb.KV/Put", refusing), PUT);
    expect(bench.ended).toMatchObject([{ "quorate.key": "the key", error: "malformed" }]);
    expect(JSON.stringify(bench.ended)).not.toContain("the value");
  });

  it("follows the decision of each call in a batch, also if the whole batch is refused", () => {
    const bench = new Bench();
    const { gateway } = bench.parts;
    bench.call(natsMethods(gateway, NO_LOGIN, 1000).find(({ method }) => method === "batch")!.call, MIXED);
    bench.call(
      gateway.traces.batch((_request, _context, done) => fail(done, "invalid-auth-token")),
      MIXED,
    );
    expect(bench.ended).toMatchObject([
      { parent: SAMPLED, "rpc.status_code": "OK" },
      { parent: SAMPLED, "rpc.status_code": "UNAUTHENTICATED" },
    ]);
  });

  it("decides once for a request of several steps, and not at all for the gateway's own calls", () => {
    const bench = new Bench();
    const unlock = v3lockpb.UnlockRequest.encode({ key: utf8("lock/1") }).finish();
    bench.call(bench.methodOf("v3lockpb.Lock/Unlock"), unlock, { traceparent: UNSAMPLED });
    bench.call(bench.parts.gateway.kv.put, PUT);
    expect(bench.parts.nodes[0].proposals.map(({ traceparent }) => traceparent)).toEqual([
      undefined,
      undefined,
    ]);
    expect([bench.decisions, bench.ended]).toEqual([1, []]);
  });

  it("ends the span of a caller that has left", () => {
    const bench = new Bench();
    bench
      .methodOf("etcdserverpb.KV/Put")(PUT, CONTEXT, () => undefined)!
      .abandon();
    expect(bench.ended).toMatchObject([{ error: "caller-left", "rpc.status_code": "CANCELLED" }]);
  });

  it.each([
    ["etcdserverpb.Watch/Watch", "watch.create"],
    ["etcdserverpb.Lease/LeaseKeepAlive", "lease.keep-alive"],
    ["etcdserverpb.KV/RangeStream", "kv.range-stream"],
  ])("records that a stream of %s is refused", (method, name) => {
    const bench = new Bench();
    const open = bench.parts.gateway.traces.stream(method, (_context, sink) => {
      sink.end(definiteFailure("too-many-streams"));
      return ENDED_STREAM_CALL;
    });
    for (const traceparent of [SAMPLED, UNSAMPLED])
      open({ ...CONTEXT, traceparent }, { end: () => undefined } as unknown as StreamSink);
    expect(bench.ended).toMatchObject([{ name, error: "too-many-streams" }]);
  });

  it("puts nothing in front of a method while tracing is off", () => {
    const method: ApiMethod = () => undefined;
    const traces = new RequestTraces({ cluster: "c1", traceKeys: true }, NO_TRACER);
    expect([traces.method("etcdserverpb.KV/Put", method), traces.batch(method)]).toEqual([method, method]);
  });
});
