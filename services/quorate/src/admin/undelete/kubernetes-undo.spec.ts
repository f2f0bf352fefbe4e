import { KeyValue, type QuorateClient } from "@quorate/client";
import { Writer } from "protobufjs/minimal";
import { conflictWarnings } from "./conflicts";
import { objectKeyOf } from "./kubernetes-objects";
import { addressesOfService, metaOf } from "./kubernetes-values";
import { ownerKeysOf, withoutOrphans } from "./orphans";
import { lossOf } from "./result-check";
import { isCreatedAnew, isHarmful, type UndoStep } from "./undo-step";
import { writeOrder } from "./write-order";

interface Fields extends Partial<Pick<UndoStep, "action" | "isAnew">> {
  /** `Kind/name` of an object in the group `apps`. Its name is its UID. */
  readonly owner?: string;
  readonly changedAt?: number;
  readonly value?: string;
  readonly bytes?: number;
}

function step(path: string, createRevision: number, fields: Fields = {}): UndoStep {
  const { action = "create", isAnew = false, changedAt = createRevision, bytes = 0 } = fields;
  const [kind, name] = fields.owner?.split("/") ?? [];
  const ownerReferences = kind ? [{ apiVersion: "apps/v1", kind, name, uid: name }] : [];
  const json = JSON.stringify({ metadata: { uid: path.split("/").at(-1), ownerReferences } });
  const past = new KeyValue({
    ...{ key: Buffer.from(`/registry/${path}`), value: Buffer.from((fields.value ?? json).padEnd(bytes)) },
    ...{ createRevision, modRevision: changedAt, version: 1, lease: 0n },
  });
  return {
    action,
    past,
    modRevision: action === "create" ? 0 : 99,
    object: objectKeyOf(past, "/registry/"),
    isAnew,
  };
}

function volume(uid: string, persistentVolumeReclaimPolicy = "Retain"): UndoStep {
  const spec = { claimRef: { namespace: "shop", name: "data", uid }, persistentVolumeReclaimPolicy };
  return step("persistentvolumes/disk", 3, { value: JSON.stringify({ metadata: {}, spec }) });
}

const nameOf = ({ past }: UndoStep): string => past.keyText.split("/").at(-1)!;
const namesIn = (steps: readonly UndoStep[]): string[] =>
  writeOrder(steps)
    .stages.flat()
    .map((transaction) => transaction.map(nameOf).join(" "));
const HALF = { bytes: 600_000 };
const SECRET = { value: "k8s:enc:aescbc:v1:old:…" };

describe("the order of an undo", () => {
  it("has a missing namespace last and alone, and an owner before what it has adopted", () => {
    const steps = [
      step("namespaces/shop", 2),
      step("configmaps/shop/adopted", 3, { owner: "Deployment/web" }),
      step("deployments/shop/web", 9),
    ];
    expect(namesIn(steps)).toEqual(["web adopted", "shop"]);
  });

  it("lets the dependants of an owned object wait if their namespace is missing, and warns otherwise", () => {
    const steps = [
      step("deployments/shop/web", 3),
      step("replicasets/shop/web-1", 4, { owner: "Deployment/web" }),
      step("pods/shop/web-1-a", 5, { owner: "ReplicaSet/web-1" }),
    ];
    expect(namesIn([step("namespaces/shop", 2), ...steps])).toEqual(["web web-1", "web-1-a", "shop"]);
    expect(namesIn(steps)).toEqual(["web web-1 web-1-a"]);
    expect(writeOrder([step("namespaces/shop", 2), ...steps]).middleLinks).toEqual([]);
    expect(writeOrder(steps).middleLinks).toEqual([steps[1]]);
  });

  it("keeps a StatefulSet with a claim that it got much later, also an encrypted one", () => {
    for (const fields of [{}, SECRET]) {
      const steps = [
        step("statefulsets/shop/my-db", 2, fields),
        ...[3, 4, 5].map((at) => step(`configmaps/shop/c${at}`, at, { ...fields, ...HALF })),
        step("persistentvolumeclaims/shop/my-data-my-db-1", 9, { ...fields, ...HALF }),
      ];
      expect(namesIn(steps).join("|")).toContain("my-db my-data-my-db-1");
      expect(writeOrder(steps).risk).toBe(fields === SECRET ? "encrypted" : undefined);
    }
  });

  it("writes an encrypted object after those that may have adopted it, and sees no risk in one transaction", () => {
    const steps = [
      step("secrets/shop/adopted", 2, { ...SECRET, changedAt: 8 }),
      step("example.com/databases/shop/owner", 7, { ...SECRET, changedAt: 20 }),
    ];
    expect([namesIn(steps), writeOrder(steps).risk]).toEqual([["owner adopted"], undefined]);
  });

  it("names the risk of a family that is too large, unless its namespace is missing", () => {
    const pods = [3, 4, 5].map((at) => step(`pods/shop/db-${at}`, at, { ...HALF, owner: "StatefulSet/db" }));
    const steps = [
      step("statefulsets/shop/db", 9),
      ...pods,
      step("persistentvolumeclaims/shop/data-db-0", 8),
    ];
    expect([namesIn(steps)[0], writeOrder(steps).risk]).toEqual(["db data-db-0 db-3 db-4", "too-large"]);
    expect(writeOrder([...steps, step("namespaces/shop", 1)]).risk).toBeUndefined();
  });
});

