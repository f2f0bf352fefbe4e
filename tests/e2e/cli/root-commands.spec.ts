// Goal: a command that root runs opens no file as root that the member's user has named. Files that root
// names itself stay usable.
import { randomBytes } from "node:crypto";
import { chmodSync, statSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";

import { readSources } from "@quorate/raft-node";

import { run, succeed, type ProcessResult } from "../../harness/child-process";
import { eventually } from "../../harness/eventually";
import { ManagedProcess } from "../../harness/managed-process";
import { MemberCluster } from "../../harness/member-cluster";
import { nodeExecutable, serviceMain } from "../../harness/repository";

const NOBODY = 65534;
const WITHIN = { withinMs: 90_000 };

function quorate(...words: readonly string[]): Promise<ProcessResult> {
  return run(nodeExecutable, [serviceMain("quorate"), ...words], { timeoutMs: 90_000 });
}

(process.getuid?.() === 0 ? describe : describe.skip)("root's commands", () => {
  it("read a key that only root may read if their flag names it, but not if the member does", async () => {
    await using cluster = await MemberCluster.plan({ members: 1 });
    const { dataDir } = cluster.planOf("m1");
    const [backups, key] = [`${dataDir}.backups`, `${dataDir}.key`];
    writeFileSync(key, randomBytes(32).toString("hex"), { mode: 0o600 });
    cluster.start("m1");
    await cluster.leader();
    const [member, withKey] = [
      ["--data-dir", dataDir],
      ["--encryption-key-file", key],
    ];
    const agent = new ManagedProcess({
      command: [
        nodeExecutable,
        serviceMain("quorate"),
        "backup",
        "agent",
        ...member,
        "--target",
        backups,
        ...withKey,
      ],
      logPath: `${backups}.log`,
    });
    await using _agent = { [Symbol.asyncDispose]: () => agent.kill() };
    agent.start();
    await quorate("put", "kept", "yes", ...member);
    await eventually(
      "a backup",
      WITHIN,
      async () => (await quorate("backup", "now", ...member)).exitCode === 0,
    );
    await eventually(
      "the member to know of it",
      WITHIN,
      () => readSources(dataDir).backups[0]?.revision === 2,
    );
    chmodSync(dirname(dataDir), 0o755);
    const giveAway = (): Promise<string> => succeed("chown", ["-R", `${NOBODY}:${NOBODY}`, dataDir, backups]);

    await giveAway();
    expect((await quorate("backup", "verify", ...member)).stderr).toMatch(/EACCES.*\.key/);
    expect(await quorate("backup", "verify", ...member, ...withKey)).toMatchObject({ exitCode: 0 });

    await agent.kill();
    await cluster.stop("m1");
    await giveAway();
    expect((await quorate("recover", "--dry-run", ...member)).stdout).toMatch(/EACCES.*\.key/);
    expect(await quorate("recover", "--yes", "--use", "backup", ...member, ...withKey)).toMatchObject({
      exitCode: 0,
    });
    expect(statSync(join(dataDir, "member.json")).uid).toBe(NOBODY);
  }, 300_000);
});
