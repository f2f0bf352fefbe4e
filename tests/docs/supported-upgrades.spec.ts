import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";

import { repositoryRoot } from "../harness/repository";
import { packed, RELEASES } from "../upgrades/data-and-members/archives";

// The specs in tests/upgrades/data-and-members open whichever archives they find. Without this test, a
// release could be promised and never be tried.
describe("the table of supported upgrades", () => {
  const page = readFileSync(join(repositoryRoot, "docs/tasks/upgrade.md"), "utf8");
  const commits = page
    .split("\n")
    .flatMap((line) => (line.startsWith("|") && line.match(/\b[\da-f]{7}/g)) || []);

  it("names each release", () => {
    expect(commits.toSorted()).toEqual(RELEASES.toSorted());
  });

  it("names only releases whose stored data are tested, of one member and of three", () => {
    const archives = commits.flatMap((commit) => [`${commit}-1.tar.gz`, `${commit}-3.tar.gz`]);
    expect(archives.filter((name) => !existsSync(join(packed, name)))).toEqual([]);
  });
});
