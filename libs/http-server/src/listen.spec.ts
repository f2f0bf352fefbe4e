import { once } from "node:events";
import { existsSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { connect, createServer, type Server } from "node:net";
import { networkInterfaces, tmpdir } from "node:os";
import { join } from "node:path";
import { spawnSync } from "node:child_process";
import { ensureAddressesFree, listenOn } from "./listen";

describe("listenOn", () => {
  const directory = mkdtempSync(join(tmpdir(), "quorate-listen-"));
  const path = join(directory, "client:1");
  const servers: Server[] = [];

  afterEach(async () => {
    for (const server of servers.splice(0)) await new Promise((resolve) => server.close(resolve));
  });
  afterAll(() => rmSync(directory, { recursive: true }));

  function listen(url: string): Promise<string> {
    const server = createServer((socket) => socket.end());
    servers.push(server);
    return listenOn(server, url);
  }

  it("returns the port that the system has chosen, and takes localhost for 127.0.0.1", async () => {
    const url = await listen("http://localhost:0");
    const port = Number(/^http:\/\/localhost:(\d+)$/.exec(url)?.[1]);
    await once(connect({ host: "127.0.0.1", port }), "connect");
    await expect(ensureAddressesFree(["http://127.0.0.1:0", url])).rejects.toMatchObject({
      code: "listen",
      message: `Cannot listen on localhost:${port}: another process does (EADDRINUSE). Stop it, or give each process its own --listen-* addresses, also in the environment.`,
    });
  });

  // Some containers have no IPv6.
  (networkInterfaces()["lo"]?.some(({ address }) => address === "::1") === true ? it : it.skip)(
    "takes 0.0.0.0 for IPv6 too, unless an address of IPv6 is named with the same port",
    async () => {
      const port = Number((await listen("http://0.0.0.0:0")).split(":").at(-1));
      for (const host of ["127.0.0.1", "::1"]) await once(connect({ host, port }), "connect");
      await new Promise((resolve) => servers.pop()!.close(resolve));

      const both = [`http://0.0.0.0:${port}`, `http://[::1]:${port}`];
      // A member checks its addresses one by one, and different parts of it then listen on them.
      for (const url of both) await ensureAddressesFree([url]);
      expect([await listen(both[0]!), await listen(both[1]!)]).toEqual(both);
    },
  );

  it("refuses a unix socket in use, and removes its own at the end", async () => {
    expect(await listen(`unix://${path}`)).toBe(`unix://${path}`);
    await once(connect({ path }), "connect");
    await expect(listen(`unixs://${path}`)).rejects.toMatchObject({
      message: `Cannot listen on ${path}: another process does (EADDRINUSE). Stop it, or give each process its own --listen-* addresses, also in the environment.`,
    });
    await new Promise((resolve) => servers.splice(0)[0]!.close(resolve));
    expect(existsSync(path)).toBe(false);
  });

  it("replaces the socket of a process that was killed", async () => {
    const program = `require("net").createServer().listen(${JSON.stringify(path)}, () => process.kill(process.pid, "SIGKILL"))`;
    spawnSync(process.execPath, ["-e", program]);
    expect(existsSync(path)).toBe(true);
    await ensureAddressesFree([`unix://${path}`]);
    await listen(`unix://${path}`);
  });

  it("never deletes a file that is no socket, and refuses a path that would be cut off", async () => {
    writeFileSync(path, "data");
    await expect(listen(`unix://${path}`)).rejects.toThrow(/client:1: this file exists, and is no socket$/);
    expect(existsSync(path)).toBe(true);
    await expect(listen(`unix:///tmp/${"x".repeat(200)}`)).rejects.toThrow(/has at most 10\d bytes$/);
  });
});
