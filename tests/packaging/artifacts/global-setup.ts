import { existsSync } from "node:fs";
import { join } from "node:path";

import { run } from "../../harness/child-process";
import { nodeExecutable, repositoryRoot } from "../../harness/repository";
import { temporaryDirectory } from "../../harness/temporary-directory";
import { whatIsMissing } from "../../faults/containers/docker-access";
import { BUILD_MS, noteResult, offerRelease, releaseDirectory, Stopwatch } from "./release-files";

/**
 * Begins to build the release, once for all specs here, unless the environment names the directory of one.
 * The specs of other directories run meanwhile, and those here wait for it.
 */
export default async function setUp(): Promise<void> {
  if (releaseDirectory() !== "") return;
  const directory = await temporaryDirectory("release");
  offerRelease(directory.path);
  const missing = whatIsMissing();
  if (missing !== undefined)
    process.stderr.write(`tests/packaging/artifacts uses no containers: ${missing}\n`);
  process.stderr.write(
    "Building the release, which takes some minutes, and far longer the first time. Other tests run meanwhile.\n",
  );
  void build(directory.path, missing === undefined).catch((error: unknown) => noteResult(String(error)));
}

async function build(directory: string, hasDocker: boolean): Promise<void> {
  const parts = [
    "packages",
    "archive",
    ...(existsSync("/usr/bin/dpkg-shlibdeps") ? ["debian"] : []),
    ...(hasDocker ? ["image"] : []),
  ];
  const script = join(repositoryRoot, "infra/release/build-release.mjs");
  const architectures = process.env["QUORATE_TIER"] === "processors" ? "x64,arm64" : process.arch;
  const stopwatch = new Stopwatch("release");
  const { exitCode, stdout, stderr } = await stopwatch.measure("built in", () =>
    run(nodeExecutable, [script, "--only", parts.join(), "--arch", architectures, "--folder", directory], {
      timeoutMs: BUILD_MS,
    }),
  );
  stopwatch.note();
  noteResult(exitCode === 0 ? "" : `The release can't be built:\n${stdout}${stderr}`);
}
