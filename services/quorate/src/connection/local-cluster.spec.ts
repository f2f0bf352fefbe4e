import { createServer, type AddressInfo, type Server } from "node:net";
import { discoverLocalCluster } from "./local-cluster";

const servers: Server[] = [];
afterAll(() => {
  for (const server of servers) server.close();
});

/** A broker that only greets. */
async function brokerOf(cluster?: string): Promise<string> {
  const info = JSON.stringify({ server_id: "id", version: "2.9.0", max_payload: 1, cluster });
  const server = createServer((socket) => void socket.on("error", () => undefined).end(`INFO ${info}\r\n`));
  await new Promise<void>((resolve) => void server.listen(0, "127.0.0.1", resolve));
  servers.push(server);
  return `nats://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

describe("the cluster on this machine", () => {
  it("is the one that is wanted, or the development cluster", async () => {
    const [plain, dev, prod] = [await brokerOf(), await brokerOf("dev"), await brokerOf("prod")];
    expect(await discoverLocalCluster("prod", {}, [plain, prod])).toEqual({ cluster: "prod", servers: prod });
    expect(await discoverLocalCluster("other", {}, [plain, prod])).toEqual({
      cluster: "other",
      servers: plain,
    });
    expect(await discoverLocalCluster(undefined, {}, [prod, dev])).toEqual({ cluster: "dev", servers: dev });
    expect(await discoverLocalCluster(undefined, {}, [plain])).toEqual({ cluster: "dev", servers: plain });
  });

  it("is missed at once if nothing listens", async () => {
    const url = await brokerOf();
    await new Promise((resolve) => void servers.pop()!.close(resolve));
    await expect(discoverLocalCluster(undefined, {}, [url])).rejects.toThrow(
      "No cluster runs on this machine",
    );
  });
});
