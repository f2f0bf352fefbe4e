import { runBackups, type AccidentKind } from "./run-backups";

jest.mock("node:zlib", () =>
  jest
    .requireActual<typeof import("../../../libs/backup/testing/instant-zlib")>(
      "../../../libs/backup/testing/instant-zlib",
    )
    .instantZlib(jest.requireActual("node:zlib")),
);

/** Each must reach the check that it names, and together they catch the mutants of the suite "backups". */
const FOCUSED: readonly (readonly [seed: number, reaches: string, focus: readonly AccidentKind[]])[] = [
  [1, "a restore asks for the history", ["another cluster of the name begins", "the load changes"]],
  [1, "the disk is emptied", ["the disk is emptied"]],
  [3, "a rollback is found", ["the data are rolled back", "the load changes"]],
  [5, "an earlier state is offered", ["a blob is refused", "a folder is refused"]],
  [1, "a blob is refused", ["a blob is refused"]],
  [5, "a blob is truncated", ["a blob is lost", "a blob is truncated"]],
  [7, "a blob is lost", ["a blob is lost", "a blob is truncated"]],
  [2, "a calm cluster must be ok", ["a blob is lost", "the agents get other settings"]],
  [3, "the agents are cut off from the majority", ["the agents are cut off from the majority"]],
  [
    17,
    "an ok status is put to the test",
    ["the agents are cut off from the majority", "the agents get other settings"],
  ],
  [7, "a request to the target hangs", ["the target is down"]],
  [19, "a full target is pruned", ["the target is full", "the agents get other settings"]],
];

describe("backup agents whose clusters, clocks and target have accidents", () => {
  it.each(FOCUSED)("keep all rules with seed %i, in which %s", async (seed, reaches, focus) => {
    const { counts } = await runBackups(seed, { focus });
    expect([...counts.keys()]).toContain(reaches);
  });

  // Of the last two, one has a rollback whose revisions are compacted, in a history that inherits backups. In the other, the agent outlives its cluster.
  it.each([1, 2, 3, 4, 6, 728167682, 775703341])("keep all rules with the mixed seed %i", async (seed) => {
    await expect(runBackups(seed)).resolves.toBeDefined();
  });
});
