import { execFile } from "node:child_process";
import { resolve } from "node:path";
import { promisify } from "node:util";
import { systemClock } from "@quorate/base";
import { parseClusterName } from "@quorate/protocol";
import { startNatsServer } from "@quorate/testing";
import { NatsTransport } from "@quorate/transport-nats";
import { Subjects } from "@quorate/wire";
import { MemoryCluster } from "../testing/memory-cluster";

/** Takes away what Node 20.0 doesn't have. `Symbol` is replaced, because its properties can't be deleted. */
const EARLY_NODE = `
  delete AbortSignal.any;
  delete Promise.withResolvers;
  delete Array.fromAsync;
  require("node:zlib").crc32 = undefined;
  const { dispose, asyncDispose, length, name, prototype, ...symbols } = Object.getOwnPropertyDescriptors(Symbol);
  const present = Symbol;
  globalThis.Symbol = Object.defineProperties((text) => present(text), symbols);
`;

const PROGRAM = `
  const { QuorateClient } = require(process.argv[1]);
  (async () => {
    const client = await QuorateClient.connect({ servers: process.argv[2], cluster: "test" });
    const lock = await client.mutex("locks/1").lock();
    let lost = false;
    lock.lost.addEventListener("abort", () => (lost = true));
    // Larger than a message of the broker, so it goes in parts with a checksum.
    await client.put("large", new Uint8Array(1_400_000));
    const { length } = (await client.get("large")).value;
    const { isHeld } = lock;
    await lock[Symbol.asyncDispose]();
    await client.close();
    console.log(JSON.stringify({ length, isHeld, lost }));
  })();
`;

describe("the packed library on an early Node 20", () => {
  it("keeps a lock, and takes large values", async () => {
    const broker = await startNatsServer();
    const options = { servers: [broker.url], name: "gateway" };
    const transport = await NatsTransport.connect(options, { clock: systemClock });
    try {
      const subjects = new Subjects(parseClusterName("test"));
      new MemoryCluster({ transport, subjects, clock: systemClock });
      const library = resolve(__dirname, "../dist/package/index.js"); // made by the build
      const args = ["-e", EARLY_NODE + PROGRAM, library, broker.url];
      const { stdout } = await promisify(execFile)(process.execPath, args, { timeout: 30_000 });
      expect(JSON.parse(stdout)).toEqual({ length: 1_400_000, isHeld: true, lost: false });
    } finally {
      await transport[Symbol.asyncDispose]();
      await broker.stop();
    }
  });
});
