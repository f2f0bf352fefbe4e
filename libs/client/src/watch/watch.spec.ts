import { randomPick, seededPrng, VirtualTime } from "@quorate/base";
import type { Revision } from "@quorate/mvcc";
import { parseClusterName } from "@quorate/protocol";
import { serviceErrorHeaders } from "@quorate/transport";
import { MemoryNetwork } from "../../../transport/testing/memory-network";
import { Subjects } from "@quorate/wire";
import { statusOfCode } from "../errors";
import { operation } from "../kv/transaction";
import { prefix } from "../values/key-range";
import { QuorateClient } from "../quorate-client";
import { RecipeBench } from "../../testing/recipe-bench";
import { collectWarnings } from "../../testing/warnings";
import { ScriptedFanout } from "../../testing/scripted-fanout";
import { WatchCompactedError, type Watch } from "./watch";

const subjects = new Subjects(parseClusterName("test"));
class Bench {
  readonly time = new VirtualTime();
  readonly network = new MemoryNetwork({}, { clock: this.time, scheduler: this.time, prng: seededPrng(1) });
  #ids = 100n;
  readonly client = new QuorateClient(
    { cluster: "test" },
    {
      transport: this.network.connect("client"),
      clock: this.time,
      scheduler: this.time,
      randomId: () => (this.#ids += 1n),
    },
  );

  fanout(source: number, revision: number): ScriptedFanout {
    const transport = this.network.connect(`fanout${source}`);
    return new ScriptedFanout({ source, revision }, { transport, subjects });
  }

  /** Lets time pass until the promise has settled. */
  async settled<T>(promise: Promise<T>): Promise<T> {
    let isDone = false;
    const done = (): void => void (isDone = true);
    promise.then(done, done);
    for (let turn = 0; turn < 20_000 && !isDone; turn += 1) {
      await Promise.resolve();
      if (!isDone) this.time.advance(1);
    }
    return promise;
  }

  async next(watch: Watch): Promise<string> {
    const { value } = await this.settled(watch.next());
    return value === undefined ? "end" : `${value.keyValue.keyText}=${value.keyValue.text}@${value.revision}`;
  }
}

describe("QuorateClient.watch", () => {
  collectWarnings();

  it("gives each event a revision to resume from that misses nothing of its transaction", async () => {
    const bench = new RecipeBench();
    const client = bench.client("client");
    const { revision } = await bench.settled(
      client.txn().then(operation.put("k/1", ""), operation.put("k/2", "")).commit(),
    );
    await bench.settled(client.put("k/3", ""));
    const watch = client.watch(prefix("k/"), { fromRevision: revision });
    for (const ahead of [0, 1, 2])
      expect((await bench.settled(watch.next())).value?.resumeRevision).toBe(revision + ahead);
  });

  it("yields new events, and earlier ones with fromRevision", async () => {
    const bench = new Bench();
    const fanout = bench.fanout(1, 10);
    fanout.put("jobs/1", 11);
    const live = bench.client.watch(prefix("jobs/"));
    expect(await bench.settled(live.started)).toBe(11);
    const past = bench.client.watch(prefix("jobs/"), { fromRevision: 11, previous: true });
    const { value } = await bench.settled(past.next());
    expect(value).toMatchObject({ type: "put", revision: 11, isNew: false, previous: { text: "before" } });
    const waiting = live.next();
    fanout.put("other", 12);
    fanout.put("jobs/2", 13);
    expect((await bench.settled(waiting)).value).toMatchObject({ revision: 13, previous: undefined });
  });

  it("has only a few requests under way for thousands of watches, also if no response comes", async () => {
    const bench = new Bench();
    const fanout = bench.fanout(1, 10);
    [fanout.responsesOpen, fanout.deliversLate] = [false, true];
    const watches = Array.from({ length: 2000 }, (_, at) => bench.client.watch(`key${at}`));
    bench.time.advance(20);
    expect(fanout.requestedRevisions).toHaveLength(128);
    bench.time.advance(50);
    expect(fanout.requestedRevisions).toHaveLength(256);
    [fanout.responsesOpen, fanout.deliversLate] = [true, false];
    await bench.settled(Promise.all(watches.map(({ started }) => started)));
    bench.time.advance(2000);
    expect(fanout.requestedRevisions).toHaveLength(2000);
    fanout.put("key1999", 11);
    expect(await bench.next(watches[1999]!)).toBe("key1999=v11@11");
  });

  it("gives up a new watch after 10 s of refusals, however few, and goes on with one that has worked", async () => {
    const bench = new Bench();
    const { time, network, client } = bench;
    bench.fanout(1, 10);
    const working = client.watch("a");
    await bench.settled(working.started);
    network.crash("fanout1");
    const full = network.connect("full");
    const headers = serviceErrorHeaders({
      code: statusOfCode("RESOURCE_EXHAUSTED"),
      message: "full",
      unknownOutcome: false,
    });
    let responses = true;
    full.subscribe(subjects.api("watch", "create"), ({ reply }) => {
      if (responses) full.publish(reply!, new Uint8Array(), { headers });
    });
    const fresh = client.watch("b");
    time.advance(1100);
    responses = false;
    time.advance(11_000);
    expect(fresh.isEnded).toBe(false);
    responses = true;
    time.advance(2100);
    expect([fresh.isEnded, working.isEnded]).toEqual([true, false]);
    await expect(fresh.started).rejects.toThrow("full");
  });

  it("continues with another fan-out and misses nothing", async () => {
    const bench = new Bench();
    const first = bench.fanout(1, 10);
    const watch = bench.client.watch(prefix("a"));
    await bench.settled(watch.started);
    first.put("a1", 11);
    expect(await bench.next(watch)).toBe("a1=v11@11");
    bench.network.crash("fanout1");
    const second = bench.fanout(2, 11);
    second.put("a2", 12);
    second.put("a3", 13);
    expect(await bench.next(watch)).toBe("a2=v12@12");
    expect(await bench.next(watch)).toBe("a3=v13@13");
  });

  it("asks for all its ranges in one request, so that they start at the same revision", async () => {
    const bench = new Bench();
    const fanout = bench.fanout(1, 10);
    const watch = bench.client.watch(["a", "b", "c"]);
    await bench.settled(watch.started);
    expect(fanout.requestedRevisions).toEqual([[0, 0, 0]]);
    fanout.put("c", 11);
    expect(await bench.next(watch)).toBe("c=v11@11");
  });

  it("keeps several ranges in order for a slow loop, and leaves with the fan-out what exceeds its window", async () => {
    const bench = new RecipeBench();
    const [client, writer] = [bench.client("client"), bench.client("writer")];
    const watch = client.watch([prefix("a/"), prefix("c/")]);
    await bench.settled(watch.started);
    const prng = seededPrng(7);
    const expected: number[] = [];
    // 21 events fill the stream. The fan-out of this bench reads no history, so the rest must fit into its
    // memory.
    for (let at = 0; at < 36; at += 1) {
      const key = randomPick(prng, [`a/${at}`, `c/${at}`]);
      const { revision } = await bench.settled(writer.put(key, "x".repeat(50_000)));
      expected.push(revision);
    }
    await bench.pass(3000);
    expect(bench.cluster.fanout.hub.unsyncedCount).toBeGreaterThan(0);
    const got: number[] = [];
    while (got.length < expected.length) got.push((await bench.settled(watch.next())).value!.revision);
    expect(got).toEqual(expected);
  });

  it("notices a lost delivery and gets its events again", async () => {
    const bench = new Bench();
    const fanout = bench.fanout(1, 10);
    const watch = bench.client.watch(prefix("a"));
    await bench.settled(watch.started);
    bench.network.faults.cutOneWay("fanout1", "client");
    fanout.put("a1", 11);
    bench.time.advance(10);
    bench.network.faults.mendOneWay("fanout1", "client");
    fanout.put("a2", 12);
    expect([await bench.next(watch), await bench.next(watch)]).toEqual(["a1=v11@11", "a2=v12@12"]);
  });

  it("sends heartbeats even if the response to the open request was lost", async () => {
    const bench = new Bench();
    const fanout = bench.fanout(1, 10);
    fanout.responsesOpen = false;
    const watch = bench.client.watch(prefix("a"));
    await bench.settled(watch.started); // the delivery has shown which fan-out serves the stream
    bench.time.advance(60_000);
    expect(fanout.controls).toBeGreaterThan(20);
    await watch.return();
  });

  it("yields a transaction with more events than fit on the stack", async () => {
    const bench = new Bench();
    const fanout = bench.fanout(1, 10);
    await using watch = bench.client.watch(prefix("a"));
    await bench.settled(watch.started);
    fanout.put("a", 11, "v", 130_000);
    expect(await bench.next(watch)).toBe("a=v@11");
    for (let taken = 1; taken < 130_000; taken += 1) await watch.next();
    fanout.put("a", 12);
    expect(await bench.next(watch)).toBe("a=v12@12");
  });

  it("throws once after a compaction, and then has ended", async () => {
    const bench = new Bench();
    bench.fanout(1, 10).hub.compacted(8 as Revision);
    const watch = bench.client.watch(prefix("a"), { fromRevision: 5 });
    const error = await bench.settled(watch.next()).catch((reason: unknown) => reason);
    expect(error).toBeInstanceOf(WatchCompactedError);
    expect(error).toMatchObject({ code: "compacted", compactRevision: 8 });
    expect(await bench.next(watch)).toBe("end");
  });

  it("ends with its signal, its loop and its client, and closes its stream", async () => {
    const bench = new Bench();
    const fanout = bench.fanout(1, 10);
    const abort = new AbortController();
    const watches = [
      bench.client.watch(prefix("a"), { signal: abort.signal }),
      bench.client.watch(prefix("a")),
      bench.client.watch(prefix("a")),
    ] as const;
    for (const watch of watches) await bench.settled(watch.started);
    expect(fanout.hub.streamCount).toBe(3);
    const waiting = watches[0].next();
    abort.abort();
    expect(await bench.settled(waiting)).toEqual({ done: true, value: undefined });
    await bench.settled(watches[1].return());
    bench.time.advance(1);
    expect(fanout.hub.streamCount).toBe(1);
    await bench.settled(bench.client.close());
    expect(await bench.next(watches[2])).toBe("end");
    await expect(bench.client.watch(prefix("a")).next()).rejects.toThrow("closed");
    const aborted = new Bench().client.watch(prefix("a"), { signal: AbortSignal.abort() });
    expect(aborted.isEnded).toBe(true);
  });
});

describe("a new watch", () => {
  const warnings = collectWarnings();

  it.each([0, 1, 3])(
    "sees a put that its client makes next, if %d requests to open it are refused",
    async (losses) => {
      const bench = new RecipeBench();
      const client = bench.client("client");
      await bench.settled(client.put("k", "before"));
      let left = losses;
      bench.cluster.fanout.authErrorFor = () => (left-- > 0 ? "not yet" : undefined);
      const watch = client.watch("k");
      await bench.settled(client.put("k", "after"));
      expect((await bench.settled(watch.next())).value?.keyValue.text).toBe("after");
    },
  );

  it("doesn't keep a put waiting while no fan-out serves it, warns of that, and sees the put later", async () => {
    const bench = new RecipeBench();
    const client = bench.client("client");
    const open = jest.spyOn(bench.cluster.fanout.hub, "open").mockReturnValue();
    bench.cluster.fanout.responsesOpen = false;
    const watch = client.watch("k");
    await bench.settled(client.put("k", "after"));
    await bench.pass(15_000);
    expect(warnings()).toEqual([expect.stringContaining("A watch has not been served for 10 s")]);
    open.mockRestore();
    bench.cluster.fanout.responsesOpen = true;
    expect((await bench.settled(watch.next())).value?.keyValue.text).toBe("after");
  });

  it("fails with a refusal that lasts", async () => {
    const bench = new RecipeBench();
    bench.cluster.fanout.authErrorFor = () => "never";
    await expect(bench.settled(bench.client("client").watch("k").next())).rejects.toThrow("never");
  });
});
