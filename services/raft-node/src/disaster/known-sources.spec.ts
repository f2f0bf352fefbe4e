import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { VirtualTime } from "@quorate/base";
import { readSources, SourcesFile, withAgentReport } from "./known-sources";

const report = (name: string, revision: number | undefined, isConfirmed = true) => ({
  ...{ active: { name }, targetAddress: `/backups/${name}` },
  ...(revision !== undefined && { last: { revision } }),
  ...(isConfirmed ? { lagMs: 0 } : { unconfirmed: "no leader" }),
});
const after = (...reports: ReturnType<typeof report>[]) =>
  reports
    .reduce<Parameters<typeof withAgentReport>[0]>((known, one) => withAgentReport(known, "prod", one), [])
    .map(({ agent, revision }) => `${agent} ${revision}`);

describe("the backups that a member remembers", () => {
  it("are forgotten once another agent has evidence of as much", () => {
    expect(after(report("a", 30), report("b", 30))).toEqual(["b 30"]);
  });

  it("stay while the other agent has less, or no evidence", () => {
    expect(after(report("a", 30), report("b", 29))).toEqual(["b 29", "a 30"]);
    expect(after(report("a", 30), report("b", 40, false))).toEqual(["b 40", "a 30"]);
  });

  it("keep their revision when their agent starts again, and can't read its target", () => {
    expect(after(report("a", 30), report("a", undefined, false))).toEqual(["a 30"]);
  });

  it("name the history of their revision", () => {
    const known = withAgentReport([], "prod", { ...report("a", 30), histories: { own: "c1" } });
    const next = (isConfirmed: boolean) =>
      withAgentReport(known, "prod", { ...report("a", 20, isConfirmed), histories: { own: "c1-r1" } });
    expect(next(false)).toMatchObject([{ revision: 30, history: "c1" }]);
    expect(next(true)).toMatchObject([{ revision: 20, history: "c1-r1" }]);
  });
});

describe("their file", () => {
  let directory: string;
  beforeEach(() => (directory = mkdtempSync(join(tmpdir(), "sources-"))));
  afterEach(() => rmSync(directory, { recursive: true }));

  const run = async (cluster: string, ...reports: object[]) => {
    const file = new SourcesFile({ directory, cluster }, undefined, new VirtualTime());
    for (const one of reports) file.recordAgentReport(JSON.stringify(one));
    await file[Symbol.asyncDispose]();
    return readSources(directory).backups;
  };

  it("has the last report after a stop, and survives a run without an agent", async () => {
    const files = { encryptionKeyFile: "/key", s3Files: { credentialsFile: "/s3" } };
    const known = [{ agent: "a", target: "/backups/a", cluster: "prod", revision: 9, ...files }];
    expect(await run("prod", report("a", 8), { ...report("a", 9), ...files }, { older: "agent" })).toEqual(
      known,
    );
    expect(await run("prod")).toEqual(known);
    expect(await run("copy")).toEqual([]);
  });

  it("keeps what each process has seen in its target, whatever an agent without backups reports", async () => {
    const seen = {
      agent: "a",
      host: "one",
      target: "/backups/a",
      fulls: ["20270101t000000z-5-full-00000000"],
    };
    const ask = async (cluster: string, ...told: object[]) => {
      await using file = new SourcesFile({ directory, cluster }, undefined, new VirtualTime());
      for (const remember of told) file.recordAndListTargets(JSON.stringify({ remember }));
      return file.recordAndListTargets("{}");
    };
    await run("prod", report("a", 8));
    expect(await ask("prod")).toEqual([{ agent: "a", target: "/backups/a", fulls: [] }]);
    await ask("prod", { ...seen, fulls: [] }, seen, { ...seen, host: "two" }, { malformed: true });
    await run("prod", report("a", undefined, false), report("b", 9));
    expect(await ask("prod")).toMatchObject([{ host: "two" }, seen, { agent: "b" }]);
    expect(await ask("copy")).toEqual([]);
  });

  it("is read as format 1 was written, and is not taken for empty if it is corrupt", () => {
    const backups = [{ agent: "a", target: "s3://b/p", cluster: "prod", revision: 3 }];
    writeFileSync(join(directory, "sources.json"), JSON.stringify({ format: 1, backups }));
    expect(readSources(directory).backups).toEqual(backups);
    writeFileSync(join(directory, "sources.json"), "{");
    expect(() => readSources(directory)).toThrow("JSON");
  });
});
