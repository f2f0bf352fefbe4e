import { join } from "node:path";

import { EtcdClient } from "../../harness/etcd-client";
import { findProgram } from "../../harness/etcd-server";
import { eventually } from "../../harness/eventually";
import { HttpCaller } from "../../harness/http-caller";
import { ManagedProcess } from "../../harness/managed-process";
import { freePorts } from "../../harness/ports";
import { QuorateCluster } from "../../harness/quorate-cluster";
import { temporaryDirectory } from "../../harness/temporary-directory";

const PROGRAM = "traefik";
const withinMs = 20_000;
const isInstalled = findProgram(PROGRAM) !== undefined;
if (!isInstalled) console.warn(`Skipped: ${PROGRAM} is not installed.`);

// A proxy that reads its routes from the store and watches them.
(isInstalled ? it : it.skip)(
  "Traefik follows its routes while each member is killed once",
  async () => {
    await using cluster = await QuorateCluster.start({ members: 3 });
    await using directory = await temporaryDirectory(PROGRAM);
    const client = new EtcdClient({ address: cluster.address() });
    const put = async (path: string, value: string): Promise<void> => {
      await client.put({ key: Buffer.from(`traefik/http/${path}`), value: Buffer.from(value) });
    };
    const [web, api] = await freePorts(2);
    await put("services/shop/loadBalancer/servers/0/url", `http://127.0.0.1:${api}`);
    await put("routers/first/service", "shop");
    await put("routers/first/rule", "PathPrefix(`/first`)");

    const proxy = new ManagedProcess({
      command: [
        ...[PROGRAM, `--providers.etcd.endpoints=${cluster.address()}`, "--providers.etcd.rootkey=traefik"],
        ...["--api.insecure=true", `--entrypoints.web.address=127.0.0.1:${web}`],
        `--entrypoints.traefik.address=127.0.0.1:${api}`,
      ],
      logPath: join(directory.path, "log"),
    });
    try {
      proxy.start();
      const pages = new HttpCaller(`127.0.0.1:${api}`);
      const untilRoutes = (...names: readonly string[]): Promise<unknown> =>
        eventually(`Traefik to have ${names.join(", ")}`, { withinMs }, async () => {
          const response = await pages.get("/api/http/routers").catch(() => undefined);
          const routers = (response?.json ?? []) as readonly { name: string; provider: string }[];
          const own = routers.filter(({ provider }) => provider === "etcd").map(({ name }) => name);
          return own.sort().join() === names.map((name) => `${name}@etcd`).join();
        });
      await untilRoutes("first");
      for (const name of cluster.members) {
        await cluster.control("kill", name);
        await cluster.untilWritable(withinMs);
        await put("routers/second/service", "shop");
        await put("routers/second/rule", `PathPrefix(\`/${name}\`)`);
        await untilRoutes("first", "second");
        await client.deleteRange({
          key: Buffer.from("traefik/http/routers/second/"),
          rangeEnd: Buffer.from("traefik/http/routers/second0"),
        });
        await untilRoutes("first");
        await cluster.control("start", name);
      }
    } finally {
      await proxy.kill();
      client.close();
    }
  },
  120_000,
);
