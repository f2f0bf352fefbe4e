import { readFileSync } from "node:fs";
import { join } from "node:path";
import { META_ROWS, STATE_COLUMNS } from "@quorate/state-machine";
import { whereEtcdIsInstalled } from "../../compatibility/etcd/etcd-installed";
import { repositoryRoot } from "../../harness/repository";
import { copyFromEtcd } from "./from-etcd";
import { QuorateSource } from "./from-quorate";
import { KINDS } from "./kinds";
import { Stage } from "./fixture";

/** The cells of the manual's tables whose first column is "state". */
const CELLS = readFileSync(join(repositoryRoot, "docs/reference/copies.md"), "utf8")
  .split("\n\n")
  .filter((block) => /^\| state +\|/.test(block))
  .flatMap((table) => {
    const [head = [], , ...rows] = table.split("\n").map((line) => line.split(/ *\| */).slice(1, -1));
    return rows.flatMap(([kind = "", ...cells]) =>
      cells.map((verdict, at) => ({ kind, way: head[at + 1]!, verdict })),
    );
  });
const WAYS = [...new Set(CELLS.map(({ way }) => way))];
const NAMES = KINDS.map(({ name }) => name);
const PLACES: readonly string[] = [
  ...STATE_COLUMNS.filter((column) => column !== "meta"),
  ...Object.keys(META_ROWS),
];

describe("the kinds of state", () => {
  it("cover every column of the store, and every row of meta that clients can see", () => {
    const covered = [...KINDS.flatMap(({ places }) => places), "format", "size", "compaction"];
    expect(new Set(covered)).toEqual(new Set(PLACES));
  });

  it.each(WAYS)("have one cell each for %s", (way) => {
    expect(CELLS.filter((cell) => cell.way === way).map(({ kind }) => kind)).toEqual(NAMES);
  });
});

// Goal: every copy keeps what the manual says. Method: one kind after the other is the only thing that
// changes, in Quorate and in etcd. After each change the source is copied in every way, and all kinds are
// read from the copy.
whereEtcdIsInstalled("every kind of state through every kind of copy", () => {
  let stage: Stage;
  let source: QuorateSource;

  beforeAll(async () => {
    stage = await Stage.open();
    source = await QuorateSource.plan(stage);
    await source.copyEverything();
    await copyFromEtcd(stage);
  }, 900_000);

  afterAll(async () => {
    await source?.[Symbol.asyncDispose]();
    await stage?.[Symbol.asyncDispose]();
  });

  it("has a column in the manual for each way", () => {
    expect(new Set(stage.copies.keys())).toEqual(new Set(WAYS));
  });

  it.each(NAMES)(
    "%s: its change is seen, is stored where it says, and makes an incremental backup",
    (name) => {
      const { after, rows, printed } = source.steps[NAMES.indexOf(name)]!;
      // Passwords can be tried only while authentication is on.
      const seen = name === "authentication on" ? [name, "passwords"] : [name];
      expect(stage.changed.filter(({ kind }) => kind === after)).toMatchObject(
        after.isOwn ? [{ seen }] : [{ seen }, { seen }],
      );
      expect(PLACES).toEqual(expect.arrayContaining([...rows.after.keys()]));
      for (const place of after.places) expect(rows.after.get(place)).not.toEqual(rows.before.get(place));
      expect(printed).toMatch(/^Backed up: \S+-incr-/);
    },
  );

  it.each(CELLS)("$kind, $way: $verdict", ({ kind, way, verdict }) => {
    expect(["whole", "no", "at end", "untouched", "none"]).toContain(verdict);
    let compared = 0;
    for (const { after, source, end = source, copy } of stage.copies.get(way)!) {
      if (copy instanceof Error) throw copy;
      const of = (contents: typeof source): object => ({ after: after.name, [kind]: contents.get(kind) });
      if (verdict !== "no") expect(of(copy)).toEqual(of(verdict === "at end" ? end : source));
      else if (end !== source || KINDS.indexOf(after) >= NAMES.indexOf(kind))
        expect(of(copy)).not.toEqual(of(end));
      else continue; // the source has nothing of this kind yet
      compared += 1;
    }
    expect(compared).toBeGreaterThan(0);
  });

  it("makes no backup after only a restart and an election", async () => {
    await source.restart();
    expect(await source.backUp("chain")).toMatch(/^Nothing has changed/);
  });

  it("lets a member serve all that it has from snapshots", async () => {
    expect(await source.servedByLearner()).toEqual(source.steps.at(-1)!.source);
  }, 120_000);
});
