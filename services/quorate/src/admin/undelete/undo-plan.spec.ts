import { KeyValue } from "@quorate/client";
import { decodeObject } from "@quorate/kubernetes";
import * as fc from "fast-check";
import { kubernetesObjectOf } from "./kubernetes-objects";
import { otherOwnerKeys } from "./ownership";
import { describeObjectLoss } from "./result-check";
import {
  isNotRestored,
  encryptionKeyUsageId,
  planUndo,
  unconfirmedHazards,
  type UndoContext,
  type UndoPlan,
} from "./undo-plan";
import { isWrite, planUndoStep, type KeyVersions, type UndoRequest, type UndoStep } from "./undo-step";

const PAST_REVISION = 10;
const PLANNED_AT = 50;
const NOW = Date.UTC(2026, 0, 31, 12);
const API_VERSIONS: Readonly<Record<string, string>> = {
  Job: "batch/v1",
  CronJob: "batch/v1",
  Service: "v1",
  Secret: "v1",
  Ingress: "networking.k8s.io/v1",
  Database: "example.com/v1",
};
const SEALED = { value: "k8s:enc:aescbc:v1:old:then" };
const RESEALED = { value: "k8s:enc:aescbc:v1:old:now", modRevision: 20 };
const HALF = { padding: "x".repeat(600_000) };
const ANEW = { uid: "new", createRevision: 20, modRevision: 20 };
const COMPLETE = { status: { conditions: [{ type: "Complete", status: "True" }] } };

interface Fields extends Partial<Pick<KeyValue, "createRevision" | "modRevision" | "version" | "lease">> {
  /** The controller as `Kind/name`. A name is also the UID, unless `uid` gives another. */
  readonly owner?: string;
  readonly uid?: string;
  readonly metadata?: object;
  readonly spec?: object;
  readonly status?: object | undefined;
  readonly padding?: string;
  /** Replaces the JSON. */
  readonly value?: string;
}

function stored(path: string, fields: Fields = {}): KeyValue {
  const { createRevision = 2, modRevision = 2, version = 1, lease = 0n, spec, status, padding } = fields;
  const [kind, name] = fields.owner?.split("/") ?? [];
  const owner = { apiVersion: API_VERSIONS[kind!] ?? "apps/v1", kind, name, uid: name, controller: true };
  const metadata = {
    uid: fields.uid ?? path.split("/").at(-1),
    ownerReferences: kind ? [owner] : [],
    ...fields.metadata,
  };
  const value =
    fields.value ?? JSON.stringify({ apiVersion: "v1", kind: "Any", metadata, spec, status, padding });
  const key = Buffer.from(path.startsWith("plain") ? path : `/registry/${path}`);
  return new KeyValue({ key, value: Buffer.from(value), createRevision, modRevision, version, lease });
}

type Options = Partial<UndoRequest & UndoContext & Omit<KeyVersions, "past" | "live">>;

function planOf(past: readonly KeyValue[], live: readonly KeyValue[] = [], options: Options = {}): UndoPlan {
  const request = {
    onlyMissing: false,
    kubernetesPrefix: undefined,
    replaced: [],
    rerun: [],
    isUnreviewed: false,
    time: NOW,
    ...options,
  };
  const liveAt = (key: string): KeyValue | undefined => live.find(({ keyText }) => keyText === key);
  const steps = past.flatMap(
    (one) =>
      planUndoStep({ plannedAt: PLANNED_AT, ...options, past: one, live: liveAt(one.keyText) }, request) ??
      [],
  );
  const objects = live.map((one) => ({
    keyText: one.keyText,
    modRevision: one.modRevision,
    object: kubernetesObjectOf(one)!,
  }));
  const surroundings = {
    ...{ pastRevision: PAST_REVISION, restored: new Set<string>(), provenSteps: new Set<UndoStep>() },
    endedLeases: new Set([0x2an]),
    deletedCronJobs: new Map<string, Uint8Array>(),
    services: objects.filter(({ keyText }) => keyText.includes("/services/specs/")),
    usedEncryptionKeys: new Set(objects.flatMap(({ object }) => encryptionKeyUsageId(object) ?? [])),
    ...options,
    live: new Map([...otherOwnerKeys(steps)].map((key) => [key, liveAt(key)])),
  };
  return planUndo(steps, surroundings, request);
}

const nameOf = ({ past }: UndoStep): string => past.keyText.split("/").at(-1)!;
const actionsOf = (...given: Parameters<typeof planOf>): string[] =>
  planOf(...given).steps.map(({ action }) => action);
