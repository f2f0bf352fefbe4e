import { everyKey, QuorateError } from "../../../../libs/client/src/index";
import { bench, client, done, itemsOf } from "./fixture";

describe("a lock", () => {
  it("is free again 10 s after its holder has died, by default", async () => {
    await done(bench.client("dying").mutex("l").lock());
    bench.network.crash("dying");
    await done(client.mutex("l").lock());
    expect(Math.round(bench.time.now() / 1000)).toBe(10);
  });

  it("is still waited for after an outage that is shorter than the TTL", async () => {
    const first = await done(bench.client("first").mutex("l").lock());
    const waiting = client.mutex("l").lock();
    await bench.pass(100);
    bench.network.disconnect("client");
    await done(first.unlock());
    await bench.pass(8000);
    bench.network.reconnect("client");
    expect((await done(waiting)).isHeld).toBe(true);
  });

  it("has a revision after all changes of earlier holders", async () => {
    const first = await done(client.mutex("l").lock());
    const waiting = client.mutex("l").lock();
    await bench.pass(100);
    const { revision } = await done(client.put("result", "of the first"));
    await done(first.unlock());
    expect((await done(waiting)).revision).toBeGreaterThanOrEqual(revision);
  });

  it("is not held after its process was frozen for a TTL, even before `lost` is aborted", async () => {
    let frozenMs = 0;
    const clock = { now: () => bench.time.now() + frozenMs, setTimer: bench.time.setTimer.bind(bench.time) };
    const lock = await done(bench.client("frozen", { clock }).mutex("l").lock());
    frozenMs = 10_000;
    expect([lock.lost.aborted, lock.isHeld]).toEqual([false, false]);
  });

  it("ends with its TTL if unlock has failed", async () => {
    const lock = await done(client.mutex("l").lock());
    bench.network.disconnect("client");
    await expect(done(lock.unlock())).rejects.toBeInstanceOf(QuorateError);
    bench.network.reconnect("client");
    await bench.pass(10_000);
    expect(bench.cluster.keys).toEqual([]);
  });
});

it("closing a session deletes its locks and the keys of its lease at one revision", async () => {
  const session = await done(client.session());
  await done(session.mutex("k/lock").lock());
  const { revision } = await done(client.put("k/own", "", { lease: session.leaseId }));
  await done(session.close());
  const deletes = await itemsOf(client.namespace("k/").watch(everyKey(), { fromRevision: revision + 1 }), 2);
  expect(deletes).toMatchObject([0, 1].map(() => ({ type: "delete", revision: revision + 1 })));
});
