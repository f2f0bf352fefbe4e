import { setTimeout as pause } from "node:timers/promises";
import { randomPick, seededPrng } from "@quorate/base";
import { QuorateClient } from "@quorate/client";
import type { StreamId } from "@quorate/watch";
import { Subjects } from "@quorate/wire";
import { connect as connectToBroker } from "nats";
import { encodeWatchOpen, parseClusterName } from "@quorate/protocol";

import { etcdMethods } from "../../harness/etcd-client";
import { eventually } from "../../harness/eventually";
import { MemberCluster } from "../../harness/member-cluster";
import { keyOf, MemoryLoad } from "../../harness/memory-load";
import { serviceMain } from "../../harness/repository";
import { ControlGroup } from "./control-group";
import { drawRequest, METHODS, type Target } from "./costly-requests";

const LIMIT_MIB = 384;
const SEED = Number(process.env["QUORATE_SEED"] ?? 1);
const KINDS = [
  { prefix: "costly/large/", keys: 120, valueBytes: 1_000_000, lease: 1 },
  { prefix: "costly/many/", keys: 20_000, valueBytes: 500, lease: 2 },
];
const CALLERS = 250;
/** The callers of a flood give up after this time. */
const FLOOD_MS = 3000;
const WITHIN_MS = 120_000;
/** Methods with many fields are drawn more often. */
const ROUNDS: Record<string, number> = { Range: 3, Txn: 4, Watch: 2 };
const INVALID_ARGUMENT = 3;

jest.setTimeout(600_000);