const stagesOf = ({ order }: UndoPlan): string[][] =>
  order.stages.map((stage) => stage.map((transaction) => transaction.map(nameOf).join(" ")));
const hazardsOf = (...given: Parameters<typeof planOf>): string[] =>
  unconfirmedHazards(planOf(...given)).map(({ confirmation }) => confirmation);

const NAMESPACE = stored("namespaces/shop");
const WEB = [
  stored("deployments/shop/web"),
  stored("replicasets/shop/web-1", { owner: "Deployment/web" }),
  stored("pods/shop/web-1-a", { owner: "ReplicaSet/web-1" }),
];
const DATABASE = [
  stored("example.com/databases/shop/orders"),
  stored("statefulsets/shop/db", { owner: "Database/orders" }),
  stored("persistentvolumeclaims/shop/data", { owner: "StatefulSet/db" }),
];
/** It shows that the encryption key of {@link SEALED} is in use. */
const OTHER_SECRET = stored("secrets/other/s", SEALED);

describe("an undo rewinds no work:", () => {
  it("it writes no live Job, Pod or Lease, and no old status, whatever has changed and is replaced", async () => {
    const state = fc.record({
      spec: fc.record({ a: fc.nat(2) }),
      status: fc.option(fc.record({ b: fc.nat(2) }), { nil: undefined }),
    });
    const resource = fc.constantFrom("jobs", "pods", "leases", "deployments", "cronjobs", "example.com/jobs");
    await fc.assert(
      fc.property(resource, state, state, fc.boolean(), (path, then, now, isReplaced) => {
        const live = stored(`${path}/shop/x`, { ...now, modRevision: 20 });
        const { steps } = planOf([stored(`${path}/shop/x`, then)], [live], {
          replaced: isReplaced ? ["/"] : [],
        });
        const isWanted = then.spec.a !== now.spec.a && !["jobs", "pods", "leases"].includes(path);
        const written = steps.filter(isWrite).map(({ past }) => decodeObject(past.value)!);
        expect(written.map(({ spec, status }) => ({ spec, status }))).toEqual(
          isWanted ? [{ spec: then.spec, status: now.status }] : [],
        );
        expect(steps.filter(isNotRestored)).toEqual([]);
      }),
      { numRuns: 300 },
    );
  });

  const hourly = (lastScheduleTime: string, suspend = false): Fields => ({
    spec: { schedule: "0 * * * *", timeZone: "UTC", suspend },
    status: { lastScheduleTime },
  });

  it.each<[string, string, Fields, string]>([
    ["an unfinished Job", "jobs", {}, "rerun"],
    ["a finished Job", "jobs", COMPLETE, "create"],
    ["an encrypted Job", "jobs", SEALED, "rerun"],
    [
      "a Pod that runs once",
      "pods",
      { spec: { restartPolicy: "Never" }, status: { phase: "Running" } },
      "rerun",
    ],
    [
      "a Pod that has run",
      "pods",
      { spec: { restartPolicy: "Never" }, status: { phase: "Succeeded" } },
      "create",
    ],
    ["a Pod that runs always", "pods", { spec: { restartPolicy: "Always" } }, "create"],
    ["a CronJob that was due since", "cronjobs", hourly("2026-01-31T10:00:00Z"), "rerun"],
    ["a CronJob that wasn't", "cronjobs", hourly("2026-01-31T12:00:00Z"), "create"],
    ["an encrypted CronJob", "cronjobs", SEALED, "rerun"],
    ["an encrypted Pod", "pods", SEALED, "rerun"],
    [
      "a CronJob whose run is past its deadline",
      "cronjobs",
      { spec: { schedule: "30 * * * *", timeZone: "UTC", startingDeadlineSeconds: 60 } },
      "create",
    ],
    ["a suspended CronJob", "cronjobs", hourly("2026-01-31T10:00:00Z", true), "create"],
  ])(
    "%s that is missing is judged by whether it would run, unless the user chooses it",
    (_, path, fields, action) => {
      const past = [stored(`${path}/shop/x`, fields)];
      expect(actionsOf(past)).toEqual([action]);
      expect(actionsOf(past, [], { rerun: [`/registry/${path}/shop/y`] })).toEqual([action]);
      expect(actionsOf(past, [], { rerun: [`/registry/${path}/`] })).toEqual(["create"]);
    },
  );

  it("a CronJob goes on with its schedule, unless the run that it would start has happened before its deletion", () => {
    const at = (hour: number): KeyValue => stored("cronjobs/shop/x", hourly(`2026-01-31T${hour}:00:00Z`));
    const sealed = stored("cronjobs/shop/x", SEALED);
    const action = (past: KeyValue, { keyText, value }: KeyValue): string[] =>
      actionsOf([past], [], { deletedCronJobs: new Map([[keyText, value]]) });
    expect([at(10), at(11), at(12), sealed].flatMap((deleted) => action(at(10), deleted))).toEqual([
      "create",
      "create",
      "rerun",
      "rerun",
    ]);
    expect(action(sealed, sealed)).toEqual(["create"]);
  });

  it("a CronJob that replaces a new one needs that choice too", () => {
    const past = [stored("cronjobs/shop/x", hourly("2026-01-31T10:00:00Z"))];
    const actions = [[], ["/"]].flatMap((rerun) =>
      actionsOf(past, [stored("cronjobs/shop/x", ANEW)], { replaced: ["/"], rerun }),
    );
    expect(actions).toEqual(["rerun", "overwrite"]);
  });

  it("the unfinished Pod of a Job stays away, also if the Job comes back", () => {
    const pod = stored("pods/shop/j-a", { owner: "Job/j", spec: { restartPolicy: "Never" } });
    expect(actionsOf([NAMESPACE, stored("jobs/shop/j"), pod], [], { rerun: ["/"] })).toEqual([
      "create",
      "create",
      "managed",
    ]);
  });

  it("what a controller makes comes back only with it, and a Pod only with its namespace", () => {
    expect(actionsOf([NAMESPACE, ...WEB])).toEqual(["create", "create", "create", "create"]);
    expect(actionsOf([NAMESPACE, ...WEB], WEB.slice(0, 2))).toEqual(["create", "create"]);
    expect(actionsOf(WEB)).toEqual(["create", "create", "managed"]);
    expect(actionsOf(WEB, WEB.slice(0, 1))).toEqual(["managed", "managed"]);
    const cronJob = stored("cronjobs/shop/nightly");
    expect(actionsOf([stored("jobs/shop/nightly-1", { owner: "CronJob/nightly" })], [cronJob])).toEqual([
      "managed",
    ]);
  });

  it("only the Endpoints that a user fills are overwritten", () => {
    const labels = { "endpoints.kubernetes.io/managed-by": "endpoint-controller" };
    const actions = [{ labels }, {}].flatMap((metadata) =>
      actionsOf(
        [stored("services/endpoints/shop/web", { metadata })],
        [stored("services/endpoints/shop/web", { metadata, padding: "x" })],
      ),
    );
    expect(actions).toEqual(["managed", "overwrite"]);
  });

  it("an encrypted object that has a status is overwritten only on request", () => {
    const past = [stored("statefulsets/shop/db", SEALED), stored("secrets/shop/s", SEALED)];
    const live = [stored("statefulsets/shop/db", RESEALED), stored("secrets/shop/s", RESEALED)];
    expect(actionsOf(past, live)).toEqual(["harmful", "overwrite"]);
    expect(actionsOf(past, live, { replaced: ["/registry/statefulsets/"] })).toEqual([
      "overwrite",
      "overwrite",
    ]);
  });

  it("a status that changes after the plan doesn't count as a change", () => {
    const web = (replicas: number, ready: number, modRevision: number) =>
      stored("deployments/shop/web", { spec: { replicas }, status: { ready }, modRevision });
    const actions = [web(0, 1, 60), web(5, 1, 60)].flatMap((live) =>
      actionsOf([web(3, 3, 2)], [live], { planned: web(0, 2, 40) }),
    );
    expect(actions).toEqual(["overwrite", "changed"]);
  });

  it("a namespace that is being deleted loses its phase with its mark", () => {
    const live = stored("namespaces/shop", {
      metadata: { deletionTimestamp: "now" },
      status: { phase: "Terminating" },
    });
    const { steps } = planOf([stored("namespaces/shop", { status: { phase: "Active" } })], [live]);
    expect(decodeObject(steps[0]!.past.value)).toMatchObject({ status: { phase: "Active" } });
  });
});

