import { RecipeBench } from "../../testing/recipe-bench";

const PARTS = ["jobs", "ready", "taken", "dead", "causes", "delayed", "excused", "names", "ids"];

describe("the name of a queue", () => {
  it.each(PARTS.slice(1))("is refused if its keys would be among the %s keys of another", (part) => {
    const client = new RecipeBench().client("client");
    for (const name of [`mails/${part}`, `app/mails/${part}/more`])
      expect(() => client.queue(name)).toThrow(/among those of the queue "(app\/)?mails"/);
    for (const name of [part, `${part}/mails`, `mails/${part}2`, `mails/un${part}`])
      expect(() => client.queue(name)).not.toThrow();
  });

  it.each(["app/jobs", "app/jobs/mails"])(
    "may be %s beside a queue app, which then leaves its keys out",
    async (name) => {
      const bench = new RecipeBench();
      const client = bench.client("client");
      const [outer, inner] = [client.queue("app"), client.queue(name)];
      await bench.settled(Promise.all([outer.add("own"), inner.add("a", { id: "7" }), inner.add("b")]));
      await bench.settled(bench.client("dying").queue("app", { ttlSeconds: 2 }).take());
      bench.network.crash("dying");
      expect(await bench.settled(outer.take())).toMatchObject({ text: "own", attempt: 2 });
      expect(await bench.settled(outer.tryTake())).toBeUndefined();
      expect(await bench.settled(Promise.all([outer.counts(), inner.counts()]))).toEqual([
        { waiting: 0, taken: 1, dead: 0 },
        { waiting: 2, taken: 0, dead: 0 },
      ]);
      expect(() => client.queue("app/jobs/2fa")).toThrow('among those of the queue "app"');
    },
  );

  // A namespace leads to the same keys as the refused name would.
  it.each(PARTS)("keeps its workers from the jobs of a queue under its %s keys", async (part) => {
    const bench = new RecipeBench();
    const client = bench.client("client");
    const inner = client.namespace("mails/").queue(part);
    await bench.settled(Promise.all([inner.add("a", { id: "7" }), inner.add("b", { delayMs: 9000 })]));
    const before = bench.cluster.keys;
    const outcome = await bench.settled(
      client
        .queue("mails")
        .tryTake()
        .catch((error: Error) => error.message),
    );
    expect(outcome).toEqual(part === "ready" ? expect.stringContaining("needs another name") : undefined);
    expect(bench.cluster.keys).toEqual(before);
  });
});
