import { createHash } from "node:crypto";
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";

import { succeed } from "../harness/child-process";
import { nodeExecutable, repositoryRoot } from "../harness/repository";
import { temporaryDirectory } from "../harness/temporary-directory";

const script = (body: string, environment = {}) =>
  succeed(
    nodeExecutable,
    [
      "--input-type=module",
      "-e",
      `import * as nats from ${JSON.stringify(join(repositoryRoot, "infra/scripts/nats-server.mjs"))}; ${body}`,
    ],
    environment,
  );

describe("a download of nats-server", () => {
  it.each([
    ["is kept if it is sound", {}, "undefined"],
    ["is refused if its checksum is wrong", { sum: "0".repeat(64) }, "wrong checksum"],
    ["goes through the proxy of the environment", { proxy: "http_proxy" }, "undefined"],
    ["goes through the proxy of npm", { proxy: "npm_config_proxy" }, "undefined"],
    ["is refused if it doesn't run", { program: "exit 126" }, "doesn't run here"],
  ])("%s", async (_, { sum, program, proxy }: { sum?: string; program?: string; proxy?: string }, said) => {
    await using directory = await temporaryDirectory("download");
    const version = (await script("console.log(nats.NATS_SERVER_VERSION)")).trim();
    const name = `nats-server-v${version}-${process.platform}-${process.arch.replace("x64", "amd64")}`;
    mkdirSync(join(directory.path, name));
    writeFileSync(
      join(directory.path, name, "nats-server"),
      `#!/bin/sh\n${program ?? `echo v${version}`}\n`,
      {
        mode: 0o755,
      },
    );
    await succeed("tar", ["-czf", join(directory.path, "archive"), "-C", directory.path, name]);
    const archive = readFileSync(join(directory.path, "archive"));
    const pinned = sum ?? createHash("sha256").update(archive).digest("hex");
    await using server = createServer((_request, response) => response.end(archive));
    // As a proxy, it leads every tunnel to itself.
    server.on("connect", (_request, socket) => {
      socket.write("HTTP/1.1 200 OK\r\n\r\n");
      server.emit("connection", socket);
    });
    await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));

    const target = join(directory.path, "bin/nats-server");
    const served = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    // Nothing listens at port 2.
    const source = `(folder) => nats.fromRelease(folder, "${proxy ? "http://127.0.0.1:2" : served}", "${pinned}")`;
    const environment = proxy ? { [proxy]: served, no_proxy: "", NO_PROXY: "" } : {};
    expect(
      await script(
        `console.log(await nats.fetchNatsServer(${JSON.stringify(target)}, [${source}]))`,
        environment,
      ),
    ).toContain(said);
    expect(existsSync(target)).toBe(said === "undefined");
  });
});
