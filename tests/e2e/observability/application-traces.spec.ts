// An application with OpenTelemetry's own SDK calls a member that samples every request without a context.
// The tests build on each other.
import { readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { context, ROOT_CONTEXT, SpanKind, SpanStatusCode, trace } from "@opentelemetry/api";
import { TracerProvider, type ReadableSpan } from "@opentelemetry/sdk-trace";
import { prefix, QuorateClient, type ConnectOptions, type QuorateError } from "@quorate/client";
import { TraceCollector, type ExportedSpan } from "@quorate/testing";
import { connect as connectNats, headers as natsHeaders } from "nats";
import { asyncContexts } from "../../harness/async-contexts";
import { eventually } from "../../harness/eventually";
import { HttpCaller } from "../../harness/http-caller";
import { MemberCluster } from "../../harness/member-cluster";

jest.setTimeout(120_000);

const WITHIN = { withinMs: 30_000, everyMs: 200 };
/** Keys, values, passwords and errors have this text. */
const SECRET = "hush";

/** Runs `work` in the trace whose id has only this digit. */
function inTrace<T>(digit: string, work: () => T, traceFlags = 1): T {
  const span = { traceId: digit.repeat(32), spanId: "2".repeat(16), traceFlags };
  return context.with(trace.setSpanContext(ROOT_CONTEXT, span), work);
}

/** The attributes of OpenTelemetry's semantic conventions that are not deprecated. */
function conventionalNames(): string[] {
  const directory = dirname(require.resolve("@opentelemetry/semantic-conventions"));
  return ["stable", "experimental"]
    .flatMap((part) => readFileSync(join(directory, `${part}_attributes.d.cts`), "utf8").split("/**"))
    .flatMap((entry) =>
      entry.includes("@deprecated") ? [] : (/const ATTR_\w+: "(.+)"/.exec(entry)?.[1] ?? []),
    );
}

describe("an application with OpenTelemetry", () => {
  const owned = new AsyncDisposableStack();
  const own: ReadableSpan[] = [];
  let collector: TraceCollector;
  let members: MemberCluster;
  let client: QuorateClient;

  const connect = async (options: Partial<ConnectOptions> = {}): Promise<QuorateClient> => {
    const servers = members.planOf("m1").natsUrl;
    return owned.use(
      await QuorateClient.connect({
        servers,
        cluster: members.name,
        timeoutMs: 30_000,
        name: "shop",
        ...options,
      }),
    );
  };
  const ownIn = (digit: string, name: string): ReadableSpan[] =>
    own.filter((span) => span.spanContext().traceId === digit.repeat(32) && span.name.startsWith(name));
  const childOf = (parent: ReadableSpan | undefined): Promise<ExportedSpan> =>
    eventually(`the child of ${parent?.name}`, WITHIN, () =>
      collector.spans.find(({ parentId }) => parentId === parent!.spanContext().spanId),
    );
  /** Spans are exported in order, so all earlier ones have come once that of a new read has. */
  const exported = async (): Promise<ExportedSpan[]> => {
    await inTrace("f", () => client.get("mark"));
    await childOf(ownIn("f", "kv.range").at(-1));
    return collector.spans.filter(({ traceId }) => traceId !== "f".repeat(32));
  };

  beforeAll(async () => {
    const nothing = (): Promise<void> => Promise.resolve();
    const recorder = {
      onStart: () => undefined,
      onEnd: (span: ReadableSpan) => void own.push(span),
      forceFlush: nothing,
      shutdown: nothing,
    };
    context.setGlobalContextManager(asyncContexts());
    trace.setGlobalTracerProvider(new TracerProvider({ spanProcessors: [recorder] }));
    owned.defer(() => [context, trace].forEach((api) => api.disable()));
    collector = owned.use(await TraceCollector.start());
    const environment = { OTEL_EXPORTER_OTLP_ENDPOINT: collector.url, OTEL_BSP_SCHEDULE_DELAY: "100" };
    members = owned.use(await MemberCluster.plan({ members: 1, environment, flags: ["--bcrypt-cost=4"] }));
    members.start("m1");
    await members.leader();
    client = await connect();
  });
  afterAll(() => owned.disposeAsync());

  it("causes no span anywhere in a trace that it has not sampled", async () => {
    const before = await exported();
    const work = async (): Promise<void> => {
      await using unsampled = await connect();
      await using watch = unsampled.watch(prefix(SECRET));
      await watch.started;
      await Promise.all(Array.from({ length: 50 }, () => unsampled.put(SECRET, SECRET)));
      await using lease = await unsampled.lease(60);
      await unsampled.keepAliveOnce(lease.id);
      await using _lock = await (await unsampled.session()).mutex(SECRET).lock();
      const queue = unsampled.queue("quiet");
      await queue.add(SECRET);
      await (await queue.take()).finish();
      const headers = { traceparent: `00-${"1".repeat(32)}-${"2".repeat(16)}-00` };
      await new HttpCaller(members.planOf("m1").address).post(
        "/v3/lock/lock",
        { name: "YQ==", lease: `${lease.id}` },
        headers,
      );
    };
    await inTrace("1", work, 0);
    expect((await exported()).slice(before.length)).toEqual([]);
    expect(own).toEqual(ownIn("f", ""));
  });

  it("gets a client span for each call of a batch, above the gateway's span with the same revision", async () => {
    const results = await inTrace("3", () =>
      Promise.all(["a", "b"].map((key) => client.put(SECRET + key, SECRET))),
    );
    const spans = ownIn("3", `kv.put ${members.name}`);
    for (const [at, { header }] of results.entries()) {
      const attributes = {
        "db.system.name": "quorate",
        "db.namespace": members.name,
        "db.operation.name": "kv.put",
        "quorate.revision": header.revision,
      };
      expect([spans[at]!.kind, spans[at]!.attributes]).toEqual([SpanKind.CLIENT, attributes]);
      expect((await childOf(spans[at])).attributes).toEqual({
        ...attributes,
        "rpc.system.name": "nats",
        "rpc.method": "etcdserverpb.KV/Put",
        "rpc.status_code": "OK",
        "client.service.name": "shop",
      });
    }
  });

  it("continues the trace of a new watch in the fan-out", async () => {
    await using watch = inTrace("4", () => client.watch(SECRET));
    await watch.started;
    expect(await childOf(ownIn("4", "watch.create")[0])).toMatchObject({ name: "watch-fanout create" });
  });

  it("continues the trace of a watch in JSON in the fan-out", async () => {
    const plain = owned.adopt(await connectNats({ servers: members.planOf("m1").natsUrl }), (open) =>
      open.close(),
    );
    const traceId = "8".repeat(32);
    const headers = natsHeaders();
    headers.set("Content-Type", "text/json");
    headers.set("traceparent", `00-${traceId}-${"2".repeat(16)}-01`);
    await plain.request(`quorate.${members.name}.watch.create`, JSON.stringify({ key: SECRET }), {
      headers,
      timeout: WITHIN.withinMs,
    });
    const span = await eventually("its span", WITHIN, () =>
      collector.spans.find((each) => each.traceId === traceId),
    );
    expect(span.name).toBe("watch-fanout create");
  });

  it("links each run of a job to its add", async () => {
    await inTrace("5", () => client.queue("mails").add(SECRET, { id: SECRET, delayMs: 1 }));
    await using worker = await connect();
    const queue = worker.queue("mails");
    await (await queue.take()).giveBack();
    const stop = new AbortController();
    let active: unknown;
    await queue.work(
      ({ attempt }) => {
        if (attempt === 2) throw new RangeError(SECRET);
        active = trace.getActiveSpan();
        stop.abort();
      },
      { signal: stop.signal, retryDelayMs: 1, onError: () => undefined },
    );
    const [add] = ownIn("5", "add mails");
    const runs = ownIn("5", "process mails");
    expect(add!.kind).toBe(SpanKind.PRODUCER);
    expect(runs.map(({ attributes }) => attributes["error.type"])).toEqual([
      "failed",
      "RangeError",
      undefined,
    ]);
    for (const { kind, links, attributes } of runs) {
      expect([kind, links[0]?.context.spanId]).toEqual([SpanKind.CONSUMER, add!.spanContext().spanId]);
      expect(attributes["messaging.message.id"]).toMatch(add!.attributes["messaging.message.id"] as string);
    }
    expect(active).toBe(runs[2]);
    expect(runs[1]!.events).toMatchObject([
      {
        name: "exception",
        attributes: {
          "exception.type": "RangeError",
          "exception.stacktrace": expect.stringMatching(/^ +at .*application-traces/) as string,
        },
      },
    ]);
  });

  it("gets from a failed job's span to the job, and has no traces of the worker's own requests", async () => {
    await using worker = await connect({ traceErrors: true });
    const queue = worker.queue("reports", { attemptsMax: 1, onDead: () => undefined });
    const first = own.length;
    const stop = new AbortController();
    const fail = (): Promise<never> => Promise.reject(new Error("no printer"));
    const working = queue.work(fail, { signal: stop.signal, onError: () => stop.abort() });
    await inTrace("8", () => client.queue("reports").add(SECRET, { id: SECRET, delayMs: 50 }));
    await working;
    const roots = own.slice(first).filter(({ parentSpanContext }) => parentSpanContext === undefined);
    expect(roots.map(({ name }) => name)).toEqual([]);

    const [{ attributes, events }] = ownIn("8", "process reports") as [(typeof own)[number]];
    expect(events[0]?.attributes).toMatchObject({ "exception.message": "no printer" });
    expect(await queue.get(attributes["messaging.message.id"] as string)).toMatchObject({
      id: SECRET,
      state: "dead",
    });
  });

  it("sees keys in its own spans if it asks for them", async () => {
    const open = await connect({ traceKeys: true });
    await inTrace("6", () => Promise.all([open.put("shown", SECRET), open.create("made", SECRET)]));
    expect(ownIn("6", "kv.").map(({ attributes }) => attributes["quorate.key"])).toEqual(["shown", "made"]);
  });

  it("sees who was refused, and why", async () => {
    await client.quotas.set({ prefix: `${SECRET}/` }, { keys: 1 });
    await client.put(`${SECRET}/1`, "");
    for (const user of ["root", "ann"]) await client.auth.addUser(user, SECRET);
    await client.auth.grantRole("root", "root");
    await client.auth.enable();
    for (const [user, status, type] of [
      ["root", "RESOURCE_EXHAUSTED", "quota-exceeded"],
      ["ann", "PERMISSION_DENIED", "permission-denied"],
      [undefined, "INVALID_ARGUMENT", "user-name-empty"],
    ]) {
      const caller = user === undefined ? client : await connect({ credentials: { user, password: SECRET } });
      const error = (await inTrace("7", () => caller.put(`${SECRET}/2`, SECRET)).catch(
        (thrown: unknown) => thrown,
      )) as QuorateError;
      const span = ownIn("7", "kv.put").at(-1)!;
      const named = user === undefined ? {} : { "user.name": user };
      expect(span.status.code).toBe(SpanStatusCode.ERROR);
      expect(span.attributes).toMatchObject({ ...named, "error.type": error.code });
      expect(await childOf(span)).toMatchObject({
        status: "error",
        attributes: { ...named, "error.type": type, "rpc.status_code": status },
      });
    }
  });

  it("has found no key, value or password in a span, and only current names of the conventions", () => {
    const spans = [
      ...collector.spans,
      ...own.map(({ name, attributes, status, events }) => ({ name, attributes, status, events })),
    ];
    expect(spans.filter((span) => JSON.stringify(span).includes(SECRET))).toEqual([]);
    const known = new Set(conventionalNames());
    const used = new Set(spans.flatMap(({ attributes }) => Object.keys(attributes)));
    expect(used).toContain("client.port");
    expect([...used].filter((name) => !known.has(name) && !/^(quorate|raft|watch)\./.test(name))).toEqual([]);
  });
});
