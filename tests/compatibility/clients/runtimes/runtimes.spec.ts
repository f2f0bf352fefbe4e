import { cpSync, mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { writeSecretList } from "@quorate/broker";
import { newBrokerCredentials } from "@quorate/transport-nats";

import { clientPaths } from "../../../harness/certificate-directory";
import { findProgram } from "../../../harness/etcd-server";
import { MemberCluster } from "../../../harness/member-cluster";
import { certificatesDirectory } from "../../../harness/operator";
import { repositoryRoot } from "../../../harness/repository";
import { temporaryDirectory } from "../../../harness/temporary-directory";
import { WITHIN_MS, type CommandLine } from "../../../packaging/artifacts/installed-member";
import { install } from "../../../packaging/artifacts/local-member";
import { startBrokers, type Brokers } from "./brokers";

const [webpack, bun, deno] = ["webpack", "bun", "deno"].map(findProgram);
const esbuild = join(repositoryRoot, "node_modules/.bin/esbuild");
const isInstalled = [webpack, bun, deno].every((program) => program !== undefined);
if (!isInstalled) console.warn("Skipped: webpack, Bun or Deno is not installed.");

const WEBPACK: CommandLine = [webpack!, "--mode=production", "--target=node26", "--fail-on-warnings"];
const ESBUILD: CommandLine = [esbuild, "--bundle", "--platform=node", "--minify"];
const RUNTIMES: readonly (readonly [string, CommandLine])[] = [
  ["Node", ["node"]],
  ["Bun", [bun!, "--no-install"]],
  ["Deno", [deno!, "run", "--no-prompt", "--allow-net", "--allow-read"]],
];

// Goal: the library works wherever applications run it. Method: it is packed and installed in an empty
// directory. There the real bundlers and runtimes get one application, which uses a member over mutual TLS.
(isInstalled ? describe : describe.skip)("the packed client library", () => {
  const stack = new AsyncDisposableStack();
  let project: string;
  /** Has no `node_modules` above it. */
  let bundles: string;
  let options: string;
  let brokers: Brokers;

  beforeAll(async () => {
    const { path } = stack.use(await temporaryDirectory("runtimes"));
    [project, bundles] = [join(path, "project"), join(path, "bundles")];
    cpSync(__dirname, project, { recursive: true, filter: (file) => !file.endsWith(".ts") });
    writeFileSync(join(project, "package.json"), "{}");
    // The script `prepare` would build again, and might replace files that running tests use.
    const pack = ["npm", "pack", "--silent", "--ignore-scripts", "--pack-destination", path] as const;
    const file = (await install(pack, join(repositoryRoot, "libs/client"))).trim();
    await install(["npm", "install", "--no-audit", "--prefer-offline", join(path, file)], project);

    const secrets = join(path, "secrets");
    const credentialsFile = join(secrets, "client-app.nkey");
    mkdirSync(secrets);
    writeFileSync(credentialsFile, newBrokerCredentials().seed, { mode: 0o600 });
    writeSecretList(secrets, ["client-app"], []);
    const certificates = stack.use(await certificatesDirectory()).path;
    const flags = ["--nats-clients", secrets];
    const cluster = stack.use(
      await MemberCluster.plan({ members: 1, certificates, natsScheme: "tls", flags }),
    );
    cluster.startInitialMembers();
    await cluster.leader();
    const servers = cluster.planOf("m1").natsUrl;
    options = JSON.stringify({
      servers,
      cluster: cluster.name,
      tls: clientPaths(certificates),
      credentialsFile,
    });
    brokers = await startBrokers(path, stack);
  }, WITHIN_MS);

  afterAll(() => stack.disposeAsync());

  async function expectToWork(command: CommandLine, cwd: string): Promise<void> {
    expect(JSON.parse(await install([...command, options], cwd))).toEqual({
      text: "value",
      length: 1_400_000,
      failure: "QuorateError",
      watched: "value",
      isHeld: true,
      job: "welcome",
    });
  }

  it.each([
    ["application.cjs", "webpack.cjs", []],
    ["application.mjs", "webpack.mjs", ["--output-module"]],
  ])(
    "works when webpack bundles %s as %s",
    async (entry, name, flags) => {
      const output = ["--output-path", bundles, "--output-filename", name];
      await install([...WEBPACK, `./${entry}`, ...output, ...flags], project);
      await expectToWork(["node", name], bundles);
    },
    WITHIN_MS,
  );

  it.each([
    ["application.cjs", "esbuild.cjs", "cjs"],
    ["application.mjs", "esbuild.mjs", "esm"],
  ])(
    "works when esbuild bundles %s as %s",
    async (entry, name, format) => {
      await install([...ESBUILD, entry, `--format=${format}`, `--outfile=${join(bundles, name)}`], project);
      await expectToWork(["node", name], bundles);
    },
    WITHIN_MS,
  );

  describe.each(RUNTIMES)("under %s", (_name, runtime) => {
    it.each(["application.cjs", "application.mjs"])(
      "works in %s",
      (entry) => expectToWork([...runtime, entry], project),
      WITHIN_MS,
    );
  });

  describe.each(RUNTIMES)("a connection under %s", (_name, runtime) => {
    it.each(["accepted", "refused"] as const)(
      "is %s where TLS and credentials say so",
      async (kind) => {
        const attempts = Object.entries(brokers[kind]);
        const given = Object.fromEntries(attempts.map(([name, [options]]) => [name, options]));
        // The system trusts the brokers' CA. So a runtime that ignored `trustedCaFile` would connect in spite
        // of a wrong one.
        const trust = `NODE_EXTRA_CA_CERTS=${brokers.caFile}`;
        const printed = await install(
          ["env", trust, ...runtime, "connect.mjs", JSON.stringify(given)],
          project,
        );
        expect(JSON.parse(printed)).toEqual(
          Object.fromEntries(attempts.map(([name, [, outcome]]) => [name, expect.stringContaining(outcome)])),
        );
      },
      WITHIN_MS,
    );
  });
});
