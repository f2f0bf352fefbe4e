import type { Clock, Timer, VirtualTime } from "@quorate/base";
import { QuorateError } from "../errors";
import { operation } from "../kv/transaction";
import { RecipeBench } from "../../testing/recipe-bench";
import { ClaimLostError } from "./claim";

/**
 * A clock whose timers stop when the process is "frozen", so that messages are handled before timers
 * afterwards.
 */
class FreezableClock implements Clock {
  #isFrozen = false;

  constructor(private readonly time: VirtualTime) {}

  freeze(): void {
    this.#isFrozen = true;
  }

  now(): number {
    return this.time.now();
  }

  setTimer(delayMs: number, task: () => void): Timer {
    return this.time.setTimer(delayMs, () => {
      if (!this.#isFrozen) task();
    });
  }
}

describe("a wait with a deadline", () => {
  it("ends then, and leaves no contender behind", async () => {
    const bench = new RecipeBench();
    const client = bench.client("a");
    const lock = await bench.settled(client.mutex("l").lock());
    const late = bench.settled(client.mutex("l").lock({ timeoutMs: 500 }));
    await expect(late).rejects.toMatchObject({ code: "DEADLINE_EXCEEDED" });
    expect(bench.cluster.keys).toEqual([lock.keyText]);
    const informer = client.informer("k", { decode: String });
    await bench.settled(informer.synced);
    const never = bench.settled(informer.waitFor(1000, { timeoutMs: 500 }));
    await expect(never).rejects.toMatchObject({ code: "DEADLINE_EXCEEDED" });
    await bench.settled(client.close());
  });
});

describe("Mutex", () => {
  it("names keys as etcd does: the name, a slash and the lease's id in hexadecimal", async () => {
    const bench = new RecipeBench();
    const lock = await bench.settled(bench.client("a").mutex("jobs").lock());
    expect(lock.keyText).toBe("jobs/a1");
    expect(lock.leaseId).toBe(0xa1n);
    expect(bench.cluster.keys).toEqual(["jobs/a1"]);
    await bench.settled(lock.unlock());
    expect([bench.cluster.keys, bench.cluster.leases]).toEqual([[], []]);
  });

  it("gives the lock to one contender at a time, in order, with rising fencing tokens", async () => {
    const bench = new RecipeBench();
    const log: string[] = [];
    const tokens: number[] = [];
    const contend = async (name: string): Promise<void> => {
      const mutex = bench.client(name).mutex("jobs");
      for (let round = 0; round < 3; round += 1) {
        await using lock = await mutex.lock();
        tokens.push(lock.fencingToken);
        log.push(`${name} in`);
        await new Promise<void>((resolve) => bench.time.setTimer(50, resolve));
        log.push(`${name} out`);
      }
    };
    await bench.settled(Promise.all(["a", "b", "c"].map(contend)));
    expect(log.slice(0, 6)).toEqual(["a in", "a out", "b in", "b out", "c in", "c out"]);
    for (let at = 0; at < log.length; at += 2) expect(log[at]).toBe(log[at + 1]!.replace("out", "in"));
    expect(log).toHaveLength(18);
    expect(tokens).toEqual([...tokens].sort((one, other) => one - other));
    expect(new Set(tokens).size).toBe(9);
  });

  it("wakes only the next contender", async () => {
    const bench = new RecipeBench();
    const client = bench.client("a");
    const first = await bench.settled(client.mutex("jobs").lock());
    const others = [client.mutex("jobs").lock(), client.mutex("jobs").lock()];
    await bench.pass(100);
    const second = bench.cluster.leases[1]!;
    bench.cluster.revoke(second); // the third contender still has to wait for the first one
    let isThirdIn = false;
    void others[1]!.then(() => (isThirdIn = true));
    await bench.pass(100);
    expect(isThirdIn).toBe(false);
    await bench.settled(first.unlock());
    await bench.settled(others[1]!);
    await expect(bench.settled(others[0]!)).rejects.toBeInstanceOf(ClaimLostError);
  });

  it("fails as soon as somebody deletes the key of a waiting contender", async () => {
    const bench = new RecipeBench();
    const client = bench.client("a");
    const holder = await bench.settled(client.mutex("jobs").lock());
    const waiting = client.mutex("jobs").lock();
    await bench.pass(100);
    const [, key] = bench.cluster.keys;
    await bench.settled(client.delete(key!));
    const error = await bench.settled(waiting).catch((reason: unknown) => reason);
    expect(String(error)).toContain("its key was deleted before it was had");
    expect(holder.isHeld).toBe(true);
  });

  it("passes over other keys under its name, and refuses one that may be a contender", async () => {
    const bench = new RecipeBench();
    const client = bench.client("one");
    const mutex = client.mutex("orders/7");
    await bench.settled(client.put("orders/7/items", ""));
    const first = (await bench.settled(mutex.tryLock()))!;
    await bench.settled(client.mutex("orders/7/payment").lock());
    expect(await bench.settled(mutex.tryLock())).toBeUndefined();
    const got = jest.fn();
    const waiting = mutex.lock().then(got);
    await bench.pass(100);
    expect(got).not.toHaveBeenCalled();
    await bench.settled(Promise.all([first.unlock(), waiting]));
    await bench.settled(client.put("orders/8/cart", "", { ttlSeconds: 60 }));
    await expect(bench.settled(client.mutex("orders/8").lock())).rejects.toThrow(
      '"orders/8/cart" has a lease',
    );
  });

  it("deletes the key of a contender that gives up", async () => {
    const bench = new RecipeBench();
    const client = bench.client("a");
    const first = await bench.settled(client.mutex("jobs").lock());
    const abort = new AbortController();
    const waiting = client.mutex("jobs").lock({ signal: abort.signal });
    await bench.pass(100);
    expect(bench.cluster.keys).toHaveLength(2);
    abort.abort(new Error("enough"));
    const error = await bench.settled(waiting).catch((reason: unknown) => reason);
    expect(error).toBeInstanceOf(QuorateError);
    expect(error).toMatchObject({ code: "CANCELLED", outcome: "definite", cause: { message: "enough" } });
    expect(bench.cluster.keys).toEqual([first.keyText]);
    expect(bench.cluster.leases).toEqual([first.leaseId]);
    const never = client.mutex("jobs").lock({ signal: AbortSignal.abort() });
    await expect(bench.settled(never)).rejects.toMatchObject({ code: "CANCELLED" });
  });

  it("gives up quickly when the cluster can't be reached", async () => {
    const bench = new RecipeBench();
    const client = bench.client("a");
    await bench.settled(client.mutex("jobs").lock());
    const abort = new AbortController();
    const waiting = client.mutex("jobs").lock({ signal: abort.signal });
    await bench.pass(100);
    bench.network.faults.cut("a", "cluster");
    abort.abort();
    const from = bench.time.now();
    await expect(bench.settled(waiting)).rejects.toMatchObject({ code: "CANCELLED" });
    expect(bench.time.now() - from).toBeLessThan(1100);
  });

  it("tryLock doesn't wait, and leaves no key if the lock is taken", async () => {
    const bench = new RecipeBench();
    const mutex = bench.client("a").mutex("jobs");
    const lock = await bench.settled(mutex.tryLock());
    expect(lock?.isHeld).toBe(true);
    expect(await bench.settled(mutex.tryLock())).toBeUndefined();
    expect(bench.cluster.keys).toEqual([lock!.keyText]);
  });

  it("repeats a request whose response was lost, and finds the key of the first attempt", async () => {
    const bench = new RecipeBench();
    const mutex = bench.client("a").mutex("jobs");
    const locking = mutex.lock();
    bench.cluster.unanswered = 2;
    const lock = await bench.settled(locking);
    expect(bench.cluster.keys).toEqual([lock.keyText]);
    // The first attempt's revision, although only the third was answered.
    expect(lock.fencingToken).toBe(1 + 1);
  });

  it("fails if the cluster can't be reached at all", async () => {
    const bench = new RecipeBench();
    const client = bench.client("a");
    bench.network.faults.cut("a", "cluster");
    await expect(bench.settled(client.mutex("jobs").lock())).rejects.toMatchObject({
      code: "DEADLINE_EXCEEDED",
    });
  });

  it("aborts `lost` when the lease is lost, and its guard then refuses writes", async () => {
    const bench = new RecipeBench();
    const client = bench.client("a");
    const lock = await bench.settled(client.mutex("jobs", { ttlSeconds: 3 }).lock());
    const guarded = client.txn().if(lock.guard).then(operation.put("done", "a"));
    expect(await bench.settled(guarded.commit())).toMatchObject({ succeeded: true });
    bench.network.faults.cut("a", "cluster");
    await bench.pass(2900);
    expect(lock.lost.aborted).toBe(false);
    await bench.pass(200);
    expect(lock.lost.reason).toBeInstanceOf(ClaimLostError);
    expect(String(lock.lost.reason)).toContain("jobs/a1: its lease is lost");
    expect(lock.isHeld).toBe(false);

    const other = await bench.settled(bench.client("b").mutex("jobs").lock());
    bench.network.faults.mend("a", "cluster");
    expect(await bench.settled(guarded.commit())).toMatchObject({ succeeded: false });
    expect(other.fencingToken).toBeGreaterThan(lock.fencingToken);
    await bench.settled(lock.unlock());
    expect(other.isHeld).toBe(true);
  });

  it("aborts `lost` when somebody deletes the key", async () => {
    const bench = new RecipeBench();
    const client = bench.client("a");
    const lock = await bench.settled(client.mutex("jobs").lock());
    await bench.settled(bench.client("b").delete(lock.key));
    await bench.pass(10);
    expect(String(lock.lost.reason)).toContain("its key was deleted");
    await bench.settled(lock.unlock());
    expect(bench.cluster.leases).toEqual([]);
  });

  it("doesn't abort `lost` after unlock", async () => {
    const bench = new RecipeBench();
    const lock = await bench.settled(bench.client("a").mutex("jobs").lock());
    await bench.settled(lock.unlock());
    await bench.settled(lock.unlock());
    await bench.pass(20_000);
    expect([lock.lost.aborted, lock.isHeld]).toEqual([false, false]);
  });

  it("doesn't give the lock to a contender whose lease ended while it waited", async () => {
    const bench = new RecipeBench();
    const holder = await bench.settled(bench.client("a").mutex("jobs", { ttlSeconds: 60 }).lock());
    const waiting = bench.client("b").mutex("jobs", { ttlSeconds: 3 }).lock();
    await bench.pass(100);
    bench.network.faults.cut("b", "cluster");
    const error = await bench.settled(waiting).catch((reason: unknown) => reason);
    expect(error).toBeInstanceOf(ClaimLostError);
    expect(holder.isHeld).toBe(true);
  });

  it("ignores an old response after the process was frozen for longer than the TTL", async () => {
    const bench = new RecipeBench();
    const clock = new FreezableClock(bench.time);
    const client = bench.client("a", { clock, timeoutMs: 60_000 });
    const locking = client.mutex("jobs", { ttlSeconds: 3 }).lock();
    await bench.pass(1); // the lease is granted
    clock.freeze();
    bench.network.faults.setOneWay("cluster", "a", { delayMs: { min: 4000, max: 4000 } });
    const error = await bench.settled(locking).catch((reason: unknown) => reason);
    expect(error).toBeInstanceOf(ClaimLostError);
    expect(String(error)).toContain("its lease ended before it was had");
  });

  it("continues to wait after a compaction", async () => {
    const bench = new RecipeBench();
    const client = bench.client("a");
    const first = await bench.settled(client.mutex("jobs").lock());
    bench.cluster.compactsAfterBatch = true; // between a contender's read and its watch
    const waiting = client.mutex("jobs").lock();
    await bench.pass(100);
    bench.cluster.compactsAfterBatch = false;
    await bench.settled(first.unlock());
    expect((await bench.settled(waiting)).isHeld).toBe(true);
  });

  it("keeps the lock after a compaction", async () => {
    const bench = new RecipeBench();
    bench.cluster.compactsAfterBatch = true; // between getting the lock and watching its key
    const lock = await bench.settled(bench.client("a").mutex("jobs").lock());
    await bench.pass(100);
    bench.cluster.compactsAfterBatch = false;
    await bench.pass(100);
    expect(lock.isHeld).toBe(true);
    bench.cluster.revoke(lock.leaseId);
    await bench.pass(10);
    expect(String(lock.lost.reason)).toContain("its key was deleted");
  });

  it("aborts `lost` when the client is closed", async () => {
    const bench = new RecipeBench();
    const client = bench.client("a");
    const lock = await bench.settled(client.mutex("jobs").lock());
    await bench.settled(client.close());
    await bench.pass(10);
    expect(lock.lost.aborted).toBe(true);
    await bench.settled(lock.unlock());
  });
});
