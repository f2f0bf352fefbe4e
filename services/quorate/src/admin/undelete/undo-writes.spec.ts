import { isDeepStrictEqual } from "node:util";
import { compare, KeyValue, QuorateError, type QuorateClient } from "@quorate/client";
import { kubernetesObjectOf } from "./kubernetes-objects";
import type { UndoStep } from "./undo-step";
import { writeUndo } from "./undo-writes";
import { planWriteOrder } from "./write-order";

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
const create = (past: KeyValue): UndoStep => ({ action: "create", past, live: undefined });

interface Put {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  readonly lease: bigint;
}

jest.mock("@quorate/client", () => ({
  ...jest.requireActual<object>("@quorate/client"),
  operation: { put: (key: Uint8Array, value: Uint8Array, { lease }: Put): Put => ({ key, value, lease }) },
}));

/**
 * Keeps keys like a cluster in which the lease 7 has ended, for transactions that put what they have
 * compared.
 */
function cluster(steps: readonly UndoStep[], { keysMax = 128, losesAnswer: losesResponse = false } = {}) {
  const stored = new Map<string, KeyValue>();
  const transactions: string[][] = [];
  const nameOf = ({ key }: Pick<Put, "key">): string => Buffer.from(key).toString();
  const commit = (conditions: readonly object[], puts: readonly Put[]) => {
    if (puts.length > keysMax)
      throw new QuorateError(
        "INVALID_ARGUMENT",
        "etcdserver: too many operations in txn request",
        "definite",
      );
    const holding = puts.map((put) =>
      compare.modRevision(put.key, "=", stored.get(nameOf(put))?.modRevision ?? 0),
    );
    if (!isDeepStrictEqual(conditions, holding)) return { succeeded: false };
    if (puts.some(({ lease }) => lease === 7n))
      throw new QuorateError("NOT_FOUND", "etcdserver: requested lease not found", "definite");
    for (const put of puts)
      stored.set(nameOf(put), new KeyValue({ ...put, createRevision: 2, modRevision: 50, version: 1 }));
    transactions.push(puts.map(nameOf));
    // The repeated request then finds the keys changed.
    return { succeeded: !losesResponse, revision: 50, results: [] };
  };
  const client = {
    txn: () => ({
      if: (...conditions: object[]) => ({
        then: (...puts: Put[]) => ({ commit: async () => commit(conditions, puts) }),
      }),
    }),
    get: async (key: Uint8Array) => stored.get(nameOf({ key })),
    timeToLive: async () => undefined,
  } as unknown as QuorateClient;
  const run = async () =>
    Object.fromEntries(
      (await writeUndo(planWriteOrder(steps), client)).map(({ past, action }) => [past.keyText, action]),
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

  it("write a key of a deletion without the lease that has ended meanwhile", async () => {
    const { stored, run } = cluster([
      { ...create(keyValue("leased", { lease: 7n })), leaseHandling: "optional" },
    ]);
    expect([await run(), stored.get("leased")?.lease]).toEqual([{ leased: "create" }, 0n]);
  });

  const json = (members: object): string => JSON.stringify({ apiVersion: "v1", kind: "Any", ...members });

  it.each([
    ["its status", 0, { spec: 3, status: "newest" }],
    ["more", 1, { spec: 1, status: "newest" }],
  ])("keep what a live object has got meanwhile: %s", async (_, spec, expected) => {
    const key = "/registry/deployments/shop/web";
    const past = keyValue(key, { value: json({ spec: 3, status: "new" }) });
    const live = keyValue(key, { value: json({ spec: 0, status: "new" }), modRevision: 30 });
    const { stored, run } = cluster([{ action: "overwrite", past, live, object: kubernetesObjectOf(past) }]);
    stored.set(key, keyValue(key, { value: json({ spec, status: "newest" }), modRevision: 40 }));
    await run();
    expect(stored.get(key)?.json()).toMatchObject(expected);
  });

  it("leave out a live object whose owner has been created anew since the plan", async () => {
    const object = (path: string, metadata: object, modRevision: number): UndoStep => {
      const past = keyValue(`/registry/${path}`, { value: json({ metadata }) });
      const live = modRevision === 0 ? undefined : keyValue(past.keyText, { modRevision });
      return { action: live ? "overwrite" : "create", past, live, object: kubernetesObjectOf(past) };
    };
    const set = object("statefulsets/shop/db", { uid: "old" }, 0);
    const claim = object("persistentvolumeclaims/shop/data", { ownerReferences: [{ uid: "old" }] }, 30);
    const { stored, run } = cluster([set, claim]);
    stored.set(set.past.keyText, keyValue(set.past.keyText, { createRevision: 40, modRevision: 40 }));
    stored.set(claim.past.keyText, keyValue(claim.past.keyText, { modRevision: 30 }));
    expect(Object.values(await run())).toEqual(["changed", "orphan"]);
  });

  it("count as done if only their response was lost", async () => {
    expect(Object.values(await cluster(steps, { losesAnswer: true }).run())).toEqual([
      "create",
      "create",
      "create",
    ]);
  });
});
