import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";

import { repositoryRoot } from "../harness/repository";
import { RELEASES } from "../released/releases";

// The specs in tests/upgrade open whichever archives they find. Without this test, a release could be promised and never be tried.
describe("the table of supported upgrades", () => {
  const page = readFileSync(join(repositoryRoot, "docs/tasks/upgrade.md"), "utf8");
  const commits = [...page.matchAll(/^\| [\d.]+ +\| (\w{7})/gm)].map(([, commit]) => commit);

  it("has a row for each release", () => {
    expect(commits.toReversed()).toEqual(RELEASES.map((commit) => commit.slice(0, 7)));
  });

  it("names only releases whose stored data are tested, of one member and of three", () => {
    const archives = commits.flatMap((commit) => [`${commit}-1.tar.gz`, `${commit}-3.tar.gz`]);
    const isMissing = (name: string): boolean =>
      !existsSync(join(repositoryRoot, "tests/upgrade/data", name));
    expect(archives.filter(isMissing)).toEqual([]);
  });
});
