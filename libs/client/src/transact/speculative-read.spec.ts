import { randomChance, randomInteger, randomPick, seededPrng } from "@quorate/base";
import { RecipeBench } from "../../testing/recipe-bench";
import type { QuorateError } from "../errors";
import type { QuorateClient } from "../quorate-client";
import type { KeyValue, KeyValueFields } from "../values/key-value";
import type { Transaction } from "./transaction-scope";

const SEEDS = Number(process.env["TRANSACT_SEEDS"] ?? 20);

async function increment(tx: Transaction, key = "n"): Promise<number> {
  const next = Number((await tx.get(key))?.text ?? 0) + 1;
  tx.put(key, `${next}`);
  return next;
}

function times<T>(count: number, make: (at: number) => T): T[] {
  return Array.from({ length: count }, (_, at) => make(at));
}

function copyOf(key: KeyValueFields): KeyValueFields {
  return { ...key };
}

/** Messages take much longer than the functions of a whole line. */
async function slowBench(): Promise<{ bench: RecipeBench; client: QuorateClient }> {
  const bench = new RecipeBench();
  bench.network.faults.setEverywhere({ delayMs: { min: 200, max: 200 } });
  const client = bench.client("a");
  await bench.settled(client.transact(increment));
  return { bench, client };
}

/** The calls before a later one let its line send commits without waiting. */
function warmUp(client: QuorateClient): Promise<number>[] {
  return times(4, () => client.transact(increment));
}

