// Goal: the table in tests/README.md leads from every project to slow checks that exist.
import { existsSync, globSync, readFileSync } from "node:fs";
import { basename, dirname, join } from "node:path";

import { EVENTS } from "../drill/table";
import { repositoryRoot } from "../harness/repository";

const tests = join(repositoryRoot, "tests");

const codeSpans = (cell: string): string[] => Array.from(cell.matchAll(/`([^`]+)`/g), ([, text]) => text!);

const rows = readFileSync(join(tests, "README.md"), "utf8")
  .split("\n")
  .filter((line) => /^\| `(libs|services)\//.test(line))
  .map((line) => {
    const cells = line.split("|").slice(1).map(codeSpans);
    const [source = [], specs = [], simulations = [], mutants = [], events = []] = cells;
    return { project: source.join(), specs, simulations, mutants, events };
  });

describe("the table of slow checks", () => {
  it("has one row for each project", () => {
    const projects = globSync("{libs,services}/*/package.json", { cwd: repositoryRoot }).map(dirname);
    expect(rows.map(({ project }) => project).sort()).toEqual(projects.sort());
  });

  it.each(rows)("names checks of $project that exist", ({ specs, simulations, events }) => {
    expect(specs).not.toEqual([]);
    expect([...specs, ...simulations].filter((path) => !existsSync(join(tests, path)))).toEqual([]);
    expect(EVENTS).toEqual(expect.arrayContaining(events));
  });

  it.each(rows)("names exactly the files with mutants of $project", ({ project, mutants }) => {
    const files = globSync(join(tests, "mutants/*.mutants.ts")).filter((file) =>
      readFileSync(file, "utf8").includes(`${project}/`),
    );
    expect(mutants.toSorted()).toEqual(files.map((file) => basename(file, ".mutants.ts")).sort());
  });
});
