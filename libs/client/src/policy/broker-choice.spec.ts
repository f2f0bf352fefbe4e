import { PolicyBench } from "../../testing/policy-bench";

const puts = (bench: PolicyBench, count: number, timeoutMs?: number, prefix = "k") =>
  Promise.allSettled(
    Array.from({ length: count }, (_, at) => bench.client.put(`${prefix}${at}`, "v", { timeoutMs })),
  );
const outcomes = (results: PromiseSettledResult<unknown>[]) => [
  ...new Set(
    results.map((result) =>
      result.status === "fulfilled" ? "ok" : (result.reason as { outcome: string }).outcome,
    ),
  ),
];

describe("a client whose member has lost the quorum", () => {
  it("takes its waiting writes to a member that serves, past one that doesn't", async () => {
    const bench = new PolicyBench(3);
    bench.members[0].state = bench.members[1]!.state = "leaderless";

    expect(outcomes(await bench.settled(puts(bench, 20)))).toEqual(["ok"]);

    expect(bench.time.now()).toBeLessThan(3000);
    expect(bench.cluster.keys).toHaveLength(20);
    expect(bench.openConnections).toBe(1);
  });

  it("moves although the member doesn't know of the loss, and repeats reads but no writes", async () => {
    const bench = new PolicyBench(2);
    bench.members[0].state = "stalled";

    const results = await bench.settled(
      Promise.allSettled([bench.client.get("k"), bench.client.put("k", "v", { timeoutMs: 60_000 })]),
    );

    expect(results).toMatchObject([
      { status: "fulfilled" },
      { reason: { code: "UNAVAILABLE", outcome: "unknown" } },
    ]);
    expect(bench.time.now()).toBeLessThan(2900);
    expect(bench.cluster.keys).toEqual([]);
    expect(bench.openConnections).toBe(1);
  });

  it("doesn't let writes of other keys wait behind those that are stuck at the former member", async () => {
    const bench = new PolicyBench(2);
    bench.members[0].state = "stalled";
    void puts(bench, 2048);
    while (bench.choice.transport.moves === 0) await bench.pass(5);

    expect(outcomes(await bench.settled(puts(bench, 100, 100, "other")))).toEqual(["ok"]);
  });

  it("keeps its lease, although it makes no other calls", async () => {
    const bench = new PolicyBench(2);
    const lease = await bench.settled(bench.client.lease(5));
    bench.members[0].state = "stalled";

    await bench.pass(15_000);

    expect(lease.lost.aborted).toBe(false);
  });

  it("still gets the responses to its writes if the former member was only slow", async () => {
    const bench = new PolicyBench(2);
    bench.members[0].state = "stalled";
    bench.time.setTimer(2500, () => bench.members[0].recover());

    expect(outcomes(await bench.settled(puts(bench, 20)))).toEqual(["ok"]);

    expect([bench.choice.transport.moves, bench.openConnections]).toEqual([1, 1]);
  });

  it("stays for serializable reads", async () => {
    const bench = new PolicyBench(2);
    bench.members[0].callMs = 3000;

    await bench.settled(bench.client.get("k", { serializable: true }));

    expect([bench.connections.length, bench.members[0].calls]).toEqual([1, 1]);
  });
});

describe("a client of a cluster without quorum", () => {
  it("fails its writes as definite, sends few requests, and stops searching when no call waits", async () => {
    const bench = new PolicyBench(3);
    for (const member of bench.members) member.state = "leaderless";

    const results = await bench.settled(puts(bench, 1000));

    expect(outcomes(results)).toEqual(["definite"]);
    expect(results[0]).toMatchObject({
      reason: { code: "DEADLINE_EXCEEDED", message: expect.stringContaining("no leader") as string },
    });
    expect(bench.members.reduce((sum, { calls }) => sum + calls, 0)).toBeLessThan(1030);
    await bench.pass(11_000);
    expect([bench.choice.transport.moves, bench.openConnections]).toEqual([0, 1]);
  });

  it("stays at its member when the quorum is back, and sends what has waited at once", async () => {
    const bench = new PolicyBench(3);
    for (const member of bench.members) member.state = "leaderless";
    bench.time.setTimer(3000, () => bench.members.toReversed().forEach((member) => member.recover()));

    expect(outcomes(await bench.settled(puts(bench, 20)))).toEqual(["ok"]);

    expect(bench.time.now()).toBeLessThan(3100);
    expect([bench.choice.transport.moves, bench.openConnections]).toEqual([0, 1]);
  });

  it("writes at once when the quorum has come back long after its last call", async () => {
    const bench = new PolicyBench();
    bench.members[0].state = "leaderless";
    await bench.settled(puts(bench, 1));
    await bench.pass(15_000);
    bench.members[0].recover();

    expect(outcomes(await bench.settled(puts(bench, 5, 100)))).toEqual(["ok"]);
  });

  it("closes all its connections when it is closed during the search", async () => {
    const bench = new PolicyBench(3);
    for (const member of bench.members) member.state = "leaderless";
    const results = puts(bench, 1);
    await bench.pass(2500);
    expect(bench.openConnections).toBe(3);

    await bench.settled(bench.client.close());

    await bench.settled(results);
    expect(bench.openConnections).toBe(0);
  });
});

describe("a client whose broker answers no ping", () => {
  function freeze(bench: PolicyBench): void {
    const { current } = bench.choice;
    bench.members[0].state = "stalled";
    bench.unreachable.add(bench.members[0]);
    current.transport.flush = () => new Promise(() => undefined);
    bench.choice.silent(current);
  }

  it("keeps the connection if there is no other broker", async () => {
    const bench = new PolicyBench(1);
    freeze(bench);
    bench.time.setTimer(4500, () => bench.members[0].recover());

    expect(outcomes(await bench.settled(puts(bench, 20)))).toEqual(["ok"]);
  });

  it("moves to any other, even without a leader there", async () => {
    const bench = new PolicyBench(2);
    bench.members[1]!.state = "leaderless";
    freeze(bench);

    await bench.pass(1000);

    expect([bench.choice.transport.moves, bench.openConnections]).toEqual([1, 1]);
  });
});
