import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { natsAccessOf, type NatsAccess } from "../options/nats-access";
import { NatsPorts } from "./nats-port";

const DEFAULTS = natsAccessOf({
  listenClientUrls: ["http://localhost:2379"],
  clientCertAuth: false,
  trustedCaFile: undefined,
  natsInboxes: "private",
});

describe("NatsPorts", () => {
  let dataDir: string;

  beforeAll(() => {
    dataDir = mkdtempSync(join(tmpdir(), "quorate-nats-port-"));
    mkdirSync(join(dataDir, "broker"));
  });
  afterAll(() => rmSync(dataDir, { recursive: true }));

  async function start(): Promise<{ readonly ports: NatsPorts; readonly access: NatsAccess }> {
    const ports = new NatsPorts(dataDir);
    return { ports, access: await ports.choose(DEFAULTS, true) };
  }

  it("differ for members that start at the same time, and are the same at the next start", async () => {
    const others = await Promise.all([1, 2, 3].map(start));
    const own = await start();
    const urls = [own, ...others].flatMap(({ access }) => [access.natsProxyUrl, access.listenNatsUrl]);
    expect(new Set(urls).size).toBe(8);
    own.ports.commit();
    for (const { ports } of others) ports[Symbol.dispose](); // lower ports are free again
    const next = await start();
    next.ports[Symbol.dispose]();
    expect(next.access).toEqual(own.access);
  });
});
