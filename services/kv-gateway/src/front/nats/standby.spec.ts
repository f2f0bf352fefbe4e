import { textOf, utf8 } from "@quorate/base";
import { headerOf } from "@quorate/transport";
import { v3electionpb, v3lockpb } from "@quorate/wire";
import type { Deletions } from "../../api/recipes/deletions";
import { ElectionApi, type ElectionApiDependencies } from "../../api/recipes/election-api";
import { LockApi } from "../../api/recipes/lock-api";
import { untilOver } from "../../api/recipes/recipe-store";
import { RecipeBench } from "../../../testing/recipe-bench";
import { natsMethods } from "./api-methods";
import { NatsApi } from "./nats-api";

/** The recipes wait 5 s for an answer, and ask again after a pause. */
const REPEAT_MS = 5100;
const DAY_MS = 24 * 3600 * 1000;
const METHODS = ["lock.lock", "election.campaign"];

/** A gateway, and a plain NATS client that sends no deadline. The lease 1 holds a lock and leads. */
async function start() {
  const bench = new RecipeBench();
  const { gateway, transport, subjects, network } = bench.parts;
  void new NatsApi(transport, {}, subjects, natsMethods(gateway, undefined, 1000), () => undefined).start();
  const client = network.connect("client");
  /** The calls without an answer, by their reply subjects. */
  const open = new Set<string>();
  const answers = new Map<string, string>();
  client.subscribe("_INBOX.client.*", ({ subject, headers, payload }) => {
    open.delete(subject);
    answers.set(subject, headerOf(headers, "nats-service-error") ?? textOf(payload));
  });
  let calls = 0;
  const call = (method: string, lease: number): string => {
    const reply = `_INBOX.client.${(calls += 1)}`;
    open.add(reply);
    const request = utf8(JSON.stringify({ name: method, lease }));
    client.publish(`quorate.c1.${method}`, request, { reply, headers: { "Content-Type": "text/json" } });
    return reply;
  };
  for (const lease of [1n, 2n, 3n]) await bench.grant(lease);
  for (const method of METHODS) call(method, 1);
  await bench.pass();
  return { bench, call, open, answers };
}

describe("a standby that repeats its call over NATS", () => {
  it("keeps its place, with a level number of watchers and calls", async () => {
    const { bench, call, open, answers } = await start();
    const { gateway, nodes } = bench.parts;
    for (const lease of [2, 3]) {
      for (const method of METHODS) call(method, lease);
      await bench.pass();
    }
    const { revision } = bench.store;
    let last: string[] = [];
    for (let at = 0; at < 100 * REPEAT_MS; at += REPEAT_MS) {
      nodes[0].leads(5);
      last = METHODS.map((method) => call(method, 2));
      await bench.pass(8);
      bench.time.advance(REPEAT_MS - 8);
    }
    expect([gateway.watch.watcherCount, bench.store.fanout!.hub.watcherCount, open.size]).toEqual([8, 8, 34]);
    expect(bench.store.revision).toBe(revision);
    await bench.revoke(1n);
    await bench.pass();
    expect(last.map((reply) => answers.get(reply))).toEqual([
      expect.stringContaining('"key":"lock.lock/2"'),
      expect.stringContaining('"key":"election.campaign/2"'),
    ]);
    await bench.revoke(3n);
    await bench.pass();
    expect([gateway.watch.watcherCount, open.size, gateway.recipeCalls.idle]).toEqual([0, 0, true]);
  });

  // With the broker, the members and the fan-out of the test above, a day takes a minute.
  it("holds no more after a day than after two minutes", async () => {
    const { time, parts } = new RecipeBench();
    const { recipeCalls: calls } = parts.gateway;
    const held = { watchers: 0, callers: 0 };
    const range = (createRevision: number) => ({
      kind: "range",
      keyValues: [{ key: utf8("k"), value: utf8(""), createRevision }],
    });
    const header = { revision: 3 };
    const store = {
      write: () => Promise.resolve({ header, succeeded: false, results: [range(3), range(2)] }),
      read: () => Promise.resolve({ header, succeeded: true, results: [range(2)] }),
    };
    const untilAny: Deletions["untilAny"] = (keys, _from, signal) =>
      untilOver(signal, () => {
        held.watchers += keys.length;
        return () => (held.watchers -= keys.length);
      });
    const afterwards = jest.fn();
    const recipes = {
      calls,
      store,
      deletions: { untilAny },
      afterwards,
    } as unknown as ElectionApiDependencies;
    const request = { name: utf8("n"), lease: 2 };
    const standbys = [
      [new LockApi(recipes).lock, v3lockpb.LockRequest.encode(request).finish()],
      [new ElectionApi(recipes).campaign, v3electionpb.CampaignRequest.encode(request).finish()],
    ] as const;
    const context = {
      timeoutMs: Infinity,
      requireLeader: false,
      client: { protocol: "nats", address: "a" },
    } as const;
    const levels = new Set<string>();
    for (let at = 0; at < DAY_MS; at += REPEAT_MS) {
      for (const [method, bytes] of standbys) {
        held.callers += 1;
        method(bytes, context, () => (held.callers -= 1));
      }
      for (let turn = 0; turn < 12; turn += 1) await Promise.resolve();
      time.advance(REPEAT_MS);
      if (at > 120_000) levels.add(`${held.watchers} watchers, ${held.callers} callers`);
    }
    expect([...levels].slice(0, 2)).toEqual(["4 watchers, 32 callers"]);
    expect(afterwards).not.toHaveBeenCalled();
  }, 60_000);

  it("answers the earlier call too, whose caller may still wait", async () => {
    const { bench, call, answers } = await start();
    const replies = [call("lock.lock", 2), call("lock.lock", 2)];
    await bench.pass();
    await bench.revoke(1n);
    await bench.pass();
    for (const reply of replies) expect(answers.get(reply)).toContain('"key":"lock.lock/2"');
  });
});
