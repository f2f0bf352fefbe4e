import { cpSync, symlinkSync } from "node:fs";
import { basename, join } from "node:path";

import { whatIsMissing } from "../../faults/containers/docker-access";
import { succeed } from "../../harness/child-process";
import { repositoryRoot } from "../../harness/repository";
import { temporaryDirectory } from "../../harness/temporary-directory";
import { runToEnd, WITHIN_MS } from "./installed-member";
import { CLEAN_ENVIRONMENT, install } from "./local-member";
import { BUILD_MS, releaseFile, Stopwatch } from "./release-files";

const PACKAGES = [/^quorate-[\d.]+\.tgz$/, /client-.*\.tgz$/, /testcontainers-.*\.tgz$/];

// Goal: docs/example works for those who copy it. Method: as its README says, in an empty directory with the
// packages of the release.
describe("the example of two services", () => {
  it(
    "compiles, and passes its tests",
    async () => {
      const stopwatch = new Stopwatch("example");
      await using directory = await temporaryDirectory("example");
      cpSync(join(repositoryRoot, "docs/example"), directory.path, { recursive: true });
      for (const file of await Promise.all(PACKAGES.map(releaseFile)))
        symlinkSync(file, join(directory.path, basename(file)));
      await stopwatch.measure("installed in", () =>
        install(
          ["npm", "install", "--no-audit", "--no-fund", "--prefer-offline", "--ignore-scripts"],
          directory.path,
        ),
      );
      const hasDocker = whatIsMissing() === undefined;
      if (hasDocker) await succeed("docker", ["load", "--input", await releaseFile(/image\.tar\.gz$/)]);

      // The helper that removes containers would be pulled from a registry.
      const environment = { ...CLEAN_ENVIRONMENT, TESTCONTAINERS_RYUK_DISABLED: "true" };
      const { exitCode, stdout, stderr } = await stopwatch.measure("tested in", () =>
        runToEnd(["npm", "test"], environment, directory.path),
      );
      if (exitCode !== 0) throw new Error(`npm test failed (${exitCode}):\n${stdout}${stderr}`);
      expect(stdout).toMatch(/ pass 4\n/);
      if (hasDocker) expect(stdout).toContain("The members run in containers.");
      stopwatch.note();
    },
    BUILD_MS + 2 * WITHIN_MS,
  );
});