describe("an object whose owner doesn't come back", () => {
  const actions = (steps: readonly UndoStep[]): string[] =>
    withoutOrphans(steps, new Map(ownerKeysOf(steps).map((key) => [key, undefined])), 10).map(
      ({ action }) => action,
    );
  const anew = { action: "anew", isAnew: true } as const;

  it("is left alone with its own dependants, above all if it lives under a new owner", () => {
    const steps = [
      step("pods/shop/web-1-a", 4, { owner: "ReplicaSet/web-1" }),
      step("replicasets/shop/web-1", 3, { owner: "Deployment/web" }),
      step("deployments/shop/web", 2, anew),
      step("configmaps/shop/live", 5, { owner: "Deployment/web", action: "overwrite" }),
      step("configmaps/shop/of-a-missing-one", 5, { owner: "Deployment/other" }),
      step("configmaps/shop/free", 6),
    ];
    expect(actions(steps)).toEqual(["orphan", "orphan", "anew", "orphan", "orphan", "create"]);
  });

  it("may be any encrypted one that would be overwritten", () => {
    const claim = (action: "create" | "overwrite") =>
      step("persistentvolumeclaims/shop/data-db-0", 3, { ...SECRET, action });
    const set = step("statefulsets/shop/db", 2, { ...SECRET, ...anew });
    expect([
      actions([set, claim("overwrite")]),
      actions([set, claim("create")]),
      actions([claim("overwrite")]),
    ]).toEqual([["anew", "orphan"], ["anew", "create"], ["orphan"]]);
    const secret = step("secrets/shop/password", 3, { ...SECRET, action: "overwrite" });
    const restarted = step("pods/shop/db-0", 4, anew);
    expect(
      [
        [set, secret],
        [set, { ...secret, isChosen: true }],
        [restarted, secret],
      ].map((steps) => actions(steps)[1]),
    ).toEqual(["orphan", "overwrite", "overwrite"]);
  });

  it("is a live one whose owner can't be found, unless it has that owner now", () => {
    const owners = [{ apiVersion: "example.com/v1", kind: "Database", name: "db", uid: "u1" }];
    const value = JSON.stringify({ metadata: { uid: "u2", ownerReferences: owners } });
    const [live, missing] = (["overwrite", "create"] as const).map((action) =>
      step("configmaps/shop/c", 3, { value, action }),
    );
    expect([live!, { ...live!, liveOwners: ["u1"] }, missing!].flatMap((one) => actions([one]))).toEqual([
      "orphan",
      "overwrite",
      "create",
    ]);
  });

  it("is a volume that would be deleted with its claim", () => {
    const claim = step("persistentvolumeclaims/shop/data", 2, anew);
    expect(["Delete", "Retain"].map((policy) => actions([claim, volume("data", policy)])[1])).toEqual([
      "orphan",
      "create",
    ]);
  });
});

it("an overwrite is harmful if it marks a live object, or takes a volume from its claim", () => {
  const [pod, marked] = [
    step("pods/shop/a", 2),
    step("pods/shop/a", 2, { value: '{"metadata":{"deletionTimestamp":"now"}}' }),
  ];
  const pairs = [
    [marked, pod],
    [pod, marked],
    [volume("old"), volume("new")],
    [volume("old", "Delete"), volume("old")],
  ] as const;
  expect(pairs.map(([past, live]) => isHarmful(past.object!, past.past, live.past))).toEqual([
    true,
    false,
    true,
    false,
  ]);
});

