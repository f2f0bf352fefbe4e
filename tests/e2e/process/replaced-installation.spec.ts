import { cpSync, readdirSync, readFileSync, rmSync, symlinkSync } from "node:fs";
import { dirname, join } from "node:path";

import { run } from "../../harness/child-process";
import { HttpCaller } from "../../harness/http-caller";
import { MemberCluster } from "../../harness/member-cluster";
import { nodeExecutable, repositoryRoot, serviceMain } from "../../harness/repository";
import { temporaryDirectory } from "../../harness/temporary-directory";

// Goal: an upgrade installs the new build while members run. Method: a member runs from a copy of the build,
// which is then deleted.
describe("a member whose installed files are gone", () => {
  it("still checks passwords, searches its audit log, serves the page and has its reader", async () => {
    await using directory = await temporaryDirectory("installation");
    const built = dirname(serviceMain("quorate"));
    const installed = join(directory.path, "installed");
    for (const name of ["main.js", "member.part.js", "threads"])
      cpSync(join(built, name), join(installed, name), { recursive: true });
    symlinkSync(join(repositoryRoot, "node_modules"), join(installed, "node_modules"));
    await using members = await MemberCluster.plan({
      members: 1,
      program: join(installed, "main.js"),
      flags: ["--bcrypt-cost", "4", "--audit-log", join(directory.path, "audit.log")],
    });
    members.startInitialMembers();
    await members.leader();
    rmSync(installed, { recursive: true });

    const { address, dataDir } = members.planOf("m1");
    const added = await new HttpCaller(address).post("/v3/auth/user/add", {
      name: "ann",
      password: "secret",
    });
    expect(added.status).toBe(200);
    const audit = await run(nodeExecutable, [serviceMain("quorate"), "audit", "--data-dir", dataDir], {
      timeoutMs: 30_000,
    });
    expect(audit).toMatchObject({
      exitCode: 0,
      stderr: "",
      stdout: expect.stringContaining("ann") as string,
    });
    const page = await fetch(`http://${address}/`, { headers: { accept: "text/html" } });
    expect(await page.text()).toContain("<script");
    const tasks = `/proc/${members.pidOf("m1")}/task`;
    expect(readdirSync(tasks).map((id) => readFileSync(join(tasks, id, "comm"), "utf8"))).toContain(
      "reader\n",
    );
  });
});