describe("calls of one client on a busy key", () => {
  it("share round trips, and each has its own revision and version", async () => {
    const { bench, client } = await slowBench();
    const [from, revisions] = [bench.time.now(), [] as number[]];
    const calls = times(200, (at) =>
      client.transact(increment, { onHeader: ({ revision }) => (revisions[at] = revision) }),
    );
    expect(await bench.settled(Promise.all(calls))).toEqual(times(200, (at) => at + 2));
    expect((bench.time.now() - from) / 400).toBeLessThan(20);
    const stored = await bench.settled(
      Promise.all(revisions.map((revision) => client.get("n", { revision }))),
    );
    expect(stored.map((key) => [key!.text, key!.version, key!.modRevision])).toEqual(
      revisions.map((revision, at) => [`${at + 2}`, at + 2, revision]),
    );
  });

  it.each<[string, (found: KeyValue) => KeyValueFields]>([
    ["copies", copyOf],
    ["returns", (found) => found],
    ["freezes", (found) => Object.freeze(found)],
  ])("see the key as it was stored, if the function %s it", async (_, keep) => {
    const { bench, client } = await slowBench();
    const call = () =>
      client.transact(async (tx) => {
        const kept = keep((await tx.get("n"))!);
        await increment(tx);
        return kept;
      });
    const seen = (await bench.settled(Promise.all(times(12, call)))).map(copyOf);
    const stored = seen.map(({ modRevision: revision }) => client.get("n", { revision }));
    expect(seen).toEqual((await bench.settled(Promise.all(stored))).map((key) => copyOf(key!)));
    expect(seen.map(({ version }) => version)).toEqual(times(12, (at) => at + 1));
  });

  it("see other keys at the same revision", async () => {
    const { bench, client } = await slowBench();
    const differences: number[] = [];
    const both = async (tx: Transaction): Promise<void> => tx.put("copy", `${await increment(tx)}`);
    const check = async (tx: Transaction): Promise<void> => {
      const next = await increment(tx);
      differences.push(next - Number((await tx.get("copy"))!.text));
      tx.put("copy", `${next}`);
    };
    await bench.settled(Promise.all(times(20, (at) => client.transact(at % 5 === 4 ? check : both))));
    expect(differences).toEqual([1, 1, 1, 1]);
  });

  it.each(["returns", "throws"])(
    "miss no earlier write of another client if the function only %s",
    async (how) => {
      const { bench, client } = await slowBench();
      const other = bench.client("b");
      const before = warmUp(client);
      const stored = async () => (await bench.settled(other.get("n")))!.text;
      await bench.settled(before[2]!);
      // The last of them is committed, but its response is lost.
      bench.cluster.unanswered = 1;
      const last = client.transact(increment);
      await bench.pass(250);
      bench.cluster.unanswered = 0;
      await bench.settled(other.put("n", "100"));
      const read = client.transact(async (tx) => {
        const { text } = (await tx.get("n"))!;
        if (how === "throws") throw new Error(text);
        return text;
      });
      expect(Number(await bench.settled(read.catch(({ message }: Error) => message)))).toBeGreaterThanOrEqual(
        100,
      );
      await bench.settled(Promise.all([...before, last]));
      expect(Number(await stored())).toBeGreaterThanOrEqual(100);
    },
  );

  it("learn the revision of what they have read although the call before is aborted", async () => {
    const { bench, client } = await slowBench();
    const [before, abort] = [warmUp(client), new AbortController()];
    const aborted = client
      .transact(increment, { signal: abort.signal })
      .catch(({ outcome }: QuorateError) => outcome);
    const last = client.transact(async (tx) => {
      const found = await tx.get("n");
      bench.time.setTimer(50, () => abort.abort());
      await increment(tx);
      return found;
    });
    const read = await bench.settled(last);
    await Promise.all(before);
    const stored = await bench.settled(client.get("n", { revision: read!.modRevision }));
    expect([await aborted, read!.text, stored!.text]).toEqual(["unknown", "6", "6"]);
  });

  it("run each function once if the caller limits the attempts", async () => {
    const { bench, client } = await slowBench();
    const run = jest.fn(async (tx: Transaction) => [(await tx.get("n"))!.modRevision, await increment(tx)]);
    await bench.settled(Promise.all([...warmUp(client), client.transact(run, { attemptsMax: 1 })]));
    expect(run).toHaveBeenCalledTimes(1);
  });

  // Goal: serializability. Method: each call appends its name to the key's value, and returns what it has
  // read. Other writers replace the value and recreate the key, so that versions repeat. Batches overtake
  // each other, come late and lose their responses.
  it.each(times(SEEDS, (at) => at + 1))("each write on what they have read, once (seed %i)", async (seed) => {
    const [prng, bench] = [seededPrng(seed), new RecipeBench()];
    bench.network.faults.setEverywhere({ delayMs: { min: 1, max: randomPick(prng, [3, 40]) } });
    const [a, b, rival] = ["a", "b", "rival"].map((name) => bench.client(name)) as [
      QuorateClient,
      QuorateClient,
      QuorateClient,
    ];
    const done: { name: string; read: string; revision: number }[] = [];
    let forecasts = 0;
    const caller = async (client: QuorateClient, number: number): Promise<void> => {
      for (let call = 0; call < 6; call += 1) {
        const [name, header] = [`${number}.${call}`, { revision: 0 }];
        const write = async (tx: Transaction): Promise<string> => {
          const found = await tx.get("n");
          if (found && Object.getOwnPropertyDescriptor(found, "modRevision")!.get) forecasts += 1;
          if (randomChance(prng, 0.02)) void found?.modRevision;
          if (randomChance(prng, 0.05)) await tx.get("other");
          tx.put("n", name);
          return found?.text ?? "";
        };
        const read = await client.transact(write, {
          onHeader: ({ revision }) => (header.revision = revision),
        });
        done.push({ name, read, ...header });
      }
    };
    const all = Promise.all(times(24, (at) => caller(at < 20 ? a : b, at)));
    for (let faults = 0; faults < 12; faults += 1) {
      await bench.pass(randomInteger(prng, 5, 150));
      const fault = randomPick(prng, ["unanswered", "late", "put", "recreate"] as const);
      if (fault === "unanswered" || fault === "late") bench.cluster[fault] = 1;
      else if (fault === "put") rival.put("n", `rival ${faults}`).catch(() => undefined);
      else void Promise.allSettled([rival.delete("n"), rival.put("n", "new"), rival.put("n", "newer")]);
      if (randomChance(prng, 0.5)) bench.cluster.deliverLate();
    }
    await bench.settled(all);
    expect(forecasts).toBeGreaterThan(0);
    bench.cluster.unanswered = bench.cluster.late = 0;
    bench.cluster.deliverLate();
    const { revision: newest } = await bench.settled(rival.range("n"));
    const values = await bench.settled(
      Promise.all(times(newest, (at) => rival.get("n", { revision: at + 1 }))),
    );
    const written = values.filter((key, at) => key?.modRevision === at + 1 && /^\d/.test(key.text));
    expect(
      written.map((key) => ({
        name: key!.text,
        read: values[key!.modRevision - 2]?.text ?? "",
        revision: key!.modRevision,
      })),
    ).toEqual(done.sort((one, other) => one.revision - other.revision));
  });
});
