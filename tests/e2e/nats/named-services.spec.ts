import { join } from "node:path";
import { context, ROOT_CONTEXT, trace } from "@opentelemetry/api";
import { inTraceOf, prefix, QuorateClient, type Traced } from "@quorate/client";
import type { Overview } from "@quorate/inspection";
import { TraceCollector } from "@quorate/testing";
import { connect, headers } from "nats";

import { asyncContexts } from "../../harness/async-contexts";
import { run } from "../../harness/child-process";
import { eventually } from "../../harness/eventually";
import { HttpCaller } from "../../harness/http-caller";
import { MemberCluster } from "../../harness/member-cluster";
import { nodeExecutable, serviceMain } from "../../harness/repository";

jest.setTimeout(90_000);

const WITHIN = { withinMs: 30_000, everyMs: 200 };
const WRITERS_SPAN = "2".repeat(16);

/** Runs `work` in the trace whose id has only this digit. */
function inTrace<T>(digit: string, work: () => T, traceFlags = 1): T {
  const span = { traceId: digit.repeat(32), spanId: WRITERS_SPAN, traceFlags };
  return context.with(trace.setSpanContext(ROOT_CONTEXT, span), work);
}

const activeDigit = (): string | undefined => trace.getActiveSpan()?.spanContext().traceId[0];

