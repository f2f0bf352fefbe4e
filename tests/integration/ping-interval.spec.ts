import { systemClock } from "@quorate/base";
import { startNatsServer } from "@quorate/testing";
import { measurePingInterval, type PingInterval } from "@quorate/transport-nats";

async function measure(config: string, intervalMsMax: number): Promise<PingInterval | undefined> {
  const server = await startNatsServer({ config: `server_name: b1\n${config}` });
  try {
    return await measurePingInterval({ servers: [server.url], name: "spec" }, intervalMsMax, systemClock);
  } finally {
    await server.stop();
  }
}

describe("the measured ping interval of a real broker", () => {
  it("is its ping_interval, and not the time until its first ping", async () => {
    const measured = await measure('ping_interval: "4s"', 10_000);
    expect(measured?.broker).toBe("b1");
    expect(Math.abs(measured!.intervalMs - 4000)).toBeLessThan(1000);
  }, 60_000);

  it("is too long to wait for with NATS's default", async () => {
    expect(await measure("", 2000)).toEqual({ broker: "b1", intervalMs: Infinity });
  }, 60_000);
});