describe("a missing object whose old value is marked for deletion", () => {
  const MARKED = { metadata: { deletionTimestamp: "now" } };

  it("comes back only with --replace, or in the undo of the last deletion", () => {
    const claim = stored("persistentvolumeclaims/shop/data", MARKED);
    const requests = [{}, { replaced: ["/registry/persistentvolumeclaims/"] }, { onlyMissing: true }];
    expect(requests.flatMap((request) => actionsOf([claim], [], request))).toEqual([
      "harmful",
      "create",
      "create",
    ]);
  });

  it("keeps the objects in it away, if it is a namespace", () => {
    const objects = [
      stored("namespaces/shop", MARKED),
      stored("configmaps/shop/a"),
      stored("configmaps/other/a"),
    ];
    expect(actionsOf(objects)).toEqual(["harmful", "orphan", "create"]);
  });

  it("is no failure, if its controller replaces it", () => {
    expect(actionsOf([stored("pods/shop/web-1-a", { owner: "ReplicaSet/web-1", ...MARKED })])).toEqual([
      "managed",
    ]);
  });
});

describe("--yes alone is not enough", () => {
  it("for three links of ownership in a namespace that exists", () => {
    expect([DATABASE, DATABASE.slice(0, 2), [NAMESPACE, ...DATABASE]].map((past) => hazardsOf(past))).toEqual(
      [["controllers-stopped"], [], []],
    );
  });

  it("for a family that is too large, unless its namespace is missing", () => {
    const family = [
      stored("statefulsets/shop/db"),
      ...[1, 2, 3].map((at) => stored(`configmaps/shop/c${at}`, { ...HALF, owner: "StatefulSet/db" })),
    ];
    expect([hazardsOf(family), hazardsOf([NAMESPACE, ...family])]).toEqual([["controllers-stopped"], []]);
  });

  it("for encrypted objects, but for Secrets that can be written after all that may own them", () => {
    const secret = stored("secrets/shop/s", SEALED);
    const large = [1, 2, 3].map((at) =>
      stored(`secrets/shop/s${at}`, { value: SEALED.value + HALF.padding }),
    );
    const live = [OTHER_SECRET, stored("configmaps/other/c", SEALED)];
    const isSafe = (...past: KeyValue[]): boolean => hazardsOf(past, live).length === 0;
    const configMap = stored("configmaps/shop/c", SEALED);
    expect([isSafe(NAMESPACE, secret, ...WEB), isSafe(secret, WEB[0]!), isSafe(configMap)]).toEqual([
      true,
      true,
      true,
    ]);
    expect([
      isSafe(NAMESPACE, configMap),
      isSafe(NAMESPACE, ...large),
      isSafe(...large),
      isSafe(secret, ...WEB),
      isSafe(NAMESPACE, secret, stored("configmaps/shop/c", { owner: "Secret/s" })),
    ]).toEqual([false, false, false, false, false]);
    expect(stagesOf(planOf([NAMESPACE, secret, WEB[0]!]))).toEqual([["web"], ["s shop"]]);
  });

  it("for an address that another Service has, or may have", () => {
    const service = (name: string, clusterIP: string, nodePort = 0) =>
      stored(`services/specs/${name}`, { spec: { clusterIP, ports: [{ nodePort }] }, modRevision: 20 });
    const web = [service("shop/web", "10.0.0.7", 30_080)];
    expect(planOf(web, [service("other/taker", "10.0.0.8", 30_080)]).hazards.map(({ text }) => text)).toEqual(
      [
        expect.stringContaining(
          "shop/web comes back with the node port 30080, which /registry/services/specs/other/taker has",
        ),
      ],
    );
    const rivals = [
      service("o/a", "10.0.0.7"),
      service("o/a", "10.0.0.8"),
      stored("services/specs/o/a", RESEALED),
      stored("services/specs/o/a", SEALED),
    ];
    expect(rivals.map((rival) => hazardsOf(web, [rival]).length)).toEqual([1, 0, 1, 0]);
    expect(hazardsOf(web, [], { services: undefined })).toEqual(["address-conflict"]);
    expect(hazardsOf([service("shop/a", "None")], [service("other/b", "None")])).toEqual([]);
  });

  it.each(["secrets", "configmaps", "example.com/databases"])(
    "for an encryption key that no live object in %s uses",
    (path) => {
      const past = [stored(`${path}/shop/x`, SEALED)];
      const rotated = stored(`${path}/other/x`, { value: "k8s:enc:aescbc:v1:new:now" });
      expect(hazardsOf(past, [rotated, stored("roles/other/x", SEALED)])).toEqual(["encryption-key"]);
      expect(hazardsOf(past, [rotated, stored(`${path}/other/y`, SEALED)])).toEqual([]);
    },
  );

  it("and each confirmation lifts only its own refusal", () => {
    const plan = planOf([...DATABASE, stored("secrets/shop/s", SEALED)]);
    expect(unconfirmedHazards(plan, ["controllers-stopped"]).map(({ confirmation }) => confirmation)).toEqual(
      ["encryption-key"],
    );
    expect(unconfirmedHazards(plan, ["controllers-stopped", "encryption-key"])).toEqual([]);
  });
});

