import { createServer, type AddressInfo } from "node:net";
import { freePort, PortReservations } from "./ports";

const HOST = "127.0.0.1";

describe("the ports of a cluster that starts", () => {
  it("are not chosen by another one that starts at the same time", async () => {
    using first = new PortReservations();
    using second = new PortReservations();
    const [wanted, next] = [await freePort(HOST, 0), await freePort(HOST, 0)];
    expect(await first.choose(HOST, [wanted, next])).toBe(wanted);
    expect(await second.tryReserve(HOST, wanted)).toBe(false);
    expect(await second.choose(HOST, [wanted, next])).toBe(next);
    first[Symbol.dispose]();
    expect(await second.tryReserve(HOST, wanted)).toBe(true);
  });

  it("are held, and out of the reach of outgoing connections, also if none is preferred", async () => {
    using first = new PortReservations();
    using second = new PortReservations();
    const port = await first.choose(HOST, []);
    expect([port > 60_999, await second.tryReserve(HOST, port)]).toEqual([true, false]);
  });

  it("are never reserved for two clusters", async () => {
    // So many that two draws would have common ports if nobody held them.
    const many = 400;
    using first = new PortReservations();
    using second = new PortReservations();
    expect(new Set([...(await first.reserve(many)), ...(await second.reserve(many))]).size).toBe(2 * many);
  });

  it("are none that a server uses", async () => {
    const server = createServer();
    await new Promise<void>((resolve) => void server.listen(0, HOST, resolve));
    const { port } = server.address() as AddressInfo;
    using ports = new PortReservations();
    expect(await ports.tryReserve(HOST, port)).toBe(false);
    server.close();
  });
});
