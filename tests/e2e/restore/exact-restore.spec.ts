import { randomBytes } from "node:crypto";
import { cpSync, existsSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { run, type ProcessResult } from "../../harness/child-process";
import { eventually } from "../../harness/eventually";
import { MemberCluster } from "../../harness/member-cluster";
import { nodeExecutable, serviceMain } from "../../harness/repository";
import { temporaryDirectory } from "../../harness/temporary-directory";

jest.setTimeout(120_000);

// Goal: a restore or a rehearsal that exits with 0 has the state that was asked for. Any other names commands
// that work as they are printed.
describe("backups of a member whose users, quotas and key have changed", () => {
  const owned = new AsyncDisposableStack();
  let members: MemberCluster;
  let pathOf: (name: string) => string;
  let dataDir: string;
  /** A revision between the first two backups, at which authentication was on. */
  const POINT = "--to-revision=2";

  const quorate = (...words: string[]) =>
    run(nodeExecutable, [serviceMain("quorate"), ...words], { timeoutMs: 60_000 });
  const atMember = (...words: string[]) => quorate(...words, "--data-dir", dataDir);
  const from = (target: string, key = "old") => [
    "--from",
    pathOf(target),
    "--encryption-key-file",
    pathOf(key),
  ];

  function restore(...words: string[]): Promise<ProcessResult> {
    rmSync(dataDir, { recursive: true, force: true });
    return atMember("restore", "--same-members", `--initial-cluster-token=${members.name}`, ...words);
  }

  /** Returns the arguments of each command that a refusal names. */
  function choicesOf({ exitCode, stderr }: ProcessResult): string[][] {
    expect([exitCode, stderr]).toEqual([1, expect.stringContaining("Nothing was changed")]);
    return [...stderr.matchAll(/^ {2}.*? ((?:restore|backup verify) .*)$/gm)].map(([, line]) =>
      line!.split(" "),
    );
  }

  beforeAll(async () => {
    members = owned.use(await MemberCluster.plan({ members: 1, flags: ["--bcrypt-cost=4"] }));
    const { path } = owned.use(await temporaryDirectory("exact"));
    pathOf = (name) => join(path, name);
    ({ dataDir } = members.planOf("m1"));
    for (const key of ["old", "new"])
      writeFileSync(pathOf(key), randomBytes(32).toString("hex"), { mode: 0o600 });
    const backUp = (key: string) =>
      `backup now --target ${pathOf("rotated")} --encryption-key-file ${pathOf(key)}`;
    const succeed = async (...lines: string[]): Promise<void> => {
      for (const line of lines) expect(await atMember(...line.split(" "))).toMatchObject({ exitCode: 0 });
    };
    members.start("m1");
    await members.leader();
    await succeed(
      "user add root:pw",
      "user grant-role root root",
      "quota set app/ --keys 7",
      "auth enable",
      backUp("old"),
    );
    await succeed(
      "put app/secret hidden --user root:pw",
      "auth disable --user root:pw",
      "quota set app/ --keys 9",
    );
    await succeed("put later 1", backUp("old"));
    cpSync(pathOf("rotated"), pathOf("target"), { recursive: true });
    await succeed("put later 2", backUp("new"));
    await members.stop("m1");
  });
  afterAll(() => owned.disposeAsync());

  it("offer the users and quotas of both sides of a restore point, and give the chosen ones", async () => {
    const choices = choicesOf(await restore(...from("target"), POINT));
    expect(existsSync(dataDir)).toBe(false);
    expect(choices.map((words) => words.at(-1))).toEqual(["earlier", "later"]);
    expect(await quorate(...choices[0]!)).toMatchObject({ exitCode: 0 });
    members.start("m1");
    await eventually("the key", { withinMs: 60_000 }, async () =>
      (await atMember("get", "app/secret", "--user", "root:pw")).stdout.includes("hidden"),
    );
    expect(await atMember("get", "app/secret")).toMatchObject({ exitCode: 1, stdout: "" });
    expect((await atMember("quota", "list", "--user", "root:pw")).stdout).toMatch(/\b1 (?:of|\/) 7\b/);
    await members.stop("m1");
  });

  it("give nothing for a time in the future, and name the last state", async () => {
    const [choice, ...others] = choicesOf(
      await restore(...from("target"), "--to-time", "2999-01-01 12:00 UTC"),
    );
    expect(others).toEqual([]);
    expect((await quorate(...choice!)).stdout).toContain("Restored revision 3");
  });

  it("pass the rehearsal only with the key of the newest state", async () => {
    const verify = (key: string) => quorate("backup", "verify", ...from("rotated", key));
    const [choice] = choicesOf(await verify("old"));
    expect((await quorate(...choice!)).stdout).toContain("Revision 3 can be restored");
    expect(await verify("new")).toMatchObject({
      exitCode: 0,
      stdout: expect.stringContaining("Revision 4 can be") as string,
    });
    expect(await quorate("backup", "verify", "--from", pathOf("rotated"))).toMatchObject({ exitCode: 1 });
  });

  it("are rehearsed at their newest state, also beside a stopped member that remembers a replaced history", async () => {
    const listed = await quorate("backup", "list", ...from("target"), "-w", "json");
    const [{ history }] = JSON.parse(listed.stdout) as [{ history: string }];
    expect(await restore(...from("target"))).toMatchObject({ exitCode: 0 });
    members.start("m1");
    await members.leader();
    const made = await atMember(
      "backup",
      "now",
      "--target",
      pathOf("target"),
      "--encryption-key-file",
      pathOf("old"),
    );
    const [, revision] = /revision (\d+)/.exec(made.stdout)!;
    await members.stop("m1");
    const remembered = { agent: "m1", target: pathOf("target"), cluster: members.name, revision: 3, history };
    writeFileSync(join(dataDir, "sources.json"), JSON.stringify({ format: 1, backups: [remembered] }));
    expect((await atMember("backup", "verify", ...from("target"))).stdout).toContain(
      `Revision ${revision} can be restored`,
    );
  });
});