describe("the order of an undo", () => {
  it("has each owner first, and each link below the second a stage later, for any tree in a missing namespace", async () => {
    const tree = fc.array(fc.record({ parent: fc.nat(), createRevision: fc.integer({ min: 2, max: 9 }) }), {
      maxLength: 8,
    });
    await fc.assert(
      fc.property(tree, (nodes) => {
        const parents = nodes.map(({ parent }, at) => (parent % (at + 1)) - 1);
        const objects = nodes.map(({ createRevision }, at) =>
          stored(`statefulsets/shop/${at}`, {
            createRevision,
            ...(parents[at]! >= 0 && { owner: `StatefulSet/${parents[at]}` }),
          }),
        );
        const stages = stagesOf(planOf([NAMESPACE, ...objects])).map((stage) => stage.join(" ").split(" "));
        const stageOf = (at: number): number => stages.findIndex((names) => names.includes(`${at}`));
        expect(stages.at(-1)).toEqual(["shop"]);
        for (const [at, parent] of parents.entries()) {
          expect(stages.flat().indexOf(`${at}`)).toBeGreaterThan(stages.flat().indexOf(`${parent}`));
          if (parent >= 0 && parents[parent]! >= 0) expect(stageOf(at)).toBeGreaterThan(stageOf(parent));
        }
      }),
    );
  });

  it("has a claim before the StatefulSet that would replace it", () => {
    const past = [
      stored("statefulsets/shop/db", HALF),
      stored("configmaps/shop/c", HALF),
      stored("persistentvolumeclaims/shop/data-db-1", { ...HALF, createRevision: 9 }),
    ];
    expect(stagesOf(planOf(past))).toEqual([["data-db-1 c", "db"]]);
  });
});

