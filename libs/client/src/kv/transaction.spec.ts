import { isSerializableTxn } from "@quorate/mvcc";
import { decodeRead } from "@quorate/wire";
import { RecipeBench } from "../../testing/recipe-bench";
import { compare, operation, SEND_AS_GIVEN } from "./transaction";

describe("a transaction", () => {
  it.each([
    ["is linearizable", {}, false],
    ["is serializable for etcdctl", { [SEND_AS_GIVEN]: true }, true],
  ])("with only conditions %s, and has no results", async (_, options, isSerializable) => {
    const bench = new RecipeBench();
    const client = bench.client("reader").namespace("app/");
    await bench.settled(client.put("flag", "on"));
    const sentAsSerializable: boolean[] = [];
    bench.cluster.beforeBatch = ([call]) => {
      const read = decodeRead({ kind: "txn", bytes: call!.bytes });
      if (read.kind === "txn") sentAsSerializable.push(isSerializableTxn(read.request));
    };
    for (const value of ["on", "off"]) {
      const check = client.txn().if(compare.value("flag", "=", value));
      const { succeeded, results } = await bench.settled(check.commit(options));
      expect([succeeded, results]).toEqual([value === "on", []]);
    }
    expect(sentAsSerializable).toEqual([isSerializable, isSerializable]);
  });

  it("gives each read the revision whose state it has read, as range does", async () => {
    const bench = new RecipeBench();
    const client = bench.client("reader");
    const { revision } = await bench.settled(client.put("k", "old"));
    const { revision: newest } = await bench.settled(client.put("k", "new"));
    const past = { revision, header: { revision: newest }, keyValues: [{ text: "old" }] };
    expect(await bench.settled(client.range("k", { revision }))).toMatchObject(past);
    const reads = [operation.get("k"), operation.get("k", { revision })];
    const nested = operation.txn({ conditions: [compare.missing("k")], then: [], otherwise: reads });
    const { results } = await bench.settled(
      client
        .txn()
        .then(...reads, nested)
        .commit(),
    );
    const expected = [{ revision: newest }, past];
    expect(results).toMatchObject([...expected, { results: expected }]);
  });
});
