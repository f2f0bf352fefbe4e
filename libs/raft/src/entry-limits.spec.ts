import { boundaryValues } from "@quorate/testing";
import { RAFT_DEFAULTS } from "./options";
import { LoneMember } from "../testing/lone-member";
import type { Entry } from "./types";

const SMALL = 100;

/** A leader that gets three proposals in one turn: a small one, one of `bytes`, and a small one. */
function leaderWith(bytes: number): { readonly leader: LoneMember; readonly sizes: readonly number[] } {
  const leader = new LoneMember();
  leader.elect(2);
  leader.acknowledge(2, 1);
  leader.clear();
  const sizes = [SMALL, bytes, SMALL];
  leader.defersApplies = true;
  leader.step(
    ...sizes.map((size, at) => ({
      kind: "propose" as const,
      id: 100 + at,
      expectedTerm: leader.status.term,
      data: new Uint8Array(size),
    })),
  );
  return { leader, sizes };
}

const sizesOf = (entries: readonly Entry[]): number[] => entries.map(({ data }) => data.length);

// Every size from just below the limit on. The range covers the fixed overhead of an entry.
const sweep = (limit: number): number[] => [
  ...Array.from({ length: 8 }, (_, at) => limit - SMALL * (8 - at)),
  ...boundaryValues(limit),
  2 * limit,
];

describe("entries around the limits in bytes", () => {
  it.each(sweep(RAFT_DEFAULTS.appendBytesMax))("are sent once and in order: %i bytes", (bytes) => {
    const { leader, sizes } = leaderWith(bytes);
    const sent: Entry[] = [];
    for (let turn = 0; turn < sizes.length && sent.length < sizes.length; turn += 1) {
      const messages = leader
        .sent("append")
        .filter(({ to, message }) => to === 2 && message.entries.length > 0);
      leader.clear();
      for (const { message } of messages) {
        const total = sizesOf(message.entries).reduce((sum, size) => sum + size, 0);
        expect(message.entries.length === 1 || total <= RAFT_DEFAULTS.appendBytesMax).toBe(true);
        expect(message.previous.index).toBe(1 + sent.length);
        sent.push(...message.entries);
      }
      leader.acknowledge(2, 1 + sent.length);
    }
    expect(sizesOf(sent)).toEqual(sizes);
  });

  it.each(sweep(RAFT_DEFAULTS.applyBytesMax))("are applied once and in order: %i bytes", (bytes) => {
    const { leader, sizes } = leaderWith(bytes);
    leader.acknowledge(2, 4);
    const applied: Entry[] = [];
    for (let turn = 0; turn < sizes.length && applied.length < sizes.length; turn += 1) {
      for (const { entries } of leader.effectsOfKind("apply")) {
        const total = sizesOf(entries).reduce((sum, size) => sum + size, 0);
        expect(entries.length === 1 || total <= RAFT_DEFAULTS.applyBytesMax).toBe(true);
        applied.push(...entries);
      }
      leader.clear();
      leader.apply();
    }
    expect(sizesOf(applied)).toEqual(sizes);
  });
});
