import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { decodeUtf8, utf8 } from "@quorate/base";
import { headerOf } from "@quorate/transport";
import { RecipeHarness } from "../../../testing/recipe-harness";
import { NO_LOGIN } from "../../../testing/test-methods";
import { natsMethods } from "./api-methods";
import { NatsApi } from "./nats-api";

/** The recipes wait 5 s for a response, and ask again after a pause. */
const REPEAT_MS = 5100;
const HOURS = Number(process.env["RECIPE_HOURS"] ?? 0.5);
const METHODS = ["lock.lock", "election.campaign"];
/**
 * What the counter, the configuration, the worker and the registry ask of a gateway. Their watches go to a
 * fan-out.
 */
const OTHER_CALLS = [
  [
    "kv.txn",
    {
      compare: [{ key: "visits", target: "MOD", mod_revision: 1 }],
      success: [{ request_put: { key: "visits" } }],
    },
  ],
  ["kv.deleterange", { key: "visits/call" }],
  ["kv.range", { key: "config/", range_end: "config0" }],
  ["kv.txn", { success: [{ request_range: { key: "work/ready/", range_end: "work/ready0" } }] }],
  ["lease.keepalive", { ID: 2 }],
] as const;

function liveHeapBytes(): number {
  setFlagsFromString("--expose-gc");
  runInNewContext("gc()");
  setFlagsFromString("--no-expose-gc");
  return process.memoryUsage().heapUsed;
}

/** A gateway, and a plain NATS client that sends no deadline. The lease 1 holds a lock and leads. */
async function start() {
  const bench = new RecipeHarness();
  const { gateway, transport, subjects, network } = bench.parts;
  void new NatsApi(transport, {}, subjects, natsMethods(gateway, NO_LOGIN, 1000), () => undefined).start();
  const client = network.connect("client");
  /** The calls without a response, by their reply subjects. */
  const open = new Set<string>();
  const responses = new Map<string, string>();
  client.subscribe("_INBOX.client.*", ({ subject, headers, payload }) => {
    open.delete(subject);
    responses.set(subject, headerOf(headers, "nats-service-error") ?? decodeUtf8(payload));
  });
  let calls = 0;
  const send = (method: string, fields: object): string => {
    const reply = `_INBOX.client.${(calls += 1)}`;
    open.add(reply);
    const request = utf8(JSON.stringify(fields));
    client.publish(`quorate.c1.${method}`, request, { reply, headers: { "Content-Type": "text/json" } });
    return reply;
  };
  const call = (method: string, lease: number): string => send(method, { name: method, lease });
  for (const lease of [1n, 2n, 3n]) await bench.grant(lease);
  for (const method of METHODS) call(method, 1);
  await bench.advance();
  return { bench, call, send, open, responseBudget: responses };
}

describe("a standby that repeats its call over NATS", () => {
  it("keeps its place, with a level number of watchers and calls", async () => {
    const { bench, call, open, responseBudget: responses } = await start();
    const { gateway, nodes } = bench.parts;
    for (const lease of [2, 3]) {
      for (const method of METHODS) call(method, lease);
      await bench.advance();
    }
    const { revision } = bench.store;
    let last: string[] = [];
    for (let at = 0; at < 100 * REPEAT_MS; at += REPEAT_MS) {
      nodes[0].leads(5);
      last = METHODS.map((method) => call(method, 2));
      await bench.advance(8);
      bench.time.advance(REPEAT_MS - 8);
    }
    expect([gateway.watch.watcherCount, bench.store.fanout!.hub.watcherCount, open.size]).toEqual([8, 8, 34]);
    expect(bench.store.revision).toBe(revision);
    await bench.revoke(1n);
    await bench.advance();
    expect(last.map((reply) => responses.get(reply))).toEqual([
      expect.stringContaining('"key":"lock.lock/2"'),
      expect.stringContaining('"key":"election.campaign/2"'),
    ]);
    await bench.revoke(3n);
    await bench.advance();
    expect([gateway.watch.watcherCount, open.size, gateway.recipeCalls.idle]).toEqual([0, 0, true]);
  });

  // RECIPE_HOURS=24 plays a whole day, which takes a minute.
  it(
    `holds no more after ${HOURS} h beside the calls of all other recipes than after two minutes`,
    async () => {
      const { bench, call, send, open, responseBudget: responses } = await start();
      const { gateway, nodes } = bench.parts;
      const levels = new Set<string>();
      const heapBytes: number[] = [];
      const rounds = Math.ceil((HOURS * 3600_000) / REPEAT_MS);
      for (let round = 0; round < rounds; round += 1) {
        nodes[0].leads(5);
        for (const method of METHODS) call(method, 2);
        const others = OTHER_CALLS.map(([method, request]) => send(method, request));
        await bench.advance(8);
        for (const reply of others) expect(responses.get(reply)).toMatch(/^\{/);
        bench.time.advance(REPEAT_MS - 8);
        responses.clear();
        // The stand-ins record every request.
        for (const { proposals, backlogs, reads, leaseRequests: leaseAsks } of nodes)
          for (const records of [proposals, backlogs, reads, leaseAsks]) records.length = 0;
        bench.store.fanout!.requestedRevisions.length = 0;
        if (round * REPEAT_MS > 120_000)
          levels.add(`${gateway.watch.watcherCount} watchers, ${open.size} calls`);
        if (round === Math.floor(rounds / 2) || round === rounds - 1) heapBytes.push(liveHeapBytes());
      }
      expect([...levels].slice(0, 2)).toEqual(["4 watchers, 32 calls"]);
      expect(heapBytes[1]! - heapBytes[0]!).toBeLessThan(2 * 1024 * 1024);
    },
    60_000 * (1 + HOURS),
  );

  it("answers the earlier call too, whose caller may still wait", async () => {
    const { bench, call, responseBudget: responses } = await start();
    const replies = [call("lock.lock", 2), call("lock.lock", 2)];
    await bench.advance();
    await bench.revoke(1n);
    await bench.advance();
    for (const reply of replies) expect(responses.get(reply)).toContain('"key":"lock.lock/2"');
  });
});
