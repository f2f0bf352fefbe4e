import { randomBytes } from "node:crypto";
import type { IncomingMessage } from "node:http";
import { Agent, request } from "node:https";
import { text } from "node:stream/consumers";
import { finished } from "node:stream/promises";

import { ControlPlane } from "../compatibility/clients/kubernetes/control-plane";
import { clientPaths } from "../harness/certificate-directory";
import { percentile } from "./load";
import { measureSettled, type Loaded, type Suite } from "./measure-scenario";
import type { StackedTarget } from "./stacked-targets";

type Verb = "create" | "update" | "get" | "delete";

const OBJECT_BYTES = 10 * 1024;
const MANY_CALLERS = 30;
const CONFIG_MAPS = "/api/v1/namespaces/default/configmaps";

const scenarios = (
  [
    { verb: "create", callers: 1, calls: 400 },
    { verb: "create", callers: MANY_CALLERS, calls: 1200 },
    { verb: "update", callers: MANY_CALLERS, calls: 1200 },
    { verb: "get", callers: MANY_CALLERS, calls: 3000 },
    { verb: "delete", callers: MANY_CALLERS, calls: 1600 },
  ] as const
).map((one) => ({
  ...one,
  name: `${one.verb} 10 KiB by ${one.callers} caller${one.callers === 1 ? "" : "s"}`,
}));

/** The load of a real `kube-apiserver` for each target, which knows all members, the leader first. */
export const kubernetesLoad: Suite = {
  scenarioNames: scenarios.map(({ name }) => name),
  async start(targets, cleanUp) {
    const stores = new Map<StackedTarget, ConfigMaps>();
    for (const target of targets) {
      const tls = target.certificates === undefined ? undefined : clientPaths(target.certificates);
      const flags = tls
        ? [
            `--etcd-cafile=${tls.trustedCaFile}`,
            `--etcd-certfile=${tls.certFile}`,
            `--etcd-keyfile=${tls.keyFile}`,
          ]
        : [];
      const endpoints = [
        (await target.addresses()).map((address) => `${tls ? "https" : "http"}://${address}`),
      ];
      const plane = cleanUp.use(await ControlPlane.start({ endpoints, flags, hasControllers: false }));
      stores.set(target, cleanUp.use(new ConfigMaps(plane.access(0))));
    }
    return async (name, target, { scale }) => {
      const { verb, callers, calls: usualCalls } = scenarios.find((one) => one.name === name)!;
      const calls = Math.ceil(usualCalls * scale);
      const store = stores.get(target)!;
      // Callers that change the same object at once would conflict.
      const needed = { create: 0, update: calls, get: MANY_CALLERS, delete: calls }[verb];
      if (store.count < needed) await store.load("create", MANY_CALLERS, needed - store.count);
      return await measureSettled(target, () => store.load(verb, callers, calls));
    };
  },
};

/** The ConfigMaps of one API server. Their names are consecutive numbers, and the oldest is deleted first. */
class ConfigMaps implements Disposable {
  readonly #access: { readonly url: string; readonly token: string };
  // The API server made its certificate itself.
  readonly #agent = new Agent({ keepAlive: true, rejectUnauthorized: false });
  #first = 0;
  #end = 0;

  constructor(access: { readonly url: string; readonly token: string }) {
    this.#access = access;
  }

  get count(): number {
    return this.#end - this.#first;
  }

  /** @throws {Error} A call failed. */
  async load(verb: Verb, callers: number, calls: number): Promise<Loaded> {
    const latencies: number[] = [];
    const from = performance.now();
    const cpuBefore = process.cpuUsage();
    let next = 0;
    const caller = async (): Promise<void> => {
      while (next < calls) {
        const calledAt = performance.now();
        await this.#call(verb, next++);
        latencies.push(performance.now() - calledAt);
      }
    };
    await Promise.all(Array.from({ length: callers }, caller));
    const seconds = (performance.now() - from) / 1000;
    const { user, system } = process.cpuUsage(cpuBefore);
    const sorted = Float64Array.from(latencies).sort();
    return {
      calls,
      putsPerCall: verb === "get" ? 0 : 1,
      valueBytes: verb === "delete" ? 0 : OBJECT_BYTES,
      callsPerSecond: calls / seconds,
      latency: { p50: percentile(sorted, 0.5), p99: percentile(sorted, 0.99) },
      generatorCores: (user + system) / 1e6 / seconds,
      failures: 0,
    };
  }

  [Symbol.dispose](): void {
    this.#agent.destroy();
  }

  #call(verb: Verb, at: number): Promise<void> {
    const existing = this.#first + (at % this.count);
    switch (verb) {
      case "create":
        return this.#send("POST", CONFIG_MAPS, configMap(this.#end++));
      case "update":
        return this.#send("PUT", `${CONFIG_MAPS}/object-${existing}`, configMap(existing));
      case "get":
        return this.#send("GET", `${CONFIG_MAPS}/object-${existing}`);
      case "delete":
        return this.#send("DELETE", `${CONFIG_MAPS}/object-${this.#first++}`);
    }
  }

  async #send(method: string, path: string, body?: string): Promise<void> {
    const { url, token } = this.#access;
    const headers = { authorization: `Bearer ${token}`, "content-type": "application/json" };
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      request(`${url}${path}`, { method, headers, agent: this.#agent }, resolve)
        .once("error", reject)
        .end(body);
    });
    if (response.statusCode! >= 300)
      throw new Error(`${method} ${path}: ${response.statusCode} ${await text(response)}`);
    await finished(response.resume());
  }
}

/** Its data is new each time, because the API server doesn't store an update that changes nothing. */
function configMap(number: number): string {
  const data = { value: randomBytes((OBJECT_BYTES * 3) / 4).toString("base64") };
  return JSON.stringify({
    apiVersion: "v1",
    kind: "ConfigMap",
    metadata: { name: `object-${number}` },
    data,
  });
}
