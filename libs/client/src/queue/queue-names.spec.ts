import { RecipeBench } from "../../testing/recipe-bench";

const PARTS = ["jobs", "ready", "taken", "dead", "causes", "delayed", "excused", "names", "ids"];

describe("the name of a queue", () => {
  it.each(PARTS)("is refused if its keys would be among the %s keys of another", (part) => {
    const client = new RecipeBench().client("client");
    for (const name of [`mails/${part}`, `app/mails/${part}/more`])
      expect(() => client.queue(name)).toThrow(/among those of the queue "(app\/)?mails"/);
    for (const name of [part, `${part}/mails`, `mails/${part}2`, `mails/un${part}`])
      expect(() => client.queue(name)).not.toThrow();
  });

  // A namespace leads to the same keys as the name did in earlier releases.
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
    const isInTheWay = part === "jobs" || part === "ready";
    expect(outcome).toEqual(isInTheWay ? expect.stringContaining("needs another name") : undefined);
    expect(bench.cluster.keys).toEqual(before);
  });
});
