import { InformerBench } from "../../testing/informer-bench";
import { InformerFullError, type Informer } from "./informer";

const contentOf = (informer: Informer<string>): Record<string, string> =>
  Object.fromEntries(Array.from(informer.entries(), ({ keyText, value }) => [keyText, value]));

describe("Informer", () => {
  it("caches the range, keeps it up to date and sends events", async () => {
    const bench = new InformerBench();
    bench.store.fanout(1);
    bench.store.put("/a", "1"); // revision 2
    bench.store.put("other", "x");
    await using informer = bench.informer();
    const events = informer.events();
    expect(informer.revision).toBe(0);
    await bench.settled(informer.synced);
    expect(informer.revision).toBe(3);
    expect(informer.get("/a")).toMatchObject({ keyText: "/a", value: "1", modRevision: 2, version: 1 });
    bench.store.put("/a", "2");
    bench.store.put("/b", "3");
    bench.store.delete("/a");
    bench.store.put("other", "y");
    expect(await bench.nextEvents(events, 4)).toEqual(["+/a=1@2", "~/a=1>2@4", "+/b=3@5", "-/a=2@6"]);
    expect(contentOf(informer)).toEqual({ "/b": "3" });
    expect(informer.revision).toBe(6);
  });

  it("refuses reads until it has listed the range, and stays readable after its close", async () => {
    const bench = new InformerBench();
    bench.store.fanout(1);
    bench.store.put("/a", "1");
    const [informer, closedEarly] = [bench.informer(), bench.informer()];
    const expectRefusals = (early: Informer<string>): void => {
      const reads = [() => early.get("/a"), () => early.look("/a"), () => early.size];
      for (const read of [...reads, () => [...early.entries()], () => [...early.invalid()]])
        expect(read).toThrow("Await informer.synced");
    };
    expectRefusals(informer);
    await closedEarly.close();
    await bench.settled(informer.synced);
    await informer.close();
    expect(contentOf(informer)).toEqual({ "/a": "1" });
    expectRefusals(closedEarly);
  });

  it("reads a long list in pages at one revision, and misses no change in between", async () => {
    const bench = new InformerBench();
    bench.store.fanout(1);
    for (let at = 0; at < 5; at += 1) bench.store.put(`/${at}`, "old");
    bench.store.afterRange = () => {
      bench.store.put(`/${bench.store.ranges.length}`, "new"); // before or after the pages read so far
    };
    await using informer = bench.informer({ pageKeys: 2 });
    const events = informer.events();
    await bench.settled(informer.synced);
    expect(bench.store.ranges).toEqual([
      { revision: 0, limit: 2 },
      { revision: 6, limit: 2 },
      { revision: 6, limit: 2 },
    ]);
    expect(await bench.nextEvents(events, 8)).toEqual([
      ...["+/0=old@2", "+/1=old@3", "+/2=old@4", "+/3=old@5", "+/4=old@6"],
      ...["~/1=old>new@7", "~/2=old>new@8", "~/3=old>new@9"],
    ]);
  });

  it("starts its list again if the revision is compacted between two pages", async () => {
    const bench = new InformerBench();
    bench.store.fanout(1);
    for (let at = 0; at < 5; at += 1) bench.store.put(`/${at}`, "old");
    let compactions = 0;
    bench.store.afterRange = () => {
      compactions += 1;
      bench.store.put("/0", `${compactions}`);
      if (compactions <= 2) bench.store.compact();
    };
    await using informer = bench.informer({ pageKeys: 2 });
    const events = informer.events();
    await bench.settled(informer.synced);
    expect(bench.store.ranges.map(({ revision }) => revision)).toEqual([0, 6, 0, 7, 0, 8, 8]);
    expect((await bench.nextEvents(events, 6)).at(0)).toBe("+/0=2@8");
    await bench.settled(informer.waitFor(bench.store.revision));
    expect(informer.get("/0")?.value).toBe(`${compactions}`);
  });

  it("requests smaller pages after a timeout", async () => {
    const bench = new InformerBench();
    bench.store.fanout(1);
    for (let at = 0; at < 40; at += 1) bench.store.put(`/${at}`, "large");
    bench.store.responseKeysMax = 20;
    await using informer = bench.informer({ pageKeys: 64 });
    await bench.settled(informer.synced);
    expect(bench.store.ranges.map(({ limit }) => limit)).toEqual([64, 32, 16, 16, 16]);
    expect(informer.size).toBe(40);
  });

  it("sends missed changes as normal events after a compaction", async () => {
    const bench = new InformerBench();
    const first = bench.store.fanout(1);
    for (const key of ["/again", "/changed", "/gone", "/same"]) bench.store.put(key, "1");
    await using informer = bench.informer();
    const events = informer.events();
    await bench.nextEvents(events, 4);
    bench.store.forget(first);
    bench.network.crash("fanout1");
    bench.store.delete("/again"); // revision 6
    bench.store.put("/changed", "2");
    bench.store.delete("/gone");
    bench.store.put("/again", "2");
    bench.store.put("/brief", "x");
    bench.store.delete("/brief"); // 11
    bench.store.compact();
    bench.store.fanout(2);
    bench.store.put("/after", "3");
    const received = await bench.nextEvents(events, 5);
    expect(received).toEqual([
      "-/gone=1@12",
      "+/after=3@12",
      "-/again=1@8",
      "+/again=2@9",
      "~/changed=1>2@7",
    ]);
    bench.store.put("/same", "2");
    expect(await bench.next(events)).toBe("~/same=1>2@13");
  });

  it("continues with another fan-out without a new list", async () => {
    const bench = new InformerBench();
    const first = bench.store.fanout(1);
    bench.store.put("/a", "1");
    await using informer = bench.informer();
    const events = informer.events();
    await bench.next(events);
    await bench.settled(informer.waitFor(2));
    bench.store.forget(first);
    bench.network.crash("fanout1");
    bench.store.delete("/a");
    bench.store.put("/a", "2");
    bench.store.fanout(2);
    expect(await bench.nextEvents(events, 2)).toEqual(["-/a=1@3", "+/a=2@4"]);
    expect(bench.store.ranges).toHaveLength(1);
  });

  it("applies a large transaction as a whole even if it comes in parts", async () => {
    const bench = new InformerBench();
    const first = bench.store.fanout(1);
    bench.store.put("/0", "1");
    await using informer = bench.informer();
    const events = informer.events();
    await bench.next(events);
    bench.store.forget(first);
    bench.network.crash("fanout1");
    bench.store.partEventsMax = 2;
    const value = "v".repeat(600_000); // two of them fill the window, so that the parts don't come at once
    bench.store.commit({ "/0": value, "/1": value, "/2": value, "/3": value, "/4": value });
    const sizes: number[] = [];
    bench.store.beforeHistory = () => void sizes.push(informer.size);
    bench.store.fanout(2);
    await bench.next(events);
    expect([sizes, informer.size]).toEqual([[1, 1, 1], 5]);
  });

  it("shows the whole transaction to a listener at its first event", async () => {
    const bench = new InformerBench();
    bench.store.fanout(1);
    await using informer = bench.informer();
    const events = informer.events();
    await bench.settled(informer.synced);
    bench.store.commit({ "/a": "1", "/b": "1" });
    expect(await bench.next(events)).toBe("+/a=1@2");
    expect(contentOf(informer)).toEqual({ "/a": "1", "/b": "1" });
  });

  it("repeats its list while the cluster is unavailable", async () => {
    const bench = new InformerBench();
    bench.store.put("/a", "1");
    bench.network.faults.cutOneWay("client", "gateway");
    await using informer = bench.informer();
    await bench.pass(5000);
    expect(informer.revision).toBe(0);
    bench.network.faults.mendOneWay("client", "gateway");
    await bench.settled(informer.synced);
    expect(contentOf(informer)).toEqual({ "/a": "1" });
  });
});