describe("an object of Kubernetes is left alone", () => {
  it("if it was created anew, and so are the objects that the old one owned", () => {
    const past = [
      stored("statefulsets/shop/db"),
      stored("configmaps/shop/missing", { owner: "StatefulSet/db" }),
      stored("configmaps/shop/live", { owner: "StatefulSet/db" }),
      stored("configmaps/shop/of-another", { owner: "Deployment/other" }),
      stored("configmaps/shop/free"),
    ];
    const live = [
      stored("statefulsets/shop/db", ANEW),
      stored("configmaps/shop/live", { owner: "StatefulSet/new" }),
    ];
    expect(
      planOf(past, live)
        .steps.filter(isNotRestored)
        .map(({ action }) => action),
    ).toEqual(["anew", "orphan", "orphan", "orphan"]);
    expect(actionsOf(past, live, { replaced: ["/registry/statefulsets/"] })).toEqual([
      "overwrite",
      "create",
      "overwrite",
      "orphan",
      "create",
    ]);
  });

  it("but not if an earlier undo has brought it back", () => {
    const again = { createRevision: 20, modRevision: 21 };
    expect(
      actionsOf([stored("secrets/shop/s")], [stored("secrets/shop/s", { ...again, padding: "x" })]),
    ).toEqual(["overwrite"]);
    const past = stored("secrets/shop/s", SEALED);
    const live = [stored("secrets/shop/s", { ...RESEALED, ...again })];
    expect([actionsOf([past], live, { first: past }), actionsOf([past], live)]).toEqual([
      ["overwrite"],
      ["anew"],
    ]);
  });

  it("but not if an Ingress owns it that is live", () => {
    const past = [stored("example.com/certificates/shop/tls", { owner: "Ingress/www" })];
    expect([actionsOf(past, [stored("ingress/shop/www")]), actionsOf(past)]).toEqual([
      ["create"],
      ["orphan"],
    ]);
  });

  it("if it is live and its old owner can't be found, unless it has that owner now", () => {
    const past = [stored("configmaps/shop/c", { owner: "Database/db" })];
    const lives = [
      [stored("configmaps/shop/c")],
      [stored("configmaps/shop/c", { owner: "Database/db", padding: "x" })],
      [],
    ];
    expect(lives.flatMap((live) => actionsOf(past, live))).toEqual(["orphan", "overwrite", "create"]);
  });

  it("if it is live and encrypted while any possible owner stays away; a missing one comes back", () => {
    const past = [
      stored("statefulsets/shop/db"),
      stored("secrets/shop/live", SEALED),
      stored("secrets/shop/missing", SEALED),
    ];
    const live = stored("secrets/shop/live", RESEALED);
    expect(actionsOf(past, [live, stored("statefulsets/shop/db", ANEW)])).toEqual([
      "anew",
      "orphan",
      "create",
    ]);
    expect(actionsOf(past, [live])).toEqual(["create", "overwrite", "create"]);
  });

  const volume = (uid: string, persistentVolumeReclaimPolicy = "Retain"): KeyValue =>
    stored("persistentvolumes/disk", {
      spec: { claimRef: { namespace: "shop", name: "data", uid }, persistentVolumeReclaimPolicy },
    });

  it("if it is a volume that would be deleted with its claim", () => {
    expect(["Delete", "Retain"].flatMap((policy) => actionsOf([volume("data", policy)]))).toEqual([
      "orphan",
      "create",
    ]);
  });

  it("if the old value would mark it, or part a volume and its claim", () => {
    const plain = stored("configmaps/shop/a");
    const marked = stored("configmaps/shop/a", { metadata: { deletionTimestamp: "now" } });
    const claim = (spec: object): KeyValue => stored("persistentvolumeclaims/shop/data", { spec });
    const pairs = [
      [marked, plain],
      [plain, marked],
      [volume("old"), volume("new")],
      [volume("old"), volume("old", "Delete")],
      [claim({}), claim({ volumeName: "disk" })],
    ] as const;
    expect(pairs.flatMap(([past, live]) => actionsOf([past], [live]))).toEqual([
      "harmful",
      "overwrite",
      "harmful",
      "overwrite",
      "harmful",
    ]);
  });
});

