import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";

import { run, type ProcessResult } from "../../harness/child-process";
import { freePorts } from "../../harness/ports";
import { nodeExecutable, repositoryRoot, serviceMain } from "../../harness/repository";
import { temporaryDirectory } from "../../harness/temporary-directory";

const timeoutMs = 60_000;
const read = (path: string): string => readFileSync(join(repositoryRoot, path), "utf8");
const MODULE = pathToFileURL(join(repositoryRoot, "infra/release/shipped-programs.mjs")).href;

function evaluate(code: string): Promise<ProcessResult> {
  const program = `import { shippable, SHIPPED } from ${JSON.stringify(MODULE)}; ${code}`;
  return run(nodeExecutable, ["--input-type=module", "--eval", program], { timeoutMs });
}

describe("what a release brings along", () => {
  it("has the same versions in every place that names them", async () => {
    const { stdout } = await evaluate('console.log(SHIPPED.node, SHIPPED["nats-server"])');
    const [node, nats] = stdout.trim().split(" ");
    expect(read("services/member/src/check/versions.ts")).toContain(
      `node: "${node}", "nats-server": "${nats}"`,
    );
    expect(read("docs/start/install.md")).toContain(`Node ${node} and \`nats-server\` ${nats}`);
    for (const file of ["images/Dockerfile", "images/README.md"])
      expect(read(`infra/${file}`)).toContain(`node:${node}-`);
    for (const file of [
      "images/Dockerfile",
      "images/README.md",
      "helm/quorate/values.yaml",
      "compose/README.md",
    ])
      expect(read(`infra/${file}`).match(/\bnats:\d[\d.]*/g)).toEqual([`nats:${nats}`]);
  });

  it("refuses a program of another version", async () => {
    const { exitCode, stderr } = await evaluate('shippable("nats-server", process.execPath)');
    expect([exitCode, stderr]).toEqual([1, expect.stringContaining("Cannot ship")]);
  });

  it("has the licence of each package in the bundles", () => {
    const licences = read("services/quorate/dist/THIRD-PARTY-LICENSES.txt");
    const parts = readdirSync(join(repositoryRoot, "services/quorate/dist")).filter((name) =>
      name.endsWith(".part.js"),
    );
    // A bundle names the file of each module that runs on demand. The others are samples of the rest, the
    // last of the page.
    const paths = parts.flatMap((part) => [
      ...read(`services/quorate/dist/${part}`).matchAll(/"node_modules\/((?:@[\w.-]+\/)?[\w.-]+)\//g),
    ]);
    const names = [
      ...new Set(paths.map(([, name]) => name!)),
      "zod",
      "@aws-sdk/client-s3",
      "@peculiar/asn1-x509",
      "@quorate/kubernetes",
      "preact",
      "uplot",
    ];
    expect(names.length).toBeGreaterThan(50);
    expect(names.filter((name) => !licences.includes(`=\n${name} `))).toEqual([]);
  });

  it("has the licence of each library that is linked into the prebuilt RocksDB", () => {
    const recipe = read("node_modules/@nxtedition/rocksdb/deps/rocksdb/rocksdb.gyp");
    const linked = Array.from(recipe.matchAll(/^ *"\/usr\/lib\/.*\/lib([\w-]+)\.a"/gm), ([, name]) => name!);
    const licences = read("infra/release/linked-libraries.txt") + read("infra/images/prebuilt-libraries.txt");
    expect(linked).toContain("folly");
    expect(linked.filter((name) => !new RegExp(`^  (lib)?${name}\\b`, "m").test(licences))).toEqual([]);
  });

  it("has the licences of the packages in the client library", () => {
    const licences = read("libs/client/dist/package/THIRD-PARTY-LICENSES.txt");
    expect(licences.match(/(?<==\n)\S+(?= \d)/g)).toEqual([
      "long",
      "nats",
      "nkeys.js",
      "protobufjs",
      "tweetnacl",
    ]);
  });

  it(
    "needs the system's newer libraries only in commands with a database",
    async () => {
      await using directory = await temporaryDirectory("old-libraries");
      const old = `const { dlopen } = process;
      process.dlopen = (module, path) => {
        if (path.includes("rocksdb")) throw new Error("libc.so.6: version GLIBC_2.34 not found");
        dlopen(module, path);
      };`;
      const quorate = (...words: string[]): Promise<ProcessResult> =>
        run(
          nodeExecutable,
          ["--import", `data:text/javascript,${encodeURIComponent(old)}`, serviceMain("quorate"), ...words],
          { timeoutMs },
        );
      // The help text loads all commands.
      expect(await quorate("--help")).toMatchObject({ exitCode: 0, stderr: "" });
      const [client, peer, nats] = await freePorts(3);
      const urls = [
        ...[
          "--listen-client-urls",
          `http://127.0.0.1:${client}`,
          "--advertise-client-urls",
          `http://127.0.0.1:${client}`,
        ],
        ...[
          "--listen-peer-urls",
          `http://127.0.0.1:${peer}`,
          "--listen-nats-url",
          `nats://127.0.0.1:${nats}`,
        ],
      ];
      const check = await quorate(
        "check",
        "-o",
        "json",
        "--sync-ms",
        "0",
        "member",
        "--data-dir",
        directory.path,
        ...urls,
      );
      expect(check.exitCode).toBe(1);
      expect(check.stdout).toContain("a library of this system is too old, and lacks GLIBC_2.34");
    },
    timeoutMs,
  );
});
