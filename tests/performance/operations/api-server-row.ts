// The start of a real kube-apiserver. It is ready when its watch cache and its own informer have all pods.
import { equal } from "node:assert/strict";
import { randomUUID } from "node:crypto";

import { etcdserverpb } from "@quorate/protocol";

import { ControlPlane } from "../../compatibility/clients/kubernetes/control-plane";
import { NAMESPACE_KEYS } from "./data-set";
import { label, type Row, type Scale } from "./row";
import type { Run } from "./run";

/** The objects of the data sets aren't valid, so the API server gets a prefix of its own. */
const PREFIX = "/kubernetes";
const FLAGS = [
  ...["--etcd-prefix", PREFIX, "--etcd-compaction-interval", "0"],
  // No controller creates the service account that this plugin asks of a pod.
  ...["--disable-admission-plugins", "ServiceAccount"],
];
const READY_SECONDS = 300;

export function apiServerRow({ data }: Scale): Row {
  return {
    name: label`kubernetes: API server ready with ${data.keys} pods`,
    isSlow: true,
    hasOwnData: true,
    timeoutSeconds: READY_SECONDS,
    setUp: (run) => writePods(run, data.keys),
    prepare: (run) => async () => {
      const from = performance.now();
      const plane = await startApiServer(run);
      const readyMs = performance.now() - from;
      const { metadata } = JSON.parse(await plane.get(0, "/api/v1/pods?limit=1")) as {
        metadata: { remainingItemCount: number };
      };
      equal(metadata.remainingItemCount + 1, data.keys);
      return readyMs;
    },
  };
}

async function startApiServer(run: Run): Promise<ControlPlane> {
  const endpoints = [run.members.map(({ address }) => `http://${address}`)];
  const starting = ControlPlane.start({
    endpoints,
    flags: FLAGS,
    hasControllers: false,
    readyWithinMs: READY_SECONDS * 1000,
  });
  // The run may end before the start does.
  run.cleanUp.defer(async () => (await starting.catch(() => undefined))?.[Symbol.asyncDispose]());
  return await starting;
}

/** Lets an API server encode one namespace and one pod, and writes copies of them straight into the store. */
async function writePods(run: Run, pods: number): Promise<void> {
  const namespaces = pods / NAMESPACE_KEYS;
  // All names have the same length, so that they can be replaced within the encoded objects.
  const namespaceName = (at: number): string => `team-${`${at % namespaces}`.padStart(5, "0")}`;
  const podName = (at: number): string => `web-${`${at}`.padStart(8, "0")}`;
  const namespaceKey = (at: number): string => `${PREFIX}/namespaces/${namespaceName(at)}`;
  const podKey = (at: number): string => `${PREFIX}/pods/${namespaceName(at)}/${podName(at)}`;
  const plane = await startApiServer(run);
  const create = async (path: string, object: object, key: string): Promise<(at: number) => Buffer> => {
    const { status, body } = await plane.send(0, "POST", path, object);
    equal(status, 201, body);
    const { uid } = (JSON.parse(body) as { metadata: { uid: string } }).metadata;
    const encoded = await readValue(run, key);
    return (at) =>
      Buffer.from(
        encoded
          .replaceAll(namespaceName(0), namespaceName(at))
          .replaceAll(podName(0), podName(at))
          .replace(uid, randomUUID()),
        "latin1",
      );
  };
  const namespace = await create(
    "/api/v1/namespaces",
    { metadata: { name: namespaceName(0) } },
    namespaceKey(0),
  );
  const pod = await create(`/api/v1/namespaces/${namespaceName(0)}/pods`, podNamed(podName(0)), podKey(0));
  // A running API server would decode each copy.
  await plane[Symbol.asyncDispose]();
  await run.fill(namespaces, (at) => ({ key: namespaceKey(at), value: namespace(at) }));
  await run.fill(pods, (at) => ({ key: podKey(at), value: pod(at) }));
}

/** @returns The bytes as Latin-1. */
function readValue({ grpc }: Run, key: string): Promise<string> {
  const { RangeRequest, RangeResponse } = etcdserverpb;
  return grpc.call("etcdserverpb.KV/Range", RangeRequest.encode({ key: Buffer.from(key) }), (response) =>
    Buffer.from(RangeResponse.decode(response).kvs[0]!.value!).toString("latin1"),
  );
}

/** It has about 2 KB in the store, with its defaults and managed fields. */
function podNamed(name: string): object {
  const resources = { cpu: "100m", memory: "128Mi" };
  const container = {
    name: "web",
    image: "registry.example/shop/web:1.42.0",
    ports: [{ name: "http", containerPort: 8080 }],
    env: ["DATABASE_URL", "CACHE_URL", "LOG_LEVEL", "REGION"].map((variable) => ({
      name: variable,
      value: `the-value-of-${variable}`,
    })),
    resources: { requests: resources, limits: resources },
    readinessProbe: { httpGet: { path: "/ready", port: "http" } },
  };
  const labels = {
    "app.kubernetes.io/name": "web",
    "app.kubernetes.io/part-of": "shop",
    "pod-template-hash": "7d4b9c6f58",
  };
  return { metadata: { name, labels }, spec: { nodeName: "node-1", containers: [container] } };
}
