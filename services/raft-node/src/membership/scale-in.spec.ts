import { VirtualTime } from "@quorate/base";
import type { AdmissionVerdict } from "@quorate/lifecycle";
import type { MemberId } from "@quorate/raft";
import { ScaleIn, type ScaleInDependencies } from "./scale-in";

const NAMES = ["db-0", "db-1", "db-2", "db-3", "db-4", "other-7", "db"];
const GRANTED: AdmissionVerdict = { kind: "granted", clusterId: 1n };
const WAIT: AdmissionVerdict = { kind: "wait", why: "no majority would be left" };
const id = (at: number): MemberId => BigInt(at + 1) as MemberId;
const filesOf = (count: number) => async () => NAMES.slice(0, count).map((name) => `${name}.yaml`);
const scale = (replicas: number) => async () => replicas;
const failing = (): Promise<never> => Promise.reject(new Error("away"));

/** Runs one of five pods, beside members that were added by hand. The first pod leads. */
function start(self: number, given: Partial<ScaleInDependencies>) {
  const time = new VirtualTime();
  const seen = { silent: new Set<string>(), leaving: new Set<string>(), warnings: 0, hasEnded: false };
  const cluster = { verdict: WAIT, members: NAMES.map((name, at) => ({ name, id: id(at) })) };
  const scaleIn = new ScaleIn(NAMES[self]!, {
    status: () => ({ memberId: id(self), leader: id(0), members: cluster.members }),
    files: filesOf(5),
    replicas: undefined,
    requestRemoval: async ({ id: member, ifSilent }) => {
      (ifSilent ? seen.silent : seen.leaving).add(NAMES[Number(member) - 1]!);
      return cluster.verdict;
    },
    clock: time,
    logger: { warn: () => void (seen.warnings += 1) },
    ...given,
  });
  const after = async (seconds: number) => {
    for (let second = 0; second < seconds; second += 1) {
      time.advance(1000);
      await new Promise(setImmediate);
    }
    return { ...seen, silent: [...seen.silent], leaving: [...seen.leaving] };
  };
  const stop = (): void => void scaleIn[Symbol.asyncDispose]().then(() => (seen.hasEnded = true));
  return { cluster, after, stop };
}

describe("a running member of a StatefulSet", () => {
  it.each([
    ["the pods that have lost their files", 0, { files: filesOf(3) }, ["db-3", "db-4"], 0],
    ["nobody while all pods have files", 0, {}, [], 0],
    ["nobody if its own file is missing, too", 0, { files: filesOf(0) }, [], 0],
    ["nobody unless it leads", 1, { files: filesOf(3) }, [], 0],
    ["nobody if it can't read the files, and warns once", 0, { files: failing }, [], 1],
    ["the pods beyond the scale, although they have files", 0, { replicas: scale(4) }, ["db-4"], 0],
    ["no pod within the scale, although it has no file", 0, { files: filesOf(3), replicas: scale(5) }, [], 0],
    ["nobody at a scale of 0", 0, { replicas: scale(0) }, [], 0],
    [
      "by the files if Kubernetes is away, and warns once",
      0,
      { files: filesOf(4), replicas: failing },
      ["db-4"],
      1,
    ],
  ])("removes %s", async (_, self, given, silent, warnings) => {
    expect(await start(self, given).after(30)).toMatchObject({ silent, leaving: [], warnings });
  });

  it("keeps the pods of the last known scale while Kubernetes is away", async () => {
    const replicas = jest.fn<Promise<number>, []>(failing).mockResolvedValueOnce(5);
    expect(await start(0, { files: filesOf(3), replicas }).after(30)).toMatchObject({
      silent: [],
      warnings: 1,
    });
  });

  it("asks Kubernetes every ten seconds", async () => {
    const replicas = jest.fn(scale(5));
    await start(0, { replicas }).after(25);
    expect(replicas).toHaveBeenCalledTimes(3);
  });
});

describe("a stopping member of a StatefulSet", () => {
  it.each([
    ["its pod will come back", scale(4)],
    ["the StatefulSet is scaled to 0", scale(0)],
    ["Kubernetes is away", failing],
    ["it has no account", undefined],
  ])("ends at once as a member if %s", async (_, replicas) => {
    const { stop, after } = start(3, { replicas });
    stop();
    expect(await after(1)).toMatchObject({ leaving: [], hasEnded: true });
  });

  it.each(["the leader has removed it", "it has applied its removal", "the scale is raised again"])(
    "runs on beyond the scale until %s",
    async (event) => {
      const replicas = jest.fn<Promise<number>, []>(failing).mockResolvedValueOnce(3);
      const { cluster, stop, after } = start(3, { replicas });
      stop();
      expect(await after(60)).toMatchObject({ leaving: ["db-3"], hasEnded: false });
      if (event.includes("leader")) cluster.verdict = GRANTED;
      else if (event.includes("applied")) cluster.members.splice(3, 1);
      else replicas.mockResolvedValue(5);
      expect(await after(1)).toMatchObject({ hasEnded: true });
    },
  );

  it("gives up with a warning before the kubelet kills it", async () => {
    const { stop, after } = start(3, { replicas: scale(3) });
    stop();
    expect(await after(105)).toMatchObject({ warnings: 1, hasEnded: true });
  });
});