describe("Informer.waitFor", () => {
  it("lets a writer read its own write, also outside the range", async () => {
    const bench = new InformerBench();
    bench.store.fanout(1);
    await using informer = bench.informer();
    await bench.settled(informer.waitFor(1)); // before the first list
    await bench.settled(informer.waitFor(bench.store.put("/a", "1")));
    expect(informer.get("/a")?.value).toBe("1");
    // Outside the range, so without an event.
    await bench.settled(informer.waitFor(bench.store.put("other", "1")));
    expect(informer.revision).toBe(3);
  });

  it("waits while its fan-out is gone or behind, with one progress request at a time", async () => {
    const bench = new InformerBench();
    const first = bench.store.fanout(1);
    await using informer = bench.informer();
    await bench.settled(informer.synced);
    bench.store.forget(first); // it gets no events but still answers
    const revision = bench.store.put("/a", "1");
    let isReached = false;
    const waiting = informer.waitFor(revision).then(() => (isReached = true));
    await bench.pass(3000);
    bench.network.crash("fanout1");
    await bench.pass(30_000);
    expect(isReached).toBe(false);
    const second = bench.store.fanout(2);
    await bench.settled(waiting);
    expect(informer.get("/a")?.value).toBe("1");
    const { controls } = second;
    await bench.pass(10_000);
    expect(second.controls - controls).toBeLessThan(15); // only heartbeats, no progress requests
  });

  it("rejects with its signal's reason or the informer's error", async () => {
    const bench = new InformerBench();
    bench.store.fanout(1);
    const informer = bench.informer();
    const abort = new AbortController();
    const failures = [informer.waitFor(9, { signal: abort.signal }), informer.waitFor(9)].map((waiting) =>
      waiting.catch(String),
    );
    await bench.settled(informer.synced);
    abort.abort(new Error("no more patience"));
    expect(await bench.settled(failures[0]!)).toBe("Error: no more patience");
    await informer.close();
    expect(await bench.settled(failures[1]!)).toBe("QuorateError: the informer was closed");
    await expect(informer.waitFor(9)).rejects.toMatchObject({ code: "CANCELLED" });
    await informer.waitFor(1);
  });
});