describe("any key", () => {
  it("that may be from before the given time is overwritten only after the plan was seen", () => {
    const past = [stored("plain/after", { value: "old" }), stored("plain/near", { value: "old" })];
    const live = [
      stored("plain/after", { modRevision: 13, version: 2 }),
      stored("plain/near", { modRevision: 11, version: 2 }),
    ];
    const actions = (isUnseen: boolean) =>
      actionsOf(past, live, { latestCandidateRevision: 12, isUnreviewed: isUnseen });
    expect([actions(true), actions(false)]).toEqual([
      ["overwrite", "uncertain"],
      ["overwrite", "overwrite"],
    ]);
  });

  it("of an ended lease comes back only with a deletion, and then without the lease; nobody misses an event", () => {
    const past = [
      stored("plain/key", { value: "v", lease: 0x2an }),
      stored("events/shop/e", { lease: 0x2an }),
    ];
    expect(planOf(past).steps.map((step) => [step.action, isNotRestored(step)])).toEqual([
      ["leased", true],
      ["leased", false],
    ]);
    expect(planOf(past, [], { onlyMissing: true }).steps).toMatchObject([
      { action: "create", leaseHandling: "ended" },
      { action: "leased" },
    ]);
  });

  it.each([
    "locks/a/ID",
    "locks/a/ID-3",
    "work/taken/0000000000000007-x",
    "quorate/transactions/x",
    "quorate/users/ann/x",
  ])(
    "like %s could block others, so it comes back only with a deletion, and while its lease lives",
    (key) => {
      const actions = (lease: bigint, onlyMissing: boolean): string[] =>
        actionsOf([stored(`plain/${key.replace("ID", lease.toString(16))}`, { value: "", lease })], [], {
          onlyMissing,
        });
      expect([actions(7n, true), actions(7n, false), actions(0x2an, true)].flat()).toEqual([
        "create",
        "leased",
        "leased",
      ]);
    },
  );

  it("that is live is no part of the undo of a deletion", () => {
    expect(
      actionsOf([stored("plain/key", { value: "old" })], [stored("plain/key")], { onlyMissing: true }),
    ).toEqual([]);
  });
});

it("the check after an undo finds an object that is gone, replaced or marked", () => {
  const written = { ...planOf([WEB[0]!]).steps[0]!, writtenAtRevision: 50 };
  const found = [
    { createRevision: 51 },
    { metadata: { deletionTimestamp: "now" } },
    { createRevision: 50, modRevision: 60 },
  ];
  expect(
    [undefined, ...found.map((fields) => stored("deployments/shop/web", fields))].map((one) =>
      describeObjectLoss(written, one),
    ),
  ).toEqual(["was deleted again", "was replaced by a new object", "is being deleted", undefined]);
});
