import { VirtualTime } from "@quorate/base";
import { mayBeAlive, findNewNote, type Survey } from "@quorate/lifecycle";
import { NOTE_INTERVAL_MS, writeNote } from "@quorate/witness";
import { MemoryStore } from "../../../../../libs/witness/testing/memory-store";
import { awaitNextNote, readWitness } from "./witness-reading";

const SURVEY = {
  witnessObjects: ["file:///share#object"],
  members: [1n, 2n].map((id) => ({ id, name: `m${id}`, role: "voter" })),
  copies: [{ memberId: 2n }],
} as unknown as Survey;

async function start() {
  const [clock, store] = [new VirtualTime(), new MemoryStore()];
  await store.create("object");
  const way = { clock, open: async () => store };
  const note = (member: bigint, isStopped = false) =>
    writeNote(
      store,
      "object",
      {
        member,
        clusterId: 7n,
        committed: { term: 1, index: 5 },
        writtenAt: clock.now(),
        latencyMs: 0,
        isStopped,
      },
      new AbortController().signal,
    );
  const watch = async () => {
    const before = await readWitness(SURVEY, way);
    let writer: unknown = "still waiting";
    void awaitNextNote(before, SURVEY, way).then((after) => (writer = findNewNote(before, after)?.member));
    for (let left = 200; left > 0; left -= 1) {
      clock.advance(100);
      await new Promise(setImmediate);
    }
    return writer;
  };
  return { clock, note, watch, isDoubted: async () => mayBeAlive(await readWitness(SURVEY, way), SURVEY) };
}

describe("a voter that a recovery hasn't found", () => {
  it("may be alive if it has a note, unless that tells of its stop", async () => {
    const { note, isDoubted } = await start();
    await note(2n);
    expect(await isDoubted()).toBe(false);
    await note(1n);
    expect(await isDoubted()).toBe(true);
    await note(1n, true);
    expect(await isDoubted()).toBe(false);
  });

  it("is alive if it writes its next note, also a late one with the same entry", async () => {
    const { clock, note, watch } = await start();
    await note(1n);
    clock.setTimer(NOTE_INTERVAL_MS + 3000, () => void note(1n));
    expect(await watch()).toBe(1n);
  });

  it("is gone if its note stays as it is", async () => {
    const { note, watch } = await start();
    await note(1n);
    expect(await watch()).toBeUndefined();
  });
});
