import { repositoryRoot } from "../harness/repository";
import { directoryGraph, importCycles, importGraph, type ImportGraph } from "./import-graph";

const cyclesIn = (graph: ImportGraph) =>
  importCycles(graph).map((cycle) => [...cycle, cycle[0]].join(" -> "));

describe("imports", () => {
  const graph = importGraph(repositoryRoot, ["libs", "services", "tests"]);

  it("have no cycles between files, not even through types", () => {
    expect(graph.size).toBeGreaterThan(500);
    expect(cyclesIn(graph)).toEqual([]);
  });

  it("have no cycles between the directories of a project", () => {
    expect(cyclesIn(directoryGraph(graph))).toEqual([]);
  });
});

describe("directoryGraph", () => {
  it("shows a cycle of directories whose files have none", () => {
    const files = new Map([
      ["p/src/a/top.ts", ["p/src/b/deep/middle.ts"]],
      ["p/src/b/deep/middle.ts", ["p/src/a/bottom.ts"]],
      ["p/src/c/x.spec.ts", ["p/src/d.ts"]],
      ["p/src/d.ts", ["p/src/c/x.ts"]],
    ]);
    expect(cyclesIn(files)).toEqual([]);
    expect(cyclesIn(directoryGraph(files))).toEqual(["p/src/a -> p/src/b -> p/src/a"]);
  });
});

describe("importCycles", () => {
  it("returns a shortest cycle of each group of files", () => {
    const graph = new Map([
      ["a", ["b", "c"]],
      ["b", ["c"]],
      ["c", ["a"]],
      ["d", ["a", "e"]],
      ["e", ["e"]],
      ["f", []],
    ]);
    expect(importCycles(graph)).toEqual([["a", "c"], ["e"]]);
  });
});
