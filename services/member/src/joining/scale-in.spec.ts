import { VirtualTime } from "@quorate/base";
import type { MemberId } from "@quorate/raft";
import { ScaleIn } from "./scale-in";

const NAMES = ["db-0", "db-1", "db-2", "db-3", "db-4", "other-7"];
const id = (at: number): MemberId => BigInt(at + 1) as MemberId;
const filesOf = (count: number): string[] => NAMES.slice(0, count).map((name) => `${name}.yaml`);

/** Runs the first of five pods for some seconds, beside a member that was added by hand. */
async function run(leader: number, files: () => readonly string[]) {
  const time = new VirtualTime();
  const [removed, warn] = [new Set<string>(), jest.fn()];
  const members = NAMES.map((name, at) => ({ name, id: id(at) }));
  using _running = new ScaleIn("db-0", {
    status: () => ({ memberId: id(0), leader: id(leader), members }),
    files: async () => files(),
    removeIfSilent: async (member) => removed.add(NAMES[Number(member) - 1]!),
    clock: time,
    logger: { warn },
  });
  for (let second = 0; second < 3; second += 1) {
    await new Promise(setImmediate);
    time.advance(1000);
  }
  return { removed: [...removed], warnings: warn.mock.calls.length };
}

describe("a member of a StatefulSet", () => {
  it.each([
    ["the pods that have lost their files", 0, filesOf(3), ["db-3", "db-4"]],
    ["nobody while all pods have files", 0, filesOf(5), []],
    ["nobody if its own file is missing, too", 0, [], []],
    ["nobody unless it leads", 1, filesOf(3), []],
  ])("removes %s", async (_, leader, files, removed) => {
    expect(await run(leader, () => files)).toEqual({ removed, warnings: 0 });
  });

  it("warns once if it can't read the files", async () => {
    const unreadable = (): never => {
      throw new Error("no such directory");
    };
    expect(await run(0, unreadable)).toEqual({ removed: [], warnings: 1 });
  });
});
