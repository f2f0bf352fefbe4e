import { writeFile } from "node:fs/promises";
import { join } from "node:path";

import { EtcdClient } from "../../harness/etcd-client";
import { findProgram } from "../../harness/etcd-server";
import { EtcdWatch } from "../../harness/etcd-watch";
import { eventually } from "../../harness/eventually";
import { ManagedProcess } from "../../harness/managed-process";
import { freePorts } from "../../harness/ports";
import { QuorateCluster } from "../../harness/quorate-cluster";
import { temporaryDirectory } from "../../harness/temporary-directory";
import { untilWritable } from "../../harness/until-writable";

const PROGRAM = "haproxy";
const withinMs = 20_000;
const isInstalled = findProgram(PROGRAM) !== undefined;
if (!isInstalled) console.warn(`Skipped: ${PROGRAM} is not installed.`);

/** HAProxy ends the clients' HTTP/2 connections and opens its own, so each call may go to another gateway. */
function configuration(port: number, gateways: readonly string[]): string {
  return `
defaults
  mode http
  timeout connect 2s
  # Without this line, a check fails if it takes longer than its interval.
  timeout check 10s
  timeout client 60s
  timeout server 60s
frontend clients
  bind 127.0.0.1:${port} proto h2
  default_backend gateways
backend gateways
  balance roundrobin
  option httpchk GET /health
${gateways.map((address, at) => `  server g${at} ${address} proto h2 check check-proto h1 inter 200`).join("\n")}
`;
}

(isInstalled ? it : it.skip)(
  "HAProxy spreads calls over the gateways, brings watches and large answers, and does without a gateway that is killed",
  async () => {
    await using cluster = await QuorateCluster.start({ members: 3, gateways: 2 });
    await using directory = await temporaryDirectory(PROGRAM);
    const [port = 0] = await freePorts(1);
    const path = join(directory.path, "haproxy.cfg");
    await writeFile(
      path,
      configuration(
        port,
        ["gateway1", "gateway2"].map((name) => cluster.address(name)),
      ),
    );
    const proxy = new ManagedProcess({
      command: [PROGRAM, "-f", path],
      logPath: join(directory.path, "log"),
    });
    const client = new EtcdClient({ address: `127.0.0.1:${port}` });
    const put = (key: string, value = Buffer.alloc(1000, key)): Promise<unknown> =>
      client.put({ key: Buffer.from(`proxied/${key}`), value });
    const all = { key: Buffer.from("proxied/"), rangeEnd: Buffer.from("proxied0") };
    let watch: EtcdWatch | undefined;
    try {
      proxy.start();
      await untilWritable(`127.0.0.1:${port}`, withinMs);
      await put("first");
      watch = new EtcdWatch(`127.0.0.1:${port}`);
      watch.create({ ...all, startRevision: 1 });
      const keys = Array.from({ length: 500 }, (_none, at) => `${at}`);
      await Promise.all(keys.map((key) => put(key)));
      await Promise.all(["a", "b", "c", "d"].map((key) => put(key, Buffer.alloc(1_000_000, key))));
      await eventually("all events to come", { withinMs }, () => watch!.events.length >= keys.length + 5);
      expect(watch.events).toHaveLength(keys.length + 5);
      const { kvs } = await client.range(all);
      expect(kvs).toHaveLength(keys.length + 5);

      await cluster.control("kill", "gateway2");
      await eventually("the other gateway to get all calls", { withinMs }, async () => {
        const responses = await Promise.allSettled(keys.slice(0, 20).map((key) => put(key)));
        return responses.every(({ status }) => status === "fulfilled");
      });
    } finally {
      watch?.close();
      client.close();
      await proxy.kill();
    }
  },
  90_000,
);
