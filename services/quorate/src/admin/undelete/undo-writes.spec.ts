import { isDeepStrictEqual } from "node:util";
import { KeyValue, operation, QuorateError, type QuorateClient } from "@quorate/client";
import { objectKeyOf } from "./kubernetes-objects";
import { actionFor, type UndoStep } from "./undo-step";
import { carryOut } from "./undo-writes";
import { writeOrder } from "./write-order";

const keyValue = (
  key: string,
  fields: Partial<{ value: string; createRevision: number; modRevision: number; lease: bigint }> = {},
): KeyValue => {
  const { value = "old", createRevision = 2, modRevision = 2, lease = 0n } = fields;
  return new KeyValue({
    key: Buffer.from(key),
    value: Buffer.from(value),
    createRevision,
    modRevision,
    version: 1,
    lease,
  });
};
const create = (past: KeyValue): UndoStep => ({ action: "create", past, modRevision: 0 });

/** Keeps keys like a cluster, for transactions that put what they have compared. */
function cluster(steps: readonly UndoStep[], { keysMax = 128, losesAnswer = false } = {}) {
  const stored = new Map<string, KeyValue>();
  const transactions: string[][] = [];
  const stepOf = (put: object): UndoStep =>
    steps.find(({ past }) =>
      isDeepStrictEqual(put, operation.put(past.key, past.value, { lease: past.lease })),
    )!;
  const commit = (own: readonly UndoStep[]) => {
    if (own.length > keysMax)
      throw new QuorateError(
        "INVALID_ARGUMENT",
        "etcdserver: too many operations in txn request",
        "definite",
      );
    if (own.some(({ past, modRevision }) => (stored.get(past.keyText)?.modRevision ?? 0) !== modRevision))
      return { succeeded: false };
    if (own.some(({ past }) => past.lease === 7n))
      throw new QuorateError("NOT_FOUND", "etcdserver: requested lease not found", "definite");
    for (const { past } of own) stored.set(past.keyText, keyValue(past.keyText, { modRevision: 50 }));
    transactions.push(own.map(({ past }) => past.keyText));
    // The repeated request then finds the keys changed.
    return { succeeded: !losesAnswer, revision: 50, results: [] };
  };
  const client = {
    txn: () => ({
      if: () => ({
        then: (...operations: object[]) => ({ commit: async () => commit(operations.map(stepOf)) }),
      }),
    }),
    get: async (key: Uint8Array) => stored.get(Buffer.from(key).toString()),
    timeToLive: async () => undefined,
  } as unknown as QuorateClient;
  const run = async () =>
    Object.fromEntries(
      (await carryOut(writeOrder(steps), client)).map(({ past, action }) => [past.keyText, action]),
    );
  return { stored, transactions, run };
}

describe("the writes of an undo", () => {
  const steps = ["pod", "deployment", "namespace"].map((key, at) =>
    create(keyValue(key, { createRevision: 9 - at })),
  );

  it("come in the order of creation, at one revision if the cluster allows it", async () => {
    const [usual, strict] = [cluster(steps), cluster(steps, { keysMax: 2 })];
    await Promise.all([usual.run(), strict.run()]);
    expect(usual.transactions).toEqual([["namespace", "deployment", "pod"]]);
    expect(strict.transactions).toEqual([["namespace", "deployment"], ["pod"]]);
  });

  it("leave out a key that has changed and one whose lease has ended meanwhile, but write their neighbours", async () => {
    const { stored, run } = cluster([...steps, create(keyValue("leased", { lease: 7n }))]);
    stored.set("pod", keyValue("pod", { value: "new", modRevision: 40 }));
    expect(await run()).toEqual({
      namespace: "create",
      deployment: "create",
      pod: "changed",
      leased: "leased",
    });
    expect(stored.get("pod")?.text).toBe("new");
  });

  it("leave out a live object whose owner has been created anew since the plan", async () => {
    const object = (path: string, metadata: object, modRevision: number): UndoStep => {
      const past = keyValue(`/registry/${path}`, { value: JSON.stringify({ metadata }) });
      return {
        action: modRevision === 0 ? "create" : "overwrite",
        past,
        modRevision,
        object: objectKeyOf(past),
      };
    };
    const set = object("statefulsets/shop/db", { uid: "old" }, 0);
    const claim = object("persistentvolumeclaims/shop/data", { ownerReferences: [{ uid: "old" }] }, 30);
    const { stored, run } = cluster([set, claim]);
    stored.set(set.past.keyText, keyValue(set.past.keyText, { createRevision: 40, modRevision: 40 }));
    stored.set(claim.past.keyText, keyValue(claim.past.keyText, { modRevision: 30 }));
    expect(Object.values(await run())).toEqual(["changed", "orphan"]);
  });

  it("count as done if only their answer was lost", async () => {
    expect(Object.values(await cluster(steps, { losesAnswer: true }).run())).toEqual([
      "create",
      "create",
      "create",
    ]);
  });
});

describe("an undo", () => {
  it("doesn't bring back a place in a lock, even if its lease lives", () => {
    const plan = { plannedAt: 10, wasDeletedLater: false };
    expect(actionFor(keyValue("locks/a/2a", { lease: 0x2an }), undefined, plan)).toBe("leased");
    expect(actionFor(keyValue("shards/0"), undefined, plan)).toBe("create");
  });
});