it.each([
  ["/registry/services/api", "10.0.0.1", undefined],
  ["/jobs/a/b", '{"metadata":{}}', undefined],
  ["/kubernetes.io/pods/shop/web", "k8s:enc:", "/kubernetes.io/ pods"],
  ["/a/b/services/specs/shop/web", "k8s\0", "/a/b/ services/specs"],
  ["/a/b/namespaces/shop", "k8s\0", "/a/b/ namespaces"],
  [
    "/k/example.com/databases/shop/db",
    '{"apiVersion":"v","kind":"D","metadata":{"uid":"u"}}',
    "/k/ databases",
  ],
])("the key %s is of Kubernetes only with its format", (key, value, expected) => {
  const revisions = { createRevision: 2, modRevision: 2, version: 1, lease: 0n };
  const found = objectKeyOf(new KeyValue({ ...revisions, key: Buffer.from(key), value: Buffer.from(value) }));
  expect(found && `${found.prefix} ${found.resource}`).toBe(expected);
});

it("an object that an earlier undo has brought back is not created anew", () => {
  const [past, again] = [step("pods/shop/a", 2).past, step("pods/shop/a", 9).past];
  const other = step("pods/shop/b", 9).past;
  const [secret, sameSecret] = [
    step("secrets/shop/a", 2, SECRET).past,
    step("secrets/shop/a", 9, SECRET).past,
  ];
  expect([
    isCreatedAnew(past, again, undefined),
    isCreatedAnew(past, other, undefined),
    isCreatedAnew(secret, sameSecret, sameSecret),
    isCreatedAnew(secret, sameSecret, undefined),
  ]).toEqual([false, true, false, true]);
});

it("the check after an undo finds an object that is gone, replaced or marked", () => {
  const written = { ...step("pods/shop/a", 2), writtenAt: 50 };
  const marked = step("pods/shop/a", 50, { value: '{"metadata":{"deletionTimestamp":"now"}}' });
  const found = [undefined, step("pods/shop/a", 51), marked, step("pods/shop/a", 50, { changedAt: 60 })];
  expect(found.map((one) => lossOf(written, one?.past))).toEqual([
    "was deleted again",
    "was replaced by a new object",
    "is being deleted",
    undefined,
  ]);
});

it("the plan warns of an address that was given away, and of an encryption key that is out of use", async () => {
  const service = (name: string, clusterIP: string) =>
    step(`services/specs/${name}`, 2, {
      value: JSON.stringify({ spec: { clusterIP, ports: [{ nodePort: 30_080 }] } }),
    });
  const live = [
    service("other/taker", "10.0.0.8"),
    step("secrets/other/s", 2, { value: "k8s:enc:aescbc:v1:new:…" }),
  ];
  const client = { pages: () => [{ keyValues: live.map(({ past }) => past) }] } as unknown as QuorateClient;
  expect(
    await conflictWarnings([service("shop/web", "10.0.0.7"), step("secrets/shop/s", 2, SECRET)], client),
  ).toEqual([
    expect.stringContaining(
      "shop/web comes back with the node port 30080, which /registry/services/specs/other/taker has",
    ),
    expect.stringContaining("No live Secret uses the encryption key aescbc:v1:old"),
  ]);
});

it("owners and addresses are read from protobuf", () => {
  const message = (...fields: [number, Uint8Array | string | number][]): Uint8Array => {
    const writer = new Writer();
    for (const [field, value] of fields)
      if (typeof value === "number") writer.uint32(field * 8).int32(value);
      else writer.uint32(field * 8 + 2).bytes(Buffer.from(value));
    return writer.finish();
  };
  const owner = message([1, "StatefulSet"], [3, "db"], [4, "u1"], [5, "apps/v1"], [6, 1]);
  const spec = message(
    [1, message([3, 80], [5, 30_080])],
    [3, "10.0.0.7"],
    [18, "10.0.0.7"],
    [18, "fd00::7"],
  );
  const object = message([1, message([1, "web"], [5, "u2"], [13, owner])], [2, spec]);
  const value = Buffer.concat([Buffer.from("k8s\0"), message([2, object])]);
  expect([metaOf(value), addressesOfService(value)]).toEqual([
    {
      uid: "u2",
      owners: [{ apiVersion: "apps/v1", kind: "StatefulSet", name: "db", uid: "u1" }],
      isBeingDeleted: false,
    },
    ["cluster IP 10.0.0.7", "cluster IP fd00::7", "node port 30080"],
  ]);
});
