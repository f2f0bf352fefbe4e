import { setTimeout as pause } from "node:timers/promises";

import type { ControlPlane } from "./control-plane";

const LEASES = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases";
const EVERY_MS = 200;
/** A kubelet gives up a renewal after this time. */
const TIMEOUT_MS = 10_000;

/** Nodes that renew their leases at the first API server as kubelets do, but more often. */
export class NodeLeases {
  /** The renewals that were refused or too slow. */
  readonly failures: string[] = [];
  readonly #renewals = new Map<string, number>();
  readonly #loops: Promise<void>[] = [];
  #isStopped = false;

  private constructor(private readonly plane: ControlPlane) {}

  static async start(plane: ControlPlane, names: readonly string[]): Promise<NodeLeases> {
    for (const name of names) {
      const lease = { metadata: { name }, spec: { holderIdentity: name, leaseDurationSeconds: 40 } };
      for (const [path, object] of [
        ["/api/v1/nodes", { metadata: { name } }],
        [LEASES, lease],
      ] as const) {
        const { status, body } = await plane.send(0, "POST", path, object);
        if (status !== 201) throw new Error(`POST ${path}: ${status} ${body}`);
      }
    }
    const nodes = new NodeLeases(plane);
    for (const name of names) nodes.#loops.push(nodes.#keepRenewing(name));
    return nodes;
  }

  /** The renewals of the node that has made the fewest. */
  get fewestRenewals(): number {
    return Math.min(...this.#renewals.values());
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await Promise.all(this.#loops);
  }

  async #keepRenewing(name: string): Promise<void> {
    for (let count = 0; !this.#isStopped; count += 1) {
      this.#renewals.set(name, count);
      const from = performance.now();
      // Kubernetes wants microseconds.
      const spec = { renewTime: new Date().toISOString().replace("Z", "000Z") };
      const { status, body } = await this.plane
        .send(0, "PATCH", `${LEASES}/${name}`, { spec })
        .catch((error: unknown) => ({ status: 0, body: String(error) }));
      const ms = Math.round(performance.now() - from);
      if (status !== 200 || ms > TIMEOUT_MS) this.failures.push(`${name} after ${ms} ms: ${status} ${body}`);
      await pause(EVERY_MS);
    }
  }
}
