import type { KeyValue } from "../values/key-value";
import { RecipeBench } from "../../testing/recipe-bench";
import { ClaimLostError } from "./claim";
import type { Election } from "./election";

/** Collects the leaders that an observer sees. */
function observe(
  election: Election,
  signal: AbortSignal,
): { readonly seen: string[]; readonly end: Promise<void> } {
  const seen: string[] = [];
  const end = (async () => {
    for await (const leader of election.observe({ signal })) seen.push(described(leader));
  })();
  return { seen, end };
}

function described({ keyText, text }: KeyValue): string {
  return `${keyText}=${text}`;
}

describe("Election", () => {
  it("has one leader at a time, whose value every client can read", async () => {
    const bench = new RecipeBench();
    const [one, two] = [bench.client("one").election("head"), bench.client("two").election("head")];
    expect(await bench.settled(one.leader())).toBeUndefined();
    const first = await bench.settled(one.campaign("one:80"));
    const campaigning = two.campaign("two:80");
    await bench.pass(100);
    expect(described((await bench.settled(two.leader()))!)).toBe("head/a1=one:80");
    await bench.settled(first.resign());
    const second = await bench.settled(campaigning);
    expect(described((await bench.settled(one.leader()))!)).toBe("head/a2=two:80");
    expect(second.fencingToken).toBeGreaterThan(first.fencingToken);
  });

  it("lets only the current leader proclaim a value", async () => {
    const bench = new RecipeBench();
    const client = bench.client("one");
    const election = client.election("head");
    const leadership = await bench.settled(election.campaign("starting"));
    await bench.settled(leadership.proclaim("ready"));
    const leader = await bench.settled(election.leader());
    expect(leader).toMatchObject({ text: "ready", createRevision: leadership.fencingToken, lease: 0xa1n });
    bench.cluster.revoke(leadership.leaseId);
    const proclaiming = leadership.proclaim("still here");
    await expect(bench.settled(proclaiming)).rejects.toBeInstanceOf(ClaimLostError);
    expect(leadership.lost.aborted).toBe(true);
    expect(bench.cluster.keys).toEqual([]);
  });

  it("shows observers the current leader, its new values and the next leaders", async () => {
    const bench = new RecipeBench();
    const [one, two] = [bench.client("one").election("head"), bench.client("two").election("head")];
    const abort = new AbortController();
    const early = observe(bench.client("three").election("head"), abort.signal);
    await bench.pass(100);
    expect(early.seen).toEqual([]);
    const first = await bench.settled(one.campaign("1"));
    const campaigning = two.campaign("2");
    await bench.pass(100);
    await bench.settled(first.proclaim("1 ready"));
    const late = observe(bench.client("four").election("head"), abort.signal);
    await bench.pass(100);
    await bench.settled(first.resign());
    await bench.settled(campaigning);
    await bench.pass(100);
    expect(early.seen).toEqual(["head/a1=1", "head/a1=1 ready", "head/a2=2"]);
    expect(late.seen).toEqual(["head/a1=1 ready", "head/a2=2"]);
    abort.abort();
    await bench.settled(Promise.all([early.end, late.end]));
  });

  it("shows observers a leader that resigned at once", async () => {
    const bench = new RecipeBench();
    const client = bench.client("one");
    const abort = new AbortController();
    const { seen, end } = observe(bench.client("two").election("head"), abort.signal);
    await bench.pass(100);
    const { id: lease } = await bench.settled(client.grantLease(60));
    await bench.settled(Promise.all([client.put("head/a1", "short", { lease }), client.delete("head/a1")]));
    await bench.settled(client.election("head").campaign("next"));
    await bench.pass(100);
    expect(seen).toEqual(["head/a1=short", "head/a2=next"]);
    abort.abort();
    await bench.settled(end);
  });

  it("tells observers when nobody leads, and takes neither data nor a nested election for a leader", async () => {
    const bench = new RecipeBench();
    const [client, seen] = [bench.client("one"), [] as string[]];
    const election = client.election("head");
    void (async () => {
      for await (const { text } of election.observe({ onNoLeader: () => seen.push("nobody") }))
        seen.push(text);
    })();
    await bench.pass(50);
    await bench.settled(client.put("head/1", "data"));
    await bench.settled(client.election("head/eu").campaign("nested"));
    expect(await bench.settled(election.leader())).toBeUndefined();
    const leadership = await bench.settled(election.campaign("own"));
    expect((await bench.settled(election.leader()))?.text).toBe("own");
    await bench.pass(50);
    await bench.settled(leadership.resign());
    await bench.pass(50);
    expect(seen).toEqual(["nobody", "own", "nobody"]);
  });

  it("continues to observe after a compaction, and shows no value twice", async () => {
    const bench = new RecipeBench();
    const leadership = await bench.settled(bench.client("one").election("head").campaign("1"));
    const abort = new AbortController();
    bench.cluster.compactsAfterBatch = true;
    const { seen, end } = observe(bench.client("two").election("head"), abort.signal);
    await bench.pass(100);
    bench.cluster.compactsAfterBatch = false;
    await bench.settled(leadership.proclaim("1 ready"));
    await bench.pass(100);
    expect(seen).toEqual(["head/a1=1", "head/a1=1 ready"]);
    abort.abort();
    await bench.settled(end);
  });

  it("stops observing when the client is closed, also without a leader", async () => {
    const bench = new RecipeBench();
    const client = bench.client("one");
    const { seen, end } = observe(client.election("head"), new AbortController().signal);
    await bench.pass(100);
    await bench.settled(client.close());
    await bench.settled(end);
    expect(seen).toEqual([]);
  });

  it("elects the next leader when the old one is cut off for its TTL, and aborts `lost`", async () => {
    const bench = new RecipeBench();
    const [one, two] = [
      bench.client("one").election("head", { ttlSeconds: 3 }),
      bench.client("two").election("head"),
    ];
    const first = await bench.settled(one.campaign("1"));
    const campaigning = two.campaign("2");
    await bench.pass(100);
    bench.network.faults.cut("one", "cluster");
    const lostAt = new Promise<number>((resolve) => {
      first.lost.addEventListener("abort", () => resolve(bench.time.now()));
    });
    await bench.settled(campaigning);
    expect(await lostAt).toBeLessThanOrEqual(bench.time.now());
    expect(first.lost.reason).toBeInstanceOf(ClaimLostError);
  });
});
