import { mkdtempSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { ChannelCredentials } from "@grpc/grpc-js";

import { WriteLoad } from "../e2e/support/write-load";
import { EtcdClient } from "../harness/etcd-client";
import { Kubernetes } from "./kubernetes";
import { report, shell, STEP_MS, until } from "./shell";

/**
 * Tests that build on each other in one cluster, while a client writes. After each step, the store must have
 * every acknowledged write.
 */
export class Scene {
  readonly cluster = new Kubernetes();
  /** Ends before the cluster. */
  readonly resources = new AsyncDisposableStack();
  #clients: readonly EtcdClient[] = [];
  #current = 0;
  #load: WriteLoad | undefined;
  /** The loads that have ended, and whose writes the store must have. */
  readonly #ended: WriteLoad[] = [];
  #loads = 0;
  #failed: string | undefined;

  constructor() {
    afterAll(async () => {
      await this.#load?.stop();
      for (const client of this.#clients) client.close();
      await this.resources.disposeAsync();
      await this.cluster[Symbol.asyncDispose]();
    }, STEP_MS);
  }

  step(title: string, act: () => Promise<unknown>, timeoutMs = 3 * STEP_MS): void {
    const test = async (): Promise<void> => {
      if (this.#failed !== undefined) throw new Error(`Not begun, since this has failed: ${this.#failed}`);
      this.#failed = title;
      try {
        if (this.#clients.length > 0) await this.write();
        await act();
        const gapMs = await this.stopWriting();
        for (const load of this.#ended) expect(await until("a read", () => load.violations())).toEqual([]);
        report(`${title}: the longest time without a write was ${(gapMs / 1000).toFixed(1)} s`);
      } catch (error) {
        report(`${title}: ${String(error)}\nThe logs of the nodes are in ${await this.#keepLogs()}`);
        throw error;
      }
      this.#failed = undefined;
    };
    it(title, test, timeoutMs);
  }

  /** From now on the writer uses the first of these addresses, and the next one after each failure. */
  connect(hosts: readonly string[], tls: ChannelCredentials): void {
    for (const client of this.#clients) client.close();
    this.#clients = hosts.map((host) => new EtcdClient({ address: `${host}:2379`, tls, deadlineMs: 5000 }));
  }

  async call<T>(call: (client: EtcdClient) => Promise<T>): Promise<T> {
    try {
      return await call(this.#clients[this.#current % this.#clients.length]!);
    } catch (error) {
      this.#current += 1;
      throw error;
    }
  }

  /** Starts the writer, unless it runs, and waits until it succeeds. */
  async write(): Promise<void> {
    this.#load ??= new WriteLoad(
      { prefix: `writer/${(this.#loads += 1)}/`, writers: 1, pace: "calm" },
      {
        put: (request) => this.call((client) => client.put(request)),
        range: (request) => this.call((client) => client.range(request)),
      },
    );
    const { acknowledged } = this.#load;
    const before = acknowledged.length;
    await until("acknowledged writes", () => acknowledged.length > before + 1);
  }

  /**
   * Stops the writer after a success, for example before a backup that will be restored.
   *
   * @returns Its longest gap.
   */
  async stopWriting(): Promise<number> {
    await this.write();
    const load = this.#load!;
    await load.stop();
    this.#ended.push(load);
    this.#load = undefined;
    return load.longestGapMs();
  }

  /** Returns a function that gives up all writes from now on, as going back to older data does. */
  async mark(): Promise<() => Promise<void>> {
    await this.stopWriting();
    const kept = this.#ended.length;
    await this.write();
    return async () => {
      await this.stopWriting();
      this.#ended.length = kept;
    };
  }

  async #keepLogs(): Promise<string> {
    const directory = mkdtempSync(join(tmpdir(), "quorate-node-logs-"));
    for (const { disk, name } of this.cluster.machines)
      await shell(`cp -r ${disk}/var/log ${directory}/${name} || true`);
    if (this.cluster.directory !== "")
      await shell(`kubectl get pods,events -A -o wide --request-timeout 10s &> ${directory}/pods || true`);
    return directory;
  }
}