describe("Informer with an invalid value", () => {
  it("drops only that key, and adds it again when it is valid", async () => {
    const bench = new InformerBench();
    bench.store.fanout(1);
    bench.store.put("/a", "1");
    bench.store.put("/b", "?");
    await using informer = bench.informer();
    const events = informer.events();
    bench.store.put("/c", "?");
    expect(await bench.nextEvents(events, 3)).toEqual(["+/a=1@2", "!/b=@3", "!/c=@4"]);
    bench.store.put("/a", "?");
    bench.store.put("/b", "2");
    bench.store.delete("/c");
    bench.store.put("/d", "4");
    expect(await bench.nextEvents(events, 4)).toEqual(["!/a=1@5", "+/b=2@6", "-/c=@7", "+/d=4@8"]);
    expect(contentOf(informer)).toEqual({ "/b": "2", "/d": "4" });
    expect(informer.get("/a")).toBeUndefined();
    expect(informer.look("/a")).toMatchObject({ isValid: false, modRevision: 5 });
    expect([...informer.invalid()]).toMatchObject([
      { keyText: "/a", modRevision: 5, error: new TypeError("what?") },
    ]);
  });
});

describe("Informer.events", () => {
  it("starts with the cached keys for each listener", async () => {
    const bench = new InformerBench();
    bench.store.fanout(1);
    bench.store.put("/a", "1");
    await using informer = bench.informer();
    const early = informer.events();
    await bench.settled(informer.synced);
    bench.store.put("/a", "2");
    await bench.settled(informer.waitFor(3));
    const late = informer.events();
    bench.store.put("/b", "3");
    expect(await bench.nextEvents(early, 3)).toEqual(["+/a=1@2", "~/a=1>2@3", "+/b=3@4"]);
    expect(await bench.nextEvents(late, 2)).toEqual(["+/a=2@3", "+/b=3@4"]);
  });

  it("joins the changes of a key for a slow listener, without delaying others", async () => {
    const bench = new InformerBench();
    bench.store.fanout(1);
    await using informer = bench.informer({ pendingMax: 2 });
    const events = informer.events();
    await bench.settled(informer.synced);
    for (let at = 0; at < 100; at += 1) bench.store.put("/a", `${at}`); // revisions 2 to 101
    bench.store.put("/b", "brief");
    bench.store.delete("/b");
    bench.store.put("/c", "1");
    bench.store.delete("/a");
    bench.store.put("/a", "again"); // 106
    await bench.settled(informer.waitFor(bench.store.revision));
    expect(contentOf(informer)).toEqual({ "/a": "again", "/c": "1" });
    expect(await bench.nextEvents(events, 5)).toEqual([
      ...["+/a=0@2", "~/a=0>1@3"], // one by one
      ...["-/a=1@105", "+/a=again@106", "+/c=1@104"], // joined
    ]);
    bench.store.put("/c", "2");
    expect(await bench.next(events)).toBe("~/c=1>2@107");
  });

  it("ends with its loop, its informer and its client", async () => {
    const bench = new InformerBench();
    bench.store.fanout(1);
    bench.store.put("/a", "1");
    const informer = bench.informer();
    await bench.settled(informer.synced);
    const [left, waiting] = [informer.events(), informer.events()];
    for await (const event of left) {
      expect(event.type).toBe("added");
      break;
    }
    expect(await bench.next(left)).toBe("end");
    await bench.next(waiting);
    const last = waiting.next();
    await bench.settled(bench.client.close());
    expect(await bench.settled(last)).toEqual({ done: true, value: undefined });
    expect(informer.isEnded).toBe(true);
    expect(informer.get("/a")?.value).toBe("1");
    expect(await bench.nextEvents(informer.events(), 2)).toEqual(["+/a=1@2", "end"]);
    await expect(bench.informer().synced).rejects.toThrow("closed");
  });

  it("ends at once if the signal was aborted before", async () => {
    const bench = new InformerBench();
    const informer = bench.informer({ signal: AbortSignal.abort() });
    expect(informer.isEnded).toBe(true);
    await expect(informer.synced).rejects.toMatchObject({ code: "CANCELLED" });
  });

  it("throws the informer's error once when there are too many keys", async () => {
    const bench = new InformerBench();
    bench.store.fanout(1);
    for (const key of ["/a", "/b"]) bench.store.put(key, "1");
    const small = bench.informer({ keysMax: 1 });
    await expect(bench.settled(small.synced)).rejects.toBeInstanceOf(InformerFullError);
    const informer = bench.informer({ keysMax: 2 });
    const events = informer.events();
    await bench.nextEvents(events, 2);
    bench.store.put("/c", "1");
    expect(await bench.next(events)).toBe("+/c=1@4");
    await expect(bench.next(events)).rejects.toBeInstanceOf(InformerFullError);
    for (const read of [
      () => informer.get("/a"),
      () => informer.size,
      () => contentOf(informer),
      () => [...informer.invalid()],
    ])
      expect(read).toThrow(InformerFullError);
    for (const read of [informer.waitFor(1), informer.events().next()])
      await expect(read).rejects.toBeInstanceOf(InformerFullError);
    expect(await bench.next(events)).toBe("end");
  });
});
