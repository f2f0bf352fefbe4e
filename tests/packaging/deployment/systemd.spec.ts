import { copyFileSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { parseGatewayOptions } from "@quorate/kv-gateway";
import { EXIT, parseNodeOptions } from "@quorate/raft-node";
import { STATELESS_EXIT } from "@quorate/service";
import { parseFanoutOptions } from "@quorate/watch-fanout";

import { parseAgentOptions } from "../../../services/backup-agent/src/options";
import { parseMemberOptions } from "../../../services/member/src/options/member-options";
import { run } from "../../harness/child-process";
import { findProgram } from "../../harness/etcd-server";
import { repositoryRoot } from "../../harness/repository";
import { temporaryDirectory } from "../../harness/temporary-directory";

const directory = join(repositoryRoot, "infra", "systemd");
const units = readdirSync(directory).filter((file) => file.endsWith(".service"));
const ours = units.filter((file) => file !== "quorate-broker.service");

/** Exit codes for faults that another start can't fix, such as bad options. */
const LEFT_DOWN = [2, EXIT.dataDirectory, EXIT.fenced, EXIT.memberRemoved, EXIT.unsupportedVersion];
/**
 * Exit codes for faults that may be gone at the next start. The broker may reload its configuration, for
 * example.
 */
const STARTED_AGAIN = [
  EXIT.cannotListen,
  EXIT.brokerUnavailable,
  EXIT.storageFailed,
  EXIT.invariantBroken,
  EXIT.alreadyRunning,
  EXIT.brokerDenied,
];

describe("the systemd units", () => {
  it.each(ours)("%s: is restarted only if a restart can help", (file) => {
    expect(settingOf(file, "Restart")).toBe("on-failure");
    expect(settingOf(file, "RestartPreventExitStatus")).toBe(LEFT_DOWN.join(" "));
    expect(settingOf(file, "RestartForceExitStatus")).toBe("SIGHUP");
  });

  it.each(units)("%s: has no limit of starts", (file) => {
    expect(settingOf(file, "StartLimitIntervalSec")).toBe("0");
  });

  it.each(["quorate-member.service", "raft-node@.service"])("%s: waits for the disk of its data", (file) => {
    expect(settingOf(file, "ExecStart")!.split(" ")).toContain(
      `--data-dir=${settingOf(file, "RequiresMountsFor")}`,
    );
  });

  it.each(["quorate-member.service", "raft-node@.service", "backup-agent@.service"])(
    "%s: waits for remote mounts, but doesn't need them",
    (file) => {
      // With Wants=, each restart would try a failed mount again, and wait for it.
      expect(textOf(file).match(/^\w+(?==.*\bremote-fs\.target\b)/gm)).toEqual(["After"]);
    },
  );

  it("cover every exit code", () => {
    const codes = [...Object.values(EXIT), ...Object.values(STATELESS_EXIT)].filter((code) => code !== 0);
    expect(codes.filter((code) => ![...LEFT_DOWN, ...STARTED_AGAIN].includes(code))).toEqual([]);
  });

  it("use options that the programs accept", () => {
    const variables = environmentOf("member.env");
    const { options, warnings } = parseMemberOptions(flagsOf("quorate-member.service"), variables);
    expect(warnings).toEqual([]);
    expect(options).toMatchObject({ name: "m1", dataDir: "/var/lib/quorate/member", clientCertAuth: true });
    const node = ["NAME=m1", "MEMBER_ID=a1", "CLUSTER=prod", "CLUSTER_ID=c1", "INITIAL_CLUSTER=m1=a1"];
    const nodeVariables = Object.fromEntries(
      node.map((each) => [`QUORATE_${each.slice(0, each.indexOf("="))}`, each.slice(each.indexOf("=") + 1)]),
    );
    expect(parseNodeOptions(flagsOf("raft-node@.service"), nodeVariables).dataDir).toBe(
      "/var/lib/quorate/raft-node-1",
    );
    expect(parseGatewayOptions(flagsOf("kv-gateway@.service"), {}).name).toBe("1");
    expect(parseFanoutOptions(flagsOf("watch-fanout@.service"), {}).name).toBe("1");
    const target = { QUORATE_TARGET: "/var/lib/quorate-backups" };
    expect(parseAgentOptions(flagsOf("backup-agent@.service"), target).name).toBe("1");
    expect(settingOf("backup-agent@.service", "StateDirectory")).toBe("quorate-backups");
  });

  it("give processes time to stop, and signal only the main process", () => {
    const graceSeconds = parseGatewayOptions([], {}).shutdownGraceMs / 1000;
    for (const file of ours) {
      expect(Number(settingOf(file, "TimeoutStopSec"))).toBeGreaterThan(5 * graceSeconds);
      expect(settingOf(file, "KillMode")).toBe("mixed");
    }
  });

  it("restrict all processes in the same way", () => {
    const walls = /^(NoNewPrivileges|Capability|Protect|Private|Restrict|Lock|SystemCall)/;
    const wallsOf = (file: string): string[] =>
      textOf(file)
        .split("\n")
        .filter((line) => walls.test(line) && !line.startsWith("RestartPrevent"));
    expect(wallsOf("quorate-member.service")).toContain("ProtectSystem=strict");
    for (const file of units) expect(wallsOf(file)).toEqual(wallsOf("quorate-member.service"));
  });

  (findProgram("systemd-analyze") === undefined ? it.skip : it)(
    "have nothing that systemd would complain about",
    async () => {
      await using place = await temporaryDirectory("units");
      for (const file of units) {
        const path = join(place.path, file.replace("@.", "@1."));
        copyFileSync(join(directory, file), path);
        // systemd-analyze also looks for the program, which is not installed here.
        writeFileSync(path, textOf(file).replace(/^(Exec\w+)=\S+/gm, "$1=/bin/true"));
        const { exitCode, stderr } = await run("systemd-analyze", ["verify", "--man=no", path], {
          timeoutMs: 30_000,
        });
        expect({ file, exitCode, stderr }).toEqual({ file, exitCode: 0, stderr: "" });
      }
    },
    60_000,
  );
});

function textOf(file: string): string {
  return readFileSync(join(directory, file), "utf8");
}

function settingOf(file: string, name: string): string | undefined {
  return new RegExp(`^${name}=(.*)$`, "m").exec(textOf(file))?.[1];
}

/** The flags for instance 1 of a template unit. */
function flagsOf(file: string): string[] {
  return settingOf(file, "ExecStart")!.replaceAll("%i", "1").split(" ").slice(2);
}

function environmentOf(file: string): Record<string, string> {
  const lines = textOf(file)
    .split("\n")
    .filter((line) => /^[A-Z]/.test(line));
  return Object.fromEntries(
    lines.map((line) => [line.slice(0, line.indexOf("=")), line.slice(line.indexOf("=") + 1)]),
  );
}
