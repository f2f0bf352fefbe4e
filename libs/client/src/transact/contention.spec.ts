import { RecipeBench } from "../../testing/recipe-bench";
import type { TransactOptions } from "./transact";

/**
 * One client whose random pauses are as long as they can be. It has won once, with a commit of about 10 ms.
 */
async function unluckyClient() {
  const bench = new RecipeBench();
  const setDelay = (ms: number): void =>
    bench.network.faults.setEverywhere({ delayMs: { min: ms, max: ms } });
  let ids = 0n;
  const client = bench.client("unlucky", { randomId: () => ((ids += 1n) << 16n) | 0xffffn });

  /**
   * Runs a call that loses `losses` times. The cluster holds each lost commit up for `heldMs`.
   *
   * @returns The time from each loss to the next attempt, with the round trips.
   */
  async function pausesOf(
    { losses = 1, heldMs = 0, key = "n", onAttempt = (): unknown => undefined },
    options: TransactOptions = {},
  ) {
    const pauses: number[] = [];
    let lostAt: number | undefined;
    await client.transact(async (tx) => {
      onAttempt();
      if (lostAt !== undefined) pauses.push(bench.time.now() - lostAt);
      await tx.get(key);
      tx.put(key, "mine");
      if (pauses.length === losses) return;
      await client.put(key, "theirs");
      lostAt = bench.time.now() + heldMs;
      bench.network.faults.clogOneWay("unlucky", "cluster", lostAt);
    }, options);
    return pauses;
  }

  setDelay(5);
  // The first commit also takes the lease of its marker.
  for (let call = 0; call < 2; call += 1) await bench.settled(pausesOf({ losses: 0 }));
  const backoffs = async (...call: Parameters<typeof pausesOf>): Promise<boolean[]> =>
    (await bench.settled(pausesOf(...call))).map((ms) => ms > 100);
  return { bench, setDelay, pausesOf, backoffs };
}

describe("a call that loses to another writer", () => {
  it("tries again at once after its first loss, and backs off after the next", async () => {
    const { backoffs } = await unluckyClient();
    expect(await backoffs({ losses: 1 })).toEqual([false]);
    expect(await backoffs({ losses: 3 })).toEqual([false, true, true]);
  });

  it("backs off from the first loss on, until a call has won without a backoff", async () => {
    const { backoffs } = await unluckyClient();
    await backoffs({ losses: 2 });
    expect(await backoffs({ losses: 1 })).toEqual([true]);
    expect(await backoffs({ losses: 1 })).toEqual([true]);
    await backoffs({ losses: 0 });
    expect(await backoffs({ losses: 1 })).toEqual([false]);
  });

  it("reserves its key with the fourth loss, though it has skipped a backoff", async () => {
    const { bench, backoffs } = await unluckyClient();
    const isReserved: boolean[] = [];
    const onAttempt = () => isReserved.push(bench.cluster.keys.some((key) => key.includes("/reserved/")));
    expect(await backoffs({ losses: 4, onAttempt })).toEqual([false, true, true, false]);
    expect(isReserved).toEqual([false, false, false, false, true]);
  });

  it("backs off if it has lost to a reservation", async () => {
    const { bench, backoffs } = await unluckyClient();
    const rival = bench.client("rival");
    const reserving = rival.transact(async (tx) => {
      if (bench.cluster.keys.some((key) => key.includes("/reserved/"))) throw new RangeError("reserved");
      tx.put("n", `${(await tx.get("n"))?.text}`);
      await rival.put("n", "theirs");
    });
    await expect(bench.settled(reserving)).rejects.toThrow("reserved");
    expect(await backoffs({ losses: 1 })).toEqual([true]);
  });

  it("always backs off if its attempts are limited", async () => {
    const { backoffs } = await unluckyClient();
    expect(await backoffs({ losses: 1 }, { attemptsMax: 2 })).toEqual([true]);
  });

  it("counts commits that have waited for the same election as twice as slow as the one before", async () => {
    const { bench, pausesOf } = await unluckyClient();
    const calls = ["a", "b", "c"].map((key) => pausesOf({ heldMs: 900, key }, { attemptsMax: 2 }));
    const pauses = (await bench.settled(Promise.all(calls))).flat();
    // 16 commits of 20 ms, and the response's way.
    expect(pauses.map((ms) => ms > 320 && ms < 400)).toEqual([true, true, true]);
  });

  it("backs off longer if commits stay slow", async () => {
    const { bench, setDelay, pausesOf } = await unluckyClient();
    setDelay(50);
    await bench.settled(pausesOf({ losses: 0 }));
    const [pauseMs] = await bench.settled(pausesOf({}, { attemptsMax: 2 }));
    expect(pauseMs).toBeGreaterThan(1600);
  });
});
