import { RecipeBench } from "../../testing/recipe-bench";
import { ClientSpans } from "./client-spans";

const contextOf = (digit: string, flags: string): string =>
  `00-${digit.repeat(32)}-${"b".repeat(16)}-${flags}`;
const API = Symbol.for("opentelemetry.js.api.1");
const bug = (): never => {
  throw new Error("a bug of the tracer");
};

afterEach(() => Reflect.deleteProperty(globalThis, API));

describe("the client's tracing", () => {
  it("sends the calls of several traces in one message with those outside a trace, each with its own context", async () => {
    const bench = new RecipeBench();
    const contexts = [contextOf("1", "00"), undefined, contextOf("2", "01"), contextOf("3", "01")];
    const next = contexts.values();
    const client = bench.client("a", { traceparent: () => next.next().value });
    const batches: unknown[] = [];
    bench.cluster.beforeBatch = (calls) => void batches.push(calls.map(({ traceparent }) => traceparent));
    await bench.settled(Promise.all(contexts.map(() => client.put("k", "v"))));
    expect(batches).toEqual([contexts]);
  });

  it("keeps renewals out of a sampled trace, and unsampled in any other", () => {
    const sent = ["01", "00"].map((flags) => {
      const spans = new ClientSpans({ cluster: "c", traceparent: () => contextOf("1", flags) });
      return spans.inBackground(() => spans.startCall("etcdserverpb.Lease/LeaseKeepAlive"))?.traceparent;
    });
    expect(sent).toEqual([undefined, contextOf("1", "00")]);
  });

  const brokenSpan = {
    spanContext: () => ({ traceId: "1".repeat(32), spanId: "2".repeat(16), traceFlags: 1 }),
    isRecording: () => true,
    ...{ setAttribute: bug, setStatus: bug, end: bug },
  };

  it.each([
    ["option", {}, { traceparent: bug }],
    ["context manager", { context: { active: bug } }, {}],
    ["provider", { trace: { getTracer: bug } }, {}],
    ["span", { trace: { getTracer: () => ({ startSpan: () => brokenSpan }) } }, {}],
  ])("fails no call if the application's %s throws", async (_part, api, options) => {
    Object.assign(globalThis, { [API]: api });
    const bench = new RecipeBench();
    const queue = bench.client("a", options).queue("q");
    await bench.settled(queue.add("job"));
    await bench.settled((await bench.settled(queue.take())).giveBack());
    expect(await bench.settled(queue.take())).toMatchObject({ attempt: 2 });
  });
});
