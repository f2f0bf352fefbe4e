import { spawnSync } from "node:child_process";
import { readdirSync, readFileSync } from "node:fs";
import { connect, type Socket } from "node:net";
import { dirname } from "node:path";

import { QuorateClient } from "@quorate/client";

import { run } from "../../harness/child-process";
import { diskFaultsEnvironment, release, stallSyncs } from "../../harness/disk-faults";
import { EtcdClient } from "../../harness/etcd-client";
import { eventually } from "../../harness/eventually";
import { HttpCaller } from "../../harness/http-caller";
import { MemberCluster } from "../../harness/member-cluster";
import { brokerOf } from "../../harness/process-tree";
import { QuorateCluster } from "../../harness/quorate-cluster";
import { nodeExecutable, serviceMain } from "../../harness/repository";

const WITHIN = { withinMs: 40_000, everyMs: 100 };
const FILES_MAX = 256;

function untilPage(pages: HttpCaller, path: string, text: RegExp): Promise<boolean> {
  return eventually(`${path} to show ${String(text)}`, WITHIN, async () =>
    text.test((await pages.get(path)).text),
  );
}

// Goal: no part fails in silence. Method: real processes, of which one part at a time is stopped, starved or
// killed.
describe("each part is watched", () => {
  it.concurrent(
    "a member outlives more connections than it has files, replaces its hung broker meanwhile, and tells of a hung disk",
    async () => {
      await using members = await MemberCluster.plan({ members: 1 });
      const { address, natsUrl, dataDir, flags } = members.planOf("m1");
      members.replan("m1", { flags, environment: diskFaultsEnvironment(dirname(dataDir)) });
      members.start("m1");
      const pid = members.pidOf("m1")!;
      expect(spawnSync("prlimit", [`--pid=${pid}`, `--nofile=${FILES_MAX}`]).status).toBe(0);
      const pages = new HttpCaller(address);
      await untilPage(pages, "/readyz", /^ok/);
      using stack = new DisposableStack();
      const client = stack.adopt(new EtcdClient({ address }), (own) => own.close());
      await client.put({ key: Buffer.from("before") });

      const flood: Socket[] = [];
      stack.defer(() => flood.forEach((socket) => socket.destroy()));
      for (let at = 0; at < FILES_MAX; at += 1)
        for (const [url, hello] of [
          [natsUrl, "CONNECT {}\r\n"],
          [`http://${address}`, "GET /version HTTP/1.1\r\nHost: a\r\n"],
          [`http://${address}`, "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0"],
        ] as const) {
          const socket = connect(Number(new URL(url).port), "127.0.0.1").on("error", () => undefined);
          socket.resume().write(hello);
          flood.push(socket);
        }
      await eventually(
        "refusals",
        WITHIN,
        () => flood.filter(({ closed }) => closed).length >= 2 * FILES_MAX,
      );
      expect(readdirSync(`/proc/${pid}/fd`).length).toBeLessThan(FILES_MAX - 20);

      const hung = brokerOf(pid)!;
      process.kill(hung, "SIGSTOP");
      await eventually("another broker", WITHIN, () => (brokerOf(pid) ?? hung) !== hung);
      expect(() => readFileSync(`/proc/${hung}/stat`)).toThrow();
      await eventually("a put", WITHIN, () => client.put({ key: Buffer.from("after") }));
      for (const socket of flood) socket.destroy();
      await untilPage(pages, "/readyz", /^ok/);

      stallSyncs(dataDir);
      await untilPage(pages, "/readyz/disk", /^\[-\]disk failed/);
      expect((await pages.get("/livez")).text).toBe("ok\n");
      release(dataDir);
      await untilPage(pages, "/readyz", /^ok/);
      expect(members.hasEnded("m1")).toBe(false);
    },
    120_000,
  );

  it.concurrent(
    "the only fan-out can't hang unnoticed",
    async () => {
      await using cluster = await QuorateCluster.start({ members: 1 });
      const pages = new HttpCaller(cluster.address());
      await untilPage(pages, "/readyz", /^ok/);
      await using client = await QuorateClient.connect({ servers: cluster.brokerUrl, cluster: cluster.name });
      const interrupted = Promise.withResolvers<void>();
      const watch = client.watch("key", { onInterrupted: interrupted.resolve });
      await watch.started;
      await cluster.control("pause", "fanout1");
      const args = [serviceMain("quorate"), "doctor", "--endpoints", cluster.address()];
      const [doctor, ready, health, live] = await Promise.all([
        run(nodeExecutable, args, { timeoutMs: WITHIN.withinMs }),
        ...["/readyz", "/health", "/livez"].map((path) => pages.get(path)),
      ]);
      expect(doctor).toMatchObject({
        exitCode: 1,
        stdout: expect.stringMatching(/no fan-out serves watches/) as string,
      });
      expect(ready!.text).toMatch(/^\[-\]watch failed: no fan-out serves watches$/m);
      expect([health!.status, live!.status]).toEqual([503, 200]);
      await client.put("key", "meanwhile");
      await interrupted.promise;
      await cluster.control("resume", "fanout1");
      expect((await watch.next()).value).toMatchObject({ keyValue: { text: "meanwhile" } });
      await untilPage(pages, "/readyz", /^ok/);
    },
    120_000,
  );
});
