import { spawn } from "node:child_process";
import { cpSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";

import { inheritedEnvironment, CapturedOutput, killAndWait } from "../../harness/child-process";
import { findProgram } from "../../harness/etcd-server";
import { eventually } from "../../harness/eventually";
import { writeNscStandIn } from "../../harness/nsc-stand-in";
import { freePorts } from "../../harness/ports";
import { nodeExecutable, repositoryRoot, serviceMain } from "../../harness/repository";
import { temporaryDirectory } from "../../harness/temporary-directory";
import { WalkThroughShell } from "./walk-through";

const STEP_MS = 60_000;
const MEMBERS = [1, 2, 3];
const PORTS = ["2379", "2380", "4222"];
/** The second page continues with the cluster of the first. */
const page = ["docs/tasks/security.md", "docs/tasks/secure-brokers.md"]
  .map((path) => readFileSync(join(repositoryRoot, path), "utf8"))
  .join("\n");
const missing = ["etcdctl", "openssl", "curl"].filter((program) => findProgram(program) === undefined);
if (missing.length > 0) process.stderr.write(`Skipped security.md: ${missing.join()} not installed.\n`);

/** Returns the blocks of a language in their order, also those in lists. */
function blocksOf(language: string): string[] {
  return [...page.matchAll(/^ *```(\w+)\n(.*?)^ *```$/gms)]
    .filter(([, name]) => name === language)
    .map(([, , text]) => text!);
}

(missing.length === 0 ? describe : describe.skip)("docs/tasks/security.md and secure-brokers.md", () => {
  it("works from top to bottom, and ends with a closed cluster that root can examine", async () => {
    await using directory = await temporaryDirectory("security");
    await using members = new AsyncDisposableStack();
    const ports = await freePorts(MEMBERS.length * PORTS.length);
    const portOf = (member: number, port: string): number =>
      ports[(member - 1) * PORTS.length + PORTS.indexOf(port)]!;
    /**
     * The page's machines are ports and directories of this one. Its settings are those of the first member.
     */
    const here = (text: string, member = 1): string =>
      text
        .replace(/10\.0\.0\.(\d):(\d+)/g, (_, at: string, port: string) => {
          return `127.0.0.1:${portOf(Number(at) + member - 1, port)}`;
        })
        .replace(/10\.0\.0\.\d/g, "127.0.0.1")
        .replaceAll("/etc/quorate", join(directory.path, `m${member}`));
    writeNscStandIn(directory.path);
    await using shell = new WalkThroughShell({
      directory: directory.path,
      scratch: directory.path,
      environment: {
        ETCDCTL_API: "3",
        PATH: [
          directory.path,
          dirname(nodeExecutable),
          join(repositoryRoot, "services/quorate/bin"),
          process.env.PATH,
        ].join(":"),
      },
    });
    const run = (commands: string): Promise<string> =>
      shell.run({ title: commands, commands: here(commands), expected: undefined }, STEP_MS);
    const copyCertificates = (): void => {
      for (const member of MEMBERS)
        cpSync(join(directory.path, `certs/members/m${member}`), here("/etc/quorate/tls", member), {
          recursive: true,
        });
    };
    const logs: CapturedOutput[] = [];
    const start = (member: number): void => {
      const settings = here(blocksOf("ini").join(""), member).matchAll(/^(\w+)=(.*)$/gm);
      const flags = [
        ...["--name", `m${member}`, "--data-dir", here("/etc/quorate/data", member), "--bcrypt-cost", "4"],
        ...["--initial-cluster", here(MEMBERS.map((at) => `m${at}=https://10.0.0.${at}:2380`).join())],
      ];
      const child = spawn(nodeExecutable, [serviceMain("quorate"), "member", ...flags], {
        env: {
          ...inheritedEnvironment(),
          ...Object.fromEntries([...settings].map(([, name, value]) => [name!, value])),
        },
      });
      logs.push(new CapturedOutput(child));
      members.defer(() => killAndWait(child));
    };
    const curl = "curl -sS --cacert certs/clients/root/ca.crt";
    const allReady = (): Promise<unknown> =>
      eventually("all members to serve root's certificate", { withinMs: STEP_MS, everyMs: 250 }, async () => {
        const urls = MEMBERS.map((at) => `https://10.0.0.${at}:2379/readyz`).join(" ");
        const certificate = "--cert certs/clients/root/client.crt --key certs/clients/root/client.key";
        return (await run(`${curl} ${certificate} ${urls} || true`)) === "ok\n".repeat(MEMBERS.length);
      }).catch((cause: unknown) => {
        throw new Error(logs.map(({ stdout, stderr }) => stdout + stderr).join("\n"), { cause });
      });

    for (const commands of blocksOf("bash")) {
      await run(commands);
      if (commands.includes("quorate certs")) {
        copyCertificates();
        if (logs.length === 0) MEMBERS.forEach(start);
        await allReady();
      }
      if (!commands.includes("root.p12")) continue;
      // What a browser does with that file.
      const browser = `${curl} --fail --cert-type P12 --cert root.p12:CHANGE-ME https://10.0.0.1:2379`;
      expect(await run(`${browser}/ -H 'Accept: text/html'`)).toContain("<html");
      const login = await run(`${browser}/v3/auth/authenticate -d '{"name":"root","password":"CHANGE-ME"}'`);
      const { token } = JSON.parse(login) as { token: string };
      expect(await run(`${browser}/v3/inspection/overview -H 'Authorization: ${token}' -d '{}'`)).toContain(
        "gateways",
      );
    }

    const report = await run("quorate doctor --data-dir /etc/quorate/data --user root:CHANGE-ME -w json");
    const { findings } = JSON.parse(report) as { findings: { subject: string; text: string }[] };
    // This machine's programs may be older than those of a release.
    const warnings = findings.filter(
      ({ subject, text }) => subject === "security" && !text.includes(" is old"),
    );
    expect(warnings.map(({ text }) => text)).toEqual([expect.stringContaining("no audit log on m1, m2, m3")]);
    expect(report).toContain("3 of 3 voters answer");
  }, 240_000);
});
