import { cpSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, relative } from "node:path";
import { startNatsServer } from "@quorate/testing";

import { BrokerProbe } from "../harness/broker-probe";
import { succeed } from "../harness/child-process";
import { nodeExecutable, serviceMain } from "../harness/repository";
import { temporaryDirectory } from "../harness/temporary-directory";

describe("a broker with the operator of quorate broker-config", () => {
  it("ends the access of removed, narrowed and replaced JWTs at a reload, and keeps the others", async () => {
    await using out = await temporaryDirectory("operator");
    await using owned = new AsyncDisposableStack();
    const common = ["broker-config", "--cluster=c", "--account=Q", "--members=all", `--out=${out.path}`];
    const write = (...flags: string[]): Promise<string> =>
      succeed(nodeExecutable, [serviceMain("quorate"), ...common, ...flags]);
    await write("--own-operator", "--clients=removed,narrowed,replaced", "--events=narrowed=a/");
    // The broker takes the path as relative to its own temporary directory.
    const config = `include "../${relative(tmpdir(), out.path)}/operator.conf"`;
    const server = owned.adopt(await startNatsServer({ config }), (started) => started.stop());
    const connect = async (file: string): Promise<BrokerProbe> =>
      owned.use(await BrokerProbe.connect(server.url, join(out.path, `${file}.creds`)));
    cpSync(join(out.path, "credentials"), join(out.path, "old"), { recursive: true });
    const outdated = ["removed", "narrowed", "replaced"].map((name) => `old/client-${name}`);
    const connected = await Promise.all(outdated.map(connect));
    const member = await connect("old/member-all");

    rmSync(join(out.path, "credentials/client-replaced.creds"));
    await write("--clients=narrowed,replaced,new", "--events=narrowed=a/b/");
    server.signal("SIGHUP");

    await Promise.all(connected.map(({ connection }) => connection.closed()));
    for (const file of outdated) await expect(connect(file)).rejects.toThrow(/Authorization/);
    for (const name of ["narrowed", "replaced", "new"]) await connect(`credentials/client-${name}`);
    expect(await member.denied([{ operation: "publish", subject: "other" }])).toEqual(["publish other"]);
  }, 90_000);
});
