import { LeaseLostError } from "../kv/lease";
import { ClaimLostError } from "../recipes/claim";
import { RecipeBench } from "../../testing/recipe-bench";

/** The keys but for the markers of writes. */
function keysOf(bench: RecipeBench): string[] {
  return bench.cluster.keys.filter((key) => !key.startsWith("quorate/"));
}

describe("Session", () => {
  it("takes many locks and leaderships with one lease, and releases them one by one", async () => {
    const bench = new RecipeBench();
    const session = await bench.settled(bench.client("a").session());
    expect(session.leaseId).toBe(0xa1n);
    const locks = await bench.settled(Promise.all(["x", "y"].map((name) => session.mutex(name).lock())));
    const leadership = await bench.settled(session.election("boss").campaign("me"));
    expect(keysOf(bench)).toEqual(["boss/a1-3", "x/a1-1", "y/a1-2"]);
    await bench.settled(leadership.proclaim("I"));
    await bench.settled(locks[0]!.unlock());
    expect(keysOf(bench)).toEqual(["boss/a1-3", "y/a1-2"]);
    expect([locks[0]!.isHeld, locks[1]!.isHeld, leadership.isHeld]).toEqual([false, true, true]);
    await bench.settled(session.close());
    expect(keysOf(bench)).toEqual([]);
    expect([locks[1]!.isHeld, leadership.lost.aborted, session.lost.aborted]).toEqual([false, true, false]);
  });

  it("excludes its own contenders for a lock, and those of others", async () => {
    const bench = new RecipeBench();
    const client = bench.client("a");
    const session = await bench.settled(client.session());
    const log: string[] = [];
    const contend = async (name: string, mutex: { lock: () => Promise<AsyncDisposable> }): Promise<void> => {
      await using _lock = await mutex.lock();
      log.push(`${name} in`);
      await new Promise<void>((resolve) => bench.time.setTimer(20, resolve));
      log.push(`${name} out`);
    };
    await bench.settled(
      Promise.all([
        contend("one", session.mutex("jobs")),
        contend("two", session.mutex("jobs")),
        contend("other", client.mutex("jobs")),
      ]),
    );
    for (let at = 0; at < log.length; at += 2) expect(log[at]).toBe(log[at + 1]!.replace("out", "in"));
    expect(log).toHaveLength(6);
  });

  it("tells each holder when it is lost", async () => {
    const bench = new RecipeBench();
    const session = await bench.settled(bench.client("a").session({ ttlSeconds: 3 }));
    const locks = await bench.settled(Promise.all(["x", "y"].map((name) => session.mutex(name).lock())));
    bench.cluster.revoke(session.leaseId);
    await bench.pass(1500);
    expect(session.lost.reason).toBeInstanceOf(LeaseLostError);
    for (const lock of locks) expect(lock.lost.reason).toBeInstanceOf(ClaimLostError);
    const late = session.mutex("z").lock();
    await expect(bench.settled(late)).rejects.toBeInstanceOf(ClaimLostError);
    await bench.settled(Promise.all(locks.map((lock) => lock.unlock())));
    await bench.settled(session.close());
  });

  it("tells each holder when the cluster can't be reached for one TTL", async () => {
    const bench = new RecipeBench();
    const session = await bench.settled(bench.client("a").session({ ttlSeconds: 3 }));
    const lock = await bench.settled(session.mutex("x").lock());
    bench.network.faults.cut("a", "cluster");
    await bench.pass(3000);
    expect([session.lost.aborted, lock.lost.aborted]).toEqual([true, true]);
    expect(lock.isHeld).toBe(false);
  });

  it("leaves no contender behind whose responses were lost, or that gave up", async () => {
    const bench = new RecipeBench();
    const client = bench.client("a");
    const session = await bench.settled(client.session());
    await bench.settled(session.mutex("warm-up").tryLock());
    bench.cluster.unanswered = 1;
    const lock = await bench.settled(session.mutex("jobs").lock());
    expect(lock.fencingToken).toBeGreaterThan(0);

    const abort = new AbortController();
    bench.cluster.late = 1; // the request to join arrives after everything else
    const waiting = session.mutex("jobs").lock({ signal: abort.signal });
    await bench.pass(100);
    abort.abort();
    await expect(bench.settled(waiting)).rejects.toMatchObject({ code: "CANCELLED" });
    await bench.pass(3000);
    bench.cluster.deliverLate();
    expect(keysOf(bench).filter((key) => key.startsWith("jobs/"))).toEqual([lock.keyText]);
    await bench.settled(lock.unlock());
    const next = await bench.settled(client.mutex("jobs").tryLock());
    expect(next?.isHeld).toBe(true);
  });

  it("tries a lock without waiting", async () => {
    const bench = new RecipeBench();
    const session = await bench.settled(bench.client("a").session());
    const lock = await bench.settled(session.mutex("jobs").tryLock());
    expect(await bench.settled(session.mutex("jobs").tryLock())).toBeUndefined();
    expect(keysOf(bench)).toEqual([lock!.keyText]);
  });
});
