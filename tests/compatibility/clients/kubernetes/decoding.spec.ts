import {
  apiResourceOf,
  builtInKindOf,
  describeObject,
  decodeObject,
  parseRegistryKey,
  storedResourceOf,
  textAt,
} from "@quorate/kubernetes";
import { parse } from "yaml";

import { filledObjects } from "../../../../libs/kubernetes/testing/filled-objects";
import { EtcdClient } from "../../../harness/etcd-client";
import { MemberCluster } from "../../../harness/member-cluster";
import { ControlPlane, missingPrograms } from "./control-plane";
import { WIDGET_DEFINITION } from "./undo/manifests";

jest.setTimeout(180_000);

const missing = missingPrograms();
if (missing.length > 0) console.warn(`Skipped: ${missing.join(", ")} not installed.`);

const SERVER_FLAGS = [
  ...["--advertise-address=127.0.0.1", "--endpoint-reconciler-type=none"],
  ...[
    "--runtime-config=api/all=true",
    "--feature-gates=AllAlpha=true,AllBeta=true,CBORServingAndStorage=false",
  ],
  // The server must not act on the filled objects, whose values make no sense.
  ...["--enable-priority-and-fairness=false", "--watch-cache=false"],
];
/** They are stored as JSON, so Kubernetes has no filled protobuf of them. */
const JSON_KINDS = ["APIService", "CustomResourceDefinition"];

interface Resource {
  readonly name: string;
  readonly kind: string;
  readonly namespaced: boolean;
  readonly verbs: readonly string[];
}

// Goal: the decoder gives what an unmodified API server gives.
(missing.length === 0 ? describe : describe.skip)("the decoder of stored objects", () => {
  const owned = new AsyncDisposableStack();
  let plane: ControlPlane;
  let store: EtcdClient;

  beforeAll(async () => {
    const members = owned.use(await MemberCluster.plan({ members: 1 }));
    members.startInitialMembers();
    const { address } = members.planOf(await members.leader());
    store = owned.adopt(new EtcdClient({ address }), (client) => client.close());
    const options = { endpoints: [[`http://${address}`]], flags: SERVER_FLAGS, hasControllers: false };
    plane = owned.use(await ControlPlane.start(options));
  });
  afterAll(() => owned.disposeAsync());

  const getJson = async <T = unknown>(path: string): Promise<T> => JSON.parse(await plane.get(0, path)) as T;
  const baseOf = (apiVersion: string): string =>
    `/${apiVersion.includes("/") ? "apis" : "api"}/${apiVersion}`;
  const pathOf = (
    apiVersion: string,
    resource: string,
    namespace: string | undefined,
    name: string,
  ): string =>
    [baseOf(apiVersion), ...(namespace ? ["namespaces", namespace] : []), resource, name].join("/");

  it("shows each object that the server has stored as kubectl does", async () => {
    const create = (...words: string[]) => plane.kubectl(0, ["create", ...words]);
    await create("deployment", "api", "--image=api:1.8", "--port=80");
    await create("cronjob", "report", "--image=report", "--schedule=0 * * * *");
    await create("ingress", "web", "--rule=example.com/*=api:http");
    await create("quota", "small", "--hard=cpu=1500m,memory=1Gi");
    await create("poddisruptionbudget", "api", "--selector=app=api", "--min-available=50%");
    await create("secret", "generic", "db", "--from-literal=password=hunter2");
    await plane.kubectl(0, ["create", "--filename", "-"], JSON.stringify(WIDGET_DEFINITION));
    await plane.kubectl(0, ["wait", "--for=condition=Established", "--timeout=50s", "crd", "--all"]);
    const { group, names } = (WIDGET_DEFINITION as { spec: { group: string; names: { kind: string } } }).spec;
    const widget = { apiVersion: `${group}/v1`, kind: names.kind, metadata: { name: "one" } };
    await plane.kubectl(0, ["create", "--filename", "-"], JSON.stringify(widget));

    const { kvs } = await store.range({
      key: Buffer.from("/registry/"),
      rangeEnd: Buffer.from("/registry0"),
    });
    const kinds = new Set<string>();
    for (const { key, value, modRevision } of kvs!) {
      const text = Buffer.from(key!).toString();
      const parsed = parseRegistryKey(text)!;
      // The API has no records of allocators, and no longer serves the version in which definitions are
      // stored.
      if (
        ["ranges", "masterleases", "peerserverleases", "customresourcedefinitions"].includes(parsed.resource)
      )
        continue;
      const shown = describeObject(text, value!, { showSecrets: true, revision: Number(modRevision) })!;
      const path = pathOf(
        textAt(shown.object, "apiVersion")!,
        apiResourceOf(parsed),
        parsed.namespace,
        parsed.name,
      );
      // The server renews its lease meanwhile, so it is asked for that revision.
      const query = `?fieldSelector=metadata.name=${parsed.name}&resourceVersion=${Number(modRevision)}&resourceVersionMatch=Exact`;
      const { items } = await getJson<{ items: object[] }>(path.replace(/\/[^/]+$/, query));
      const kind = builtInKindOf(parsed) ?? names.kind;
      expect(parse(shown.text)).toEqual({
        apiVersion: textAt(shown.object, "apiVersion"),
        kind,
        ...items[0],
      });
      kinds.add(kind);
    }
    expect([...kinds]).toEqual(
      expect.arrayContaining(["APIService", "Deployment", "Ingress", "Service", names.kind]),
    );
  });

  // Validation would refuse objects with all fields, so they go straight into the store. The server then
  // encodes each in both ways.
  it("decodes each version of each built-in kind, with all fields filled, to the server's JSON", async () => {
    const filled = filledObjects();
    const { groups } = await getJson<{ groups: { versions: { groupVersion: string }[] }[] }>("/apis");
    const decoded: Record<string, unknown> = {};
    const served: Record<string, unknown> = {};
    const lacking = new Set<string>();
    for (const apiVersion of [
      "v1",
      ...groups.flatMap(({ versions }) => versions.map((one) => one.groupVersion)),
    ]) {
      const { resources } = await getJson<{ resources: Resource[] }>(baseOf(apiVersion));
      for (const { name, kind, namespaced } of resources.filter(({ verbs }) => verbs.includes("watch"))) {
        const object = filled.find(({ json }) => json["apiVersion"] === apiVersion && json["kind"] === kind);
        if (object === undefined) {
          // The table has no alpha versions that Kubernetes has removed since. Those are shown by number.
          if (!apiVersion.includes("alpha")) lacking.add(kind);
          continue;
        }
        const namespace = namespaced ? "filled" : undefined;
        const key = Buffer.from(
          ["/registry", storedResourceOf(apiVersion, kind), namespace ?? [], "filled"].flat().join("/"),
        );
        await store.put({ key, value: object.protobuf });
        const path = pathOf(apiVersion, name, namespace, "filled");
        const [json, protobuf] = await Promise.all([getJson(path), plane.getProtobuf(0, path)]);
        await store.deleteRange({ key });
        decoded[`${apiVersion} ${kind}`] = decodeObject(protobuf);
        served[`${apiVersion} ${kind}`] = json;
      }
    }
    expect(decoded).toEqual(served);
    expect([...lacking].filter((kind) => ![...JSON_KINDS, "Widget"].includes(kind))).toEqual([]);
    expect(Object.keys(served).length).toBeGreaterThan(60);
  });
});
