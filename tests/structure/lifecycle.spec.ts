import { readFileSync } from "node:fs";
import { join } from "node:path";
import { STATE_MACHINES } from "@quorate/lifecycle";
import { repositoryRoot } from "../harness/repository";
import { importGraph } from "./import-graph";

const SOURCE = "libs/lifecycle/src";
const read = (path: string): string => readFileSync(join(repositoryRoot, path), "utf8");
const directoryOf = (file: string): string => file.slice(SOURCE.length + 1).split("/")[0]!;

describe("the lifecycle", () => {
  const files = [...importGraph(repositoryRoot, [SOURCE])].filter(([file]) => !file.endsWith(".spec.ts"));

  it("has a diagram of each state machine that equals its table", () => {
    const diagrams = [
      ...read("docs/internals/lifecycle.md").matchAll(/```mermaid\nflowchart LR\n([^`]*)```/g),
    ];
    expect(diagrams.map(([, edges]) => edges!.trim().split(/\n */))).toEqual(
      Object.values(STATE_MACHINES).map((table) =>
        table.map(([from, to, when]) => `${from.join(" & ")} -- "${when}" --> ${to}`),
      ),
    );
  });

  it("uses each of its directories only through the index", () => {
    const inner = files.flatMap(([file, imports]) =>
      imports
        .filter(
          (other) => directoryOf(other) !== directoryOf(file) && !/(?:\/index|src\/step)\.ts$/.test(other),
        )
        .map((other) => `${file} imports ${other}`),
    );
    expect(files.length).toBeGreaterThan(50);
    expect(inner).toEqual([]);
  });

  it("keeps broker names and server infos out of its decisions", () => {
    const knowing = files.filter(([file]) =>
      /hasOwnBroker|brokerCluster|brokerClusterName|\.serverInfos|\.callers/.test(read(file)),
    );
    expect(new Set(knowing.map(([file]) => directoryOf(file)))).toEqual(
      new Set(["inputs", "observations", "brokers"]),
    );
  });
});