describe("services on the brokers of three members", () => {
  const cleanUp = new AsyncDisposableStack();
  let members: MemberCluster;
  let collector: TraceCollector;
  let orders: QuorateClient;
  let mailer: QuorateClient;

  const clientAt = async (member: string, name: string): Promise<QuorateClient> => {
    const servers = members.planOf(member).natsUrl;
    return cleanUp.use(
      await QuorateClient.connect({ servers, cluster: members.name, name, timeoutMs: 30_000 }),
    );
  };
  const quorate = async (...words: readonly string[]): Promise<string> => {
    const all = [serviceMain("quorate"), ...words, "--data-dir", members.planOf("m1").dataDir];
    return (await run(nodeExecutable, all, { timeoutMs: 30_000 })).stdout;
  };
  const overview = async (): Promise<Overview> => {
    const { json } = await new HttpCaller(members.planOf("m1").address).post("/v3/inspection/overview", {});
    return JSON.parse((json as { json: string }).json) as Overview;
  };
  const metricsOf = async (member: string): Promise<string> =>
    (await fetch(`http://${members.planOf(member).address}/metrics`)).text();

  beforeAll(async () => {
    context.setGlobalContextManager(asyncContexts());
    cleanUp.defer(() => context.disable());
    collector = cleanUp.use(await TraceCollector.start());
    const environment = {
      OTEL_EXPORTER_OTLP_ENDPOINT: collector.url,
      OTEL_BSP_SCHEDULE_DELAY: "100",
      OTEL_TRACES_SAMPLER: "parentbased_always_off",
    };
    members = cleanUp.use(await MemberCluster.plan({ members: 3, environment }));
    for (const name of members.initialMembers)
      members.start(name, "--audit-log", join(members.planOf(name).dataDir, "..", `${name}.audit`));
    await members.leader();
    orders = await clientAt("m1", "orders");
    const connection = await connect({ servers: members.planOf("m2").natsUrl, name: "mailer ü" });
    cleanUp.defer(() => connection.close());
    mailer = cleanUp.use(
      await QuorateClient.connect({ connection, cluster: members.name, timeoutMs: 30_000 }),
    );
    await eventually("the newest cluster version", WITHIN, async () => {
      return (await overview()).members.every(({ state }) => (state?.clusterVersion ?? 0) >= 9);
    });
  });
  afterAll(() => cleanUp.disposeAsync());

  it("are known by name in top, the metrics and the audit log, with their watchers", async () => {
    const second = await clientAt("m3", "orders");
    const odd = await clientAt("m3", "a\r\n<b>");
    await using stack = new AsyncDisposableStack();
    for (const client of [orders, second, mailer]) await stack.use(client.watch(["a", "b"])).started;
    const plain = stack.adopt(await connect({ servers: members.planOf("m3").natsUrl }), (opened) =>
      opened.close(),
    );
    const named = headers();
    named.set("Content-Type", "text/json");
    named.set("quorate-service", "in Python");
    plain.subscribe("_INBOX.plain.1");
    plain.publish(`quorate.${members.name}.watch.create`, '{"key":"a"}', {
      reply: "_INBOX.plain.1",
      headers: named,
    });
    await plain.request(`quorate.${members.name}.kv.put`, '{"key":"named"}', {
      headers: named,
      timeout: 30_000,
    });
    await odd.put("named", "");

    await eventually("the names", WITHIN, async () => {
      await Promise.all([orders, second, mailer].map((client) => client.get("a")));
      const { activity, natsWatchers } = (await overview()).details!;
      expect(natsWatchers).toEqual([
        { name: "orders", watchers: 4 },
        { name: "mailer ü", watchers: 2 },
        { name: "in Python", watchers: 1 },
      ]);
      expect(activity.rankings.connections.filter(({ name }) => name.startsWith("orders #"))).toHaveLength(2);
      expect(await quorate("top")).toMatch(/^SERVICE .*\norders +\d[^]*^mailer ü +\d[^]*^orders +4$/m);
      return true;
    });
    // The overview has the notes at all members. Metrics lack that of a fan-out which hasn't yet returned to
    // the leader.
    const metrics = await eventually("the notes of all fan-outs at the leader", WITHIN, async () => {
      const texts = await Promise.all(members.initialMembers.map(metricsOf));
      return texts.every((text) => text.includes("quorate_nats_watchers 7\n")) && texts;
    });
    for (const text of metrics) expect(text).toContain('quorate_service_watchers{service="orders"} 4\n');
    const watchers = metrics.map((text) =>
      Number(/^etcd_debugging_mvcc_watcher_total (\d+)$/m.exec(text)?.[1]),
    );
    expect(watchers.reduce((sum, count) => sum + count)).toBe(7);
    expect(metrics.join("")).toContain(
      'quorate_service_requests_total{service="in Python",kind="write"} 1\n',
    );
    expect(await quorate("audit", "--key", "named")).toMatch(/\(service in Python\).*\n.*\(service a___b_\)/);
  });

  it("continue the trace of each sampled write in the handlers of its watchers", async () => {
    await using watch = mailer.watch(prefix("t/"));
    await using informer = mailer.informer(prefix("t/"), { decode: ({ text }) => text });
    await Promise.all([watch.started, informer.synced]);
    const seen = { watch: [] as string[], informer: [] as string[], loop: [] as string[] };
    const note = async (list: string[], key: string): Promise<void> => {
      await Promise.resolve();
      list.push(`${key} ${activeDigit()}`);
    };
    void watch.forEach(async ({ keyValue }) => {
      if (keyValue.keyText === "t/a") await mailer.put("handled", "");
      await note(seen.watch, keyValue.keyText);
    });
    void informer.events().forEach(({ keyText }) => note(seen.informer, keyText));

    const { revision } = (await orders.put("t/gone", "")).header;
    await informer.waitFor(revision);
    // These share log entries. The transaction that writes nothing must lend its trace to no other write.
    await Promise.all([
      inTrace("a", () => orders.put("t/a", "")),
      orders.put("t/plain", ""),
      inTrace("f", () => orders.create("t/gone", "")).catch(() => undefined),
      inTrace("e", () => orders.put("t/unsampled", ""), 0),
      inTrace("b", () => Promise.all([orders.put("t/b1", ""), orders.put("t/b2", "")])),
      inTrace("c", () =>
        orders.transact(async (tx) => {
          for (const key of ["t/c1", "t/c2"]) tx.put(key, (await tx.get(key))?.text ?? "");
        }),
      ),
    ]);
    await inTrace("d", () => orders.delete("t/gone"));
    const expected = [
      "t/a a",
      "t/b1 b",
      "t/b2 b",
      "t/c1 c",
      "t/c2 c",
      "t/gone d",
      "t/gone undefined",
      "t/plain undefined",
      "t/unsampled undefined",
    ];

    // The fan-out of the third member has had no watcher so far.
    for await (const event of (await clientAt("m3", "late")).watch(prefix("t/"), {
      fromRevision: revision,
    })) {
      await inTraceOf(event satisfies Traced, () => note(seen.loop, event.keyValue.keyText));
      if (seen.loop.length === expected.length) break;
    }
    await eventually(
      "all events",
      WITHIN,
      () => seen.watch.length + seen.informer.length === 2 * expected.length,
    );
    expect([seen.watch.sort(), seen.informer.sort(), seen.loop.sort()]).toEqual([
      expected,
      expected,
      expected,
    ]);

    const puts = await eventually("the spans of both puts", WITHIN, () => {
      const spans = collector.spans.filter(({ traceId, name }) => traceId[0] === "a" && name === "kv.put");
      return spans.length === 2 && spans;
    });
    const written = puts.find(({ parentId }) => parentId === WRITERS_SPAN);
    expect(puts.find((span) => span !== written)?.parentId).toBe(written?.spanId);
  });

  it("continue the trace of a job in its worker, however long the job has waited", async () => {
    const jobs = orders.queue("mails");
    await inTrace("9", () => jobs.add("traced"));
    await jobs.add("plain");
    const seen: string[] = [];
    const stop = new AbortController();
    await mailer.queue("mails").work(
      ({ text }) => {
        if (seen.push(`${text} ${activeDigit()}`) === 2) stop.abort();
      },
      { signal: stop.signal },
    );
    expect(seen).toEqual(["traced 9", "plain undefined"]);
  });
});
