import { mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { stepsOf } from "../../e2e/manual/walk-through";
import { freePorts } from "../../harness/ports";
import { QuorateCluster } from "../../harness/quorate-cluster";
import { nodeExecutable, repositoryRoot } from "../../harness/repository";
import { temporaryDirectory, type TemporaryDirectory } from "../../harness/temporary-directory";
import { install } from "./local-member";
import { NOT_RUN, runExamples } from "./page-examples";
import { BUILD_MS, releaseFile } from "./release-files";

const CLIENTS = "docs/tasks/clients";
const STEP_MS = 60_000;
const PAGES_MS = 300_000;

/** What readers of `integration-tests.md` and `work-queues.md` have besides the packages of a release. */
const TOOLS = ["jest", "@swc", ".bin/jest", "zod", "croner"];

// Goal: the examples in the README and the user pages work for those who have installed the packages. Method:
// the packages are installed in an empty directory, where their `quorate dev` runs a cluster. One shell for
// each page runs its examples in order: shell blocks, and TypeScript programs. Nothing of this checkout is on
// the path.
describe("the examples for users", () => {
  const names = readdirSync(join(repositoryRoot, CLIENTS)).filter((name) => name.endsWith(".md"));
  const pages = [
    "README.md",
    "libs/client/README.md",
    ...names.map((name) => `${CLIENTS}/${name}`),
    "docs/start/development-cluster.md",
  ];
  let directory: TemporaryDirectory;
  let cluster: QuorateCluster;
  /** For a member that a page checks. Other tests may use the ports that the page names. */
  let sparePorts: number[];

  beforeAll(async () => {
    directory = await temporaryDirectory("using");
    const packages = await Promise.all(
      [/^quorate-[\d.]+\.tgz$/, /client-.*\.tgz$/, /testcontainers-.*\.tgz$/].map(releaseFile),
    );
    writeFileSync(join(directory.path, "package.json"), '{ "scripts": { "which": "command -v node" } }');
    // packages.spec.ts installs with scripts.
    const flags = ["--no-audit", "--no-fund", "--prefer-offline", "--ignore-scripts"];
    await install(["npm", "install", ...flags, ...packages], directory.path);
    for (const tool of TOOLS)
      symlinkSync(join(repositoryRoot, "node_modules", tool), join(directory.path, "node_modules", tool));
    sparePorts = await freePorts(3);
    cluster = await QuorateCluster.start({
      members: 3,
      directory, // deleted with the cluster
      build: join(directory.path, "node_modules/quorate"),
    });
    // Where commands look for a development cluster.
    mkdirSync(join(directory.path, ".quorate"));
    symlinkSync(cluster.dataDir, join(directory.path, ".quorate/dev"));
  }, BUILD_MS + PAGES_MS);

  afterAll(async () => {
    await cluster?.[Symbol.asyncDispose]();
    await directory?.[Symbol.asyncDispose](); // there is no cluster after a failed installation
  });

  it.each(pages)(
    "of %s work as written",
    (page) =>
      runExamples(readPage(page), { directory: directory.path, node: nodeExecutable, stepMs: STEP_MS }),
    PAGES_MS,
  );

  it("leave the project its own Node", async () => {
    expect(await install(["npm", "run", "--silent", "which"], directory.path)).toBe(
      await install(["sh", "-c", "command -v node"]),
    );
    const commands = readdirSync(join(directory.path, "node_modules/.bin"));
    // The others are those of the tests, and the dependencies of RocksDB's package.
    const others = /^(?:jest|node-gyp-build.*|prebuildify|semver)$/;
    expect(commands.filter((name) => !others.test(name))).toEqual(["quorate"]);
  });

  it("are left out only if they exist", () => {
    const titles = pages.flatMap((page) => stepsOf(readPage(page)).map(({ title }) => title));
    const unused = NOT_RUN.filter(({ command }) => !titles.some((title) => title.startsWith(command)));
    expect(unused).toEqual([]);
  });

  /** Replaces the usual addresses by those of this cluster. */
  function readPage(page: string): string {
    return readFileSync(join(repositoryRoot, page), "utf8")
      .replaceAll("127.0.0.1:2379", cluster.address())
      .replaceAll("127.0.0.1:4222", new URL(cluster.brokerUrl).host)
      .replaceAll(":7379", `:${sparePorts[0]}`)
      .replaceAll(":7380", `:${sparePorts[1]}`)
      .replaceAll(":7222", `:${sparePorts[2]}`);
  }
});
