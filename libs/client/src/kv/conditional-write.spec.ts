import { KeyConflictError } from "../errors";
import { RecipeBench } from "../../testing/recipe-bench";

describe("a conditional write", () => {
  const bench = new RecipeBench();
  const client = bench.client("writer");

  it("creates a key only if it doesn't exist", async () => {
    const created = await bench.settled(client.create("new", "1"));
    expect(created.header.revision).toBe(created.revision);
    const conflict = { code: "ALREADY_EXISTS", outcome: "definite", revision: created.revision };
    const again = bench.settled(client.create("new", "2"));
    await expect(again).rejects.toMatchObject(conflict);
    await expect(again).rejects.toBeInstanceOf(KeyConflictError);
    expect((await bench.settled(client.get("new")))?.text).toBe("1");
  });

  it("updates and deletes a key only if it is unchanged", async () => {
    const { revision: first } = await bench.settled(client.put("k", "1"));
    const { revision: second } = await bench.settled(client.update("k", "2", first));
    const conflict = { code: "ABORTED", outcome: "definite", revision: second };
    await expect(bench.settled(client.update("k", "3", first))).rejects.toMatchObject(conflict);
    await expect(bench.settled(client.update("k", "3", 0))).rejects.toMatchObject(conflict);
    await expect(bench.settled(client.delete("k", { revision: first }))).rejects.toMatchObject(conflict);
    expect((await bench.settled(client.get("k")))?.text).toBe("2");
    const deleted = await bench.settled(client.delete("k", { revision: second, previous: true }));
    expect([deleted.deleted, deleted.previous[0]?.text]).toEqual([1, "2"]);
    const gone = { code: "ABORTED", revision: 0 };
    await expect(bench.settled(client.update("k", "4", second))).rejects.toMatchObject(gone);
    await bench.settled(client.update("k", "5", 0));
    expect((await bench.settled(client.get("k")))?.version).toBe(1);
  });

  it("never ignores a condition: it holds, or the call is refused", async () => {
    const { revision } = await bench.settled(client.put("c", "1"));
    await expect(bench.settled(client.delete("c", { modRevision: revision - 1 }))).rejects.toBeInstanceOf(
      KeyConflictError,
    );
    const writes = [
      (options: never) => client.put("c", "2", options),
      (options: never) => client.delete("c", options),
      (options: never) => client.deleteRange("c", options),
      (options: never) => client.transact((tx) => tx.put("c", "2", options)),
      (options: never) => client.transact((tx) => (tx.delete as (...given: unknown[]) => void)("c", options)),
      ...(["put", "delete"] as const).map(
        (call) => (options: never) =>
          client.transact((tx) => {
            const write = client.bucket("b/", { parse: Number }).in(tx)[call] as (
              ...given: unknown[]
            ) => unknown;
            return call === "put" ? write("c", 2, options) : write("c", options);
          }),
      ),
    ];
    await expect(bench.settled(client.delete("c", { value: "0" } as never))).rejects.toThrow(
      'no option "value"',
    );
    for (const condition of [
      { version: 7 },
      { mod_revision: "7" },
      { previousSeq: 7, color: "red" },
      { prevValue: "0" },
      { ifMatch: "x" },
    ])
      for (const write of writes)
        await expect(bench.settled<unknown>(write(condition as never))).rejects.toThrow(
          `no option "${Object.keys(condition)[0]}"`,
        );
    expect((await bench.settled(client.delete("c", { modRevision: revision }))).deleted).toBe(1);
  });

  it("takes a key-value as options, and finds no condition in it", async () => {
    const { id: lease } = await bench.settled(client.grantLease(600));
    await bench.settled(client.put("o", "1", { lease }));
    const old = (await bench.settled(client.get("o")))!;
    await bench.settled(client.update("o", "2", old.modRevision, old));
    expect(await bench.settled(client.get("o"))).toMatchObject({ text: "2", lease });
    for (const options of [old, { ...(old as object) }] as never[]) {
      await bench.settled(client.put("o", "3", options));
      expect((await bench.settled(client.delete("o", options))).deleted).toBe(1);
      await bench.settled(client.create("o", "4", options));
      await bench.settled(client.transact((tx) => tx.put("o", "5", options)));
      expect((await bench.settled(client.deleteRange("o", options))).deleted).toBe(1);
    }
  });

  it("lets only one of many win", async () => {
    const { revision } = await bench.settled(client.put("race", "0"));
    const racers = Array.from({ length: 5 }, (_, at) => client.update("race", `${at + 1}`, revision));
    const results = await bench.settled(Promise.allSettled(racers));
    expect(results.filter(({ status }) => status === "fulfilled")).toHaveLength(1);
  });
});
