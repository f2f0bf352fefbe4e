import { once } from "node:events";
import { createServer, type AddressInfo } from "node:net";
import { BackupRepository, type BlobStore, type Manifest } from "@quorate/backup";
import { BrokerConnection } from "./broker-connection";
import { reportVerification } from "./recorded-verification";

describe("the record of a verification", () => {
  afterEach(() => jest.restoreAllMocks());

  it("waits for a connection only if a broker's port is open", async () => {
    const open = jest.spyOn(BrokerConnection, "open").mockRejectedValue(new Error("no login"));
    const broker = createServer((socket) => socket.end("INFO {}\r\n")).listen(0, "127.0.0.1");
    await once(broker, "listening");
    const natsUrl = `nats://127.0.0.1:${(broker.address() as AddressInfo).port}`;
    const repository = new BackupRepository({ cluster: "dev", key: undefined }, { store: {} as BlobStore });
    const verify = (): Promise<void> =>
      reportVerification({ from: "backups", natsUrl }, repository, Promise.resolve({} as Manifest));
    await verify();
    await broker[Symbol.asyncDispose]();
    expect(open).toHaveBeenCalledTimes(1);
    await verify();
    expect(open).toHaveBeenCalledTimes(1);
  });
});
