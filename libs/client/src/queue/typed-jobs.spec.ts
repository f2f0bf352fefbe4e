import { AsyncLocalStorage } from "node:async_hooks";
import { z } from "zod";
import { RecipeBench } from "../../testing/recipe-bench";
import { collectWarnings } from "../../testing/warnings";
import { InvalidValueError } from "../bucket/bucket-entry";
import type { Transaction } from "../transact/transaction-scope";

const MAIL = z.object({ to: z.string(), copies: z.number().default(1) });

describe("a queue with a schema", () => {
  const warnings = collectWarnings();

  function setUp(attemptsMax = 1) {
    const bench = new RecipeBench(50);
    const client = bench.client("client");
    const mails = client.queue("mails", MAIL, { attemptsMax, onDead: () => undefined });
    return { bench, client, mails, untyped: client.queue("mails") };
  }

  it("gives a worker what the schema makes of the payload, in the order of the calls", async () => {
    const { bench, client, mails } = setUp();
    await bench.settled(Promise.all([mails.add({ to: "ann" }), mails.add({ to: "bob", copies: 2 })]));
    await bench.settled(client.transact((tx) => mails.in(tx).add({ to: "eve" })));
    const copies: number = (await bench.settled(mails.take())).data.copies;
    const seen: string[] = [];
    void mails.work(({ data }) => seen.push(`${data.to} ${data.copies}`));
    await bench.pass(100);
    expect([copies, ...seen]).toEqual([1, "bob 2", "eve 1"]);
  });

  it("uses its own keys, as a bucket does, in a transaction of any namespace", async () => {
    const { bench, client } = setUp();
    const [ann, bob] = [client.namespace("ann/"), client.namespace("bob/")];
    const [cards, mails] = [ann.bucket("cards/", MAIL), ann.queue("mails", MAIL)];
    await bench.settled(cards.put("1", { to: "ann", copies: 0 }));
    const use = async (tx: Transaction): Promise<void> => {
      const { copies } = (await cards.in(tx).get("1"))!;
      await cards.in(tx).put("1", { to: "ann", copies: copies + 1 });
      await mails.in(tx).add({ to: "ann" });
      tx.put("seen", (await tx.get("seen"))?.keyText ?? "");
    };
    await bench.settled(Promise.all([ann, bob, bob, client].map((each) => each.transact(use))));
    expect((await bench.settled(cards.get("1")))?.value.copies).toBe(4);
    expect(await bench.settled(mails.counts())).toMatchObject({ waiting: 4 });
    expect((await bench.settled(bob.get("seen")))?.text).toBe("seen");
    expect(bench.cluster.keys.filter((key) => !/^(ann|quorate)\//.test(key))).toEqual(["bob/seen", "seen"]);
  });

  it("refuses, as a bucket does, a transaction of another connection", async () => {
    const { bench, client, mails } = setUp();
    for (const own of [mails, client.bucket("b/", MAIL)])
      await expect(bench.settled(bench.client("other").transact((tx) => own.in(tx)))).rejects.toThrow(
        "in a transaction of another connection",
      );
  });

  it("stores the schema's result, and refuses what JSON can't hold, also without a schema", async () => {
    const { bench, mails, untyped } = setUp();
    await bench.settled(mails.add({ to: "ann", password: "p" } as never));
    expect((await bench.settled(untyped.take())).json()).toEqual({ to: "ann", copies: 1 });
    await expect(mails.add({ to: "ann", copies: NaN })).rejects.toThrow("copies is NaN");
    await expect(untyped.add({ to: new Set() })).rejects.toThrow("to is an object of the class Set");
  });

  it("runs each handler in the context of the call of work, and of forEach", async () => {
    const { bench, client, untyped } = setUp();
    const [storage, seen] = [new AsyncLocalStorage<string>(), [] as unknown[]];
    const handler = (): void => (seen.push(storage.getStore()), storage.enterWith("handler"));
    storage.run(
      "caller",
      () => void Promise.all([untyped.work(handler), client.watch("k").forEach(handler)]),
    );
    for (const text of ["a", "b"])
      await bench.settled(Promise.all([untyped.add(text), client.put("k", text)]));
    await bench.pass(100);
    expect(seen).toEqual(["caller", "caller", "caller", "caller"]);
  });

  it("refuses to work with no time for the handler", async () => {
    await expect(setUp().mails.work(() => undefined, { timeoutMs: 0 })).rejects.toThrow(
      /timeoutMs.* above 0/,
    );
  });

  it("stores a text as JSON", async () => {
    const { bench, client } = setUp();
    const names = client.queue("names", z.string());
    await bench.settled(names.add("ann"));
    expect(await bench.settled(names.take())).toMatchObject({ data: "ann", text: '"ann"' });
  });

  it("refuses a payload that doesn't fit, when it is compiled and when it is added", async () => {
    const { bench, client, mails } = setUp();
    // @ts-expect-error: the field is misspelt
    await expect(bench.settled(mails.add({ too: "ann" }))).rejects.toThrow(InvalidValueError);
    // @ts-expect-error: the field has another type
    const adding = client.transact((tx) => mails.in(tx).add({ to: 7 }));
    await expect(bench.settled(adding)).rejects.toMatchObject({ code: "INVALID_ARGUMENT" });
    expect(bench.cluster.keys).toEqual([]);
  });

  it.each(["work", "take"])("fails only the job whose stored payload doesn't fit, under %s", async (way) => {
    const { bench, mails, untyped } = setUp();
    const ids = await bench.settled(
      Promise.all(["no JSON", { to: 7 }, { to: "ann" }].map((one) => untyped.add(one))),
    );
    const got = way === "take" ? mails.take() : new Promise((resolve) => void mails.work(resolve));
    expect(await bench.settled(got)).toMatchObject({ data: { to: "ann" } });
    await bench.pass(100);
    expect(await bench.settled(mails.get(ids[1]!))).toMatchObject({
      state: "dead",
      reason: expect.stringMatching(/doesn't fit the schema: to: .*expected string/),
    });
    expect(warnings()).toEqual(ids.slice(0, 2).map((id) => expect.stringContaining(id) as string));
  });

  it("doesn't wait for a slow schema beyond a timeout, and then runs no handler", async () => {
    const { bench, client, untyped } = setUp();
    const validate = (value: unknown) =>
      new Promise<{ value: unknown }>((resolve) => bench.time.setTimer(500, () => resolve({ value })));
    const slow = client.queue("mails", { "~standard": { validate } }, { attemptsMax: 1, onDead() {} });
    await bench.settled(untyped.add({}));
    for (const call of [() => slow.add({}, { timeoutMs: 100 }), () => slow.take({ timeoutMs: 100 })])
      await expect(bench.settled<unknown>(call())).rejects.toMatchObject({ code: "DEADLINE_EXCEEDED" });
    expect(bench.time.now()).toBeLessThan(400);
    const handler = jest.fn();
    void slow.work(handler, { timeoutMs: 100 });
    await bench.pass(1000);
    expect([handler.mock.calls, (await bench.settled(slow.counts())).dead]).toEqual([[], 1]);
  });

  it("leaves the types of a queue without one as they were, and refuses what is no schema", () => {
    const { client } = setUp();
    const options: Parameters<typeof client.queue>[1] = { attemptsMax: 1 };
    const plain: ReturnType<typeof client.queue> = client.queue("mails", options);
    expect(() => client.queue("mails", plain as never, options)).toThrow("needs a schema");
  });

  it("retries such a job later, when a worker with a newer schema may run", async () => {
    const { bench, client, mails, untyped } = setUp(5);
    await bench.settled(untyped.add({ to: ["ann"] }));
    expect(await bench.settled(mails.tryTake())).toBeUndefined();
    const newer = client.queue("mails", z.object({ to: z.array(z.string()) }));
    expect(await bench.settled(newer.take())).toMatchObject({ data: { to: ["ann"] }, attempt: 2 });
  });
});