// Goal: no client gets a member killed, or another client refused. Method: the kernel limits the member, and
// a bystander puts all the time.
describe(`a member in a control group of ${LIMIT_MIB} MiB, seed ${SEED}`, () => {
  let cleanUp: AsyncDisposableStack;
  let group: ControlGroup;
  let cluster: MemberCluster;
  let load: MemoryLoad;
  const connect = () => new MemoryLoad(`http://${cluster.planOf("m1").address}`);

  beforeEach(async () => {
    cleanUp = new AsyncDisposableStack();
    group = cleanUp.use(new ControlGroup(LIMIT_MIB));
    const program = serviceMain("quorate", process.env["QUORATE_PROGRAM"]);
    cluster = cleanUp.use(await MemberCluster.plan({ members: 1, program }));
    await start();
  });

  afterEach(() => cleanUp.disposeAsync());

  it.each([...METHODS.keys()])("survives small requests to %s, alone and many at once", async (name) => {
    const prng = seededPrng(SEED);
    const { path, requestSerialize } = METHODS.get(name)!;
    for (const kind of KINDS)
      for (let round = 0; round < (ROUNDS[name] ?? 1); round += 1)
        for (const callers of [1, CALLERS]) {
          const keys = callers === 1 ? kind.keys : randomPick(prng, [kind.keys, Math.ceil(kind.keys / 120)]);
          const request = drawRequest(name, { ...(await fill(kind)), keys }, prng);
          await besideBystander(`${callers} × ${name} of ${keys} keys ${textOf(request)}`, async () => {
            using flood = connect();
            const calls = flood.flood(path, requestSerialize(request), callers, FLOOD_MS);
            if (name === "Watch") await load.call(etcdMethods.leaseRevoke, { ID: kind.lease });
            // The first caller may delete a key whose value the others want to keep. Only a request that
            // nobody can send is at fault.
            expect((await calls).filter((code) => code === INVALID_ARGUMENT).length).toBeLessThan(callers);
          });
        }
  });

  it.each([
    { what: "watchers", watchers: 5000, keyBytes: 20 },
    { what: "watchers of long keys", watchers: 20, keyBytes: 200_000 },
    { what: "watchers on many streams at once", watchers: 1000, keyBytes: 20, streams: CALLERS },
    { what: "streams", watchers: 1, keyBytes: 20 },
  ])(
    "refuses $what before they fill it, and still lets another client watch",
    async ({ what, watchers, keyBytes, streams = 1 }) => {
      await fill(KINDS[0]!);
      await besideBystander(what, async () => {
        using flood = connect();
        let refusal;
        while (refusal === undefined)
          refusal = (
            await Promise.all(Array.from({ length: streams }, () => flood.watch(watchers, keyBytes)))
          ).find(Boolean);
        expect(refusal).toContain("too many watchers and streams");
        expect(await load.watch(10, 20)).toBeUndefined();
      });
      await eventually(
        "room for watchers",
        { withinMs: WITHIN_MS },
        async () => (await load.watch(5000, 20)) === undefined,
      );
    },
  );

  it("serves as many watches of the client library as fit, and refuses the others", async () => {
    await fill(KINDS[0]!);
    await besideBystander("watches of the library", async () => {
      await using client = await QuorateClient.connect({ servers: cluster.planOf("m1").natsUrl });
      const watches = Array.from({ length: 40_000 }, (_, at) => client.watch(`key/${at}`));
      // A stream whose heartbeats come late loses its place to a waiting one. So every watch may start once,
      // and be refused only later.
      const firsts = watches.map((watch) => watch.next());
      const refusals = new Set<string>();
      for (const first of firsts) first.catch((error: unknown) => refusals.add(String(error)));
      await Promise.allSettled(watches.map(({ started }) => started));
      await eventually("a refusal", { withinMs: 2 * WITHIN_MS }, () => refusals.size > 0);
      expect([...refusals]).toEqual([expect.stringContaining("too many watchers and streams")]);
      expect(watches.filter(({ isEnded }) => !isEnded).length).toBeGreaterThan(10_000);
      const served = watches.findIndex(({ isEnded }) => !isEnded);
      await client.put(`key/${served}`, "value");
      expect((await firsts[served]!).value).toMatchObject({ type: "put" });
    });
  });

  it("survives an application that opens watches as fast as the broker takes them", async () => {
    await fill(KINDS[0]!);
    await besideBystander("requests for watches", async () => {
      const { natsUrl } = cluster.planOf("m1");
      await using client = await QuorateClient.connect({ servers: natsUrl });
      const broker = await connectToBroker({ servers: natsUrl });
      cleanUp.defer(() => broker.close());
      const subject = new Subjects(parseClusterName(client.cluster)).api("watch", "create");
      const open = { deliver: "_INBOX.flood", windowBytes: 1024, commands: [], parts: true };
      for (let stream = 1n; stream <= 1_000_000n; stream += 1n) {
        broker.publish(subject, encodeWatchOpen({ ...open, stream: stream as StreamId }), {
          reply: "_INBOX.flood",
        });
        if (stream % 10_000n === 0n) await broker.flush();
      }
    });
  });

  it("answers messages of the client library whose small calls return 120 MB each", async () => {
    const { prefix, keys, valueBytes } = KINDS[0]!;
    await fill(KINDS[0]!);
    await besideBystander("batches with large answers", async () => {
      await using client = await QuorateClient.connect({
        servers: cluster.planOf("m1").natsUrl,
        timeoutMs: WITHIN_MS,
      });
      for (let round = 0; round < 3; round += 1) {
        const puts = Array.from({ length: keys }, (_, at) =>
          client.put(keyOf(prefix, at), "", { ignoreValue: true, ignoreLease: true, previous: true }),
        );
        const sizes = (await Promise.all(puts)).map(({ previous }) => previous?.value.length);
        expect(sizes).toEqual(Array(keys).fill(valueBytes));
      }
    });
  });

  it("sends a revision of 120 MB to watchers, as one answer and in fragments", async () => {
    const { prefix, keys, lease } = await fill(KINDS[0]!);
    await besideBystander("a large revision", async () => {
      const { header } = await load.call(etcdMethods.leaseRevoke, { ID: lease });
      const range = { key: keyOf(prefix, 0), rangeEnd: keyOf(prefix, keys) };
      const watch = (fragment: boolean) =>
        load.readEvents({ ...range, startRevision: header!.revision!, prevKv: true, fragment }, keys);
      const [first, second, fragments] = await Promise.all([false, false, true].map(watch));
      expect([first, second]).toEqual([[keys], [keys]]);
      expect(fragments!.length).toBeGreaterThanOrEqual(keys / 2);
    });
  });

  it("lists 300 MB of keys of one lease, and deletes them in a transaction that puts one of them", async () => {
    const [prefix, keys] = ["long/".padEnd(1000, "k"), 300_000];
    await load.call(etcdMethods.leaseGrant, { ID: 3, TTL: 3600 });
    await load.write(prefix, keys, 0, 100, 3);
    await besideBystander("the keys of a lease", async () => {
      expect((await load.call(etcdMethods.leaseTimeToLive, { ID: 3, keys: true })).keys).toHaveLength(keys);
    });
    const key = keyOf(prefix, 0);
    const success = [{ requestPut: { key } }, { requestDeleteRange: { key, rangeEnd: Buffer.of(0) } }];
    // The deletion may take longer than the gateway waits for it.
    await load.call(etcdMethods.txn, { success }).catch(() => undefined);
    await eventually("the deletion", { withinMs: WITHIN_MS }, async () => {
      const range = { key, rangeEnd: Buffer.of(0), countOnly: true };
      return Number((await load.call(etcdMethods.range, range)).count) === 0;
    });
    expect(group.kills).toBe(0);
  });

  it("refuses leases before they fill it, lists them, and starts again with them", async () => {
    await fill(KINDS[0]!);
    await besideBystander("leases", async () => {
      await expect(load.grantLeases(Infinity, CALLERS)).rejects.toThrow("too many leases");
      await load.flood(etcdMethods.leases.path, new Uint8Array(0), CALLERS, FLOOD_MS);
    });
    await cluster.kill("m1");
    await start();
    expect(Number((await load.call(etcdMethods.leaseTimeToLive, { ID: 1 })).TTL)).toBeGreaterThan(0);
    expect(group.kills).toBe(0);
  });

  async function start(): Promise<void> {
    group.spawnInside(() => cluster.start("m1"));
    await cluster.leader();
    load = cleanUp.use(connect());
  }

  /** Writes the keys that are missing, with their lease. */
  async function fill({ prefix, keys, valueBytes, lease }: (typeof KINDS)[number]): Promise<Target> {
    const count = () =>
      load.call(etcdMethods.range, { key: keyOf(prefix, 0), rangeEnd: keyOf(prefix, keys), countOnly: true });
    const before = await count();
    const { TTL } = await load.call(etcdMethods.leaseTimeToLive, { ID: lease });
    if (Number(TTL) < 0) await load.call(etcdMethods.leaseGrant, { ID: lease, TTL: 3600 });
    await load.write(prefix, keys - Number(before.count), valueBytes, valueBytes > 100_000 ? 4 : 100, lease);
    return {
      prefix,
      keys,
      lease,
      revisions: [Number(before.header!.revision), Number((await count()).header!.revision)],
    };
  }

  async function besideBystander(what: string, work: () => Promise<void>): Promise<void> {
    using bystander = connect();
    let [isDone, longestMs] = [false, 0];
    const putAgain = async (): Promise<void> => {
      do {
        await pause(20);
        const startedAt = performance.now();
        await bystander.write("bystander/", 1, 10, 1);
        longestMs = Math.max(longestMs, performance.now() - startedAt);
      } while (!isDone);
    };
    const outcomes = await Promise.allSettled([work().finally(() => (isDone = true)), putAgain()]);
    process.stderr.write(`longest put ${longestMs.toFixed(0)} ms beside ${what}\n`);
    const failures = outcomes.flatMap((one) => (one.status === "rejected" ? [String(one.reason)] : []));
    expect({ what, kills: group.kills, refused: bystander.refused, failures }).toEqual({
      what,
      kills: 0,
      refused: 0,
      failures: [],
    });
  }
});

function textOf(request: object): string {
  const shown = (name: string, value: unknown) =>
    /^(key|rangeEnd|failure)$/.test(name) || !value ? undefined : value;
  return JSON.stringify(request, shown).slice(0, 250);
}
