import { runBackups, type AccidentKind } from "./run-backups";

jest.mock("node:zlib", () =>
  jest
    .requireActual<typeof import("../../../libs/backup/testing/instant-zlib")>(
      "../../../libs/backup/testing/instant-zlib",
    )
    .instantZlib(jest.requireActual("node:zlib")),
);

/**
 * Seeds with chosen accidents. Each must reach the check that it names, and together they catch the mutants
 * of the suite "backups".
 */
const FOCUSED_SEEDS: readonly (readonly [seed: number, reaches: string, focus: readonly AccidentKind[]])[] = [
  [3, "a restore asks for the history", ["another cluster of the name begins", "the load changes"]],
  [1, "a restore asks for the history", ["the disk is emptied"]],
  [4, "a rollback is found", ["the data are rolled back", "the load changes"]],
  [1, "an earlier state is offered", ["a blob is refused", "a folder is refused"]],
  [1, "a calm cluster must be ok", ["a blob is lost", "a blob is truncated"]],
  [3, "an ok status is put to the test", ["a blob is lost", "a blob is truncated"]],
  [2, "backup verify fails", ["the newest chain breaks"]],
  [1, "a verification fails", ["a blob rots"]],
  [
    1,
    "an ok status is put to the test",
    ["the agents are cut off from the majority", "the agents get other settings"],
  ],
  [3, "an ok status is put to the test", ["the agents are cut off from the majority", "an agent is killed"]],
  [1, "a time is restored", ["an agent is killed", "the load changes"]],
  [2, "a request to the target hangs", ["the target is down"]],
  [5, "a full target is pruned", ["the target is full"]],
  [1, "an initial backup is refused", ["the key is rotated", "users or quotas change"]],
  [3, "a restore asks for the users", ["the key is rotated", "users or quotas change"]],
  [6, "backup verify passes", ["the key is rotated", "users or quotas change"]],
  [5, "a command has an old key or directory", ["the key is replaced", "the disk is emptied"]],
  [1, "a command has an old key or directory", ["the agent moves to a machine with a directory of its own"]],
  [1, "a share is missed", ["the share is not mounted"]],
  [2, "a share is missed", ["the share is not mounted"]],
  [1, "backup now fails", ["only a member that lags is not busy", "the members replay their logs"]],
  [1, "the revision jumps", ["a backup is restored", "the cluster is recovered"]],
];

describe("backup agents whose clusters, clocks and target have accidents", () => {
  it.each(FOCUSED_SEEDS)("keep all rules with seed %i, in which %s", async (seed, reaches, focus) => {
    const { counts } = await runBackups(seed, { focus });
    expect([...counts.keys()]).toContain(reaches);
  });

  it.each([1, 2])("keep all rules with the mixed seed %i", async (seed) => {
    await expect(runBackups(seed)).resolves.toBeDefined();
  });
});
