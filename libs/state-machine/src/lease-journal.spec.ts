import type { LeaseId } from "@quorate/lease";
import { StateFixture } from "../testing/state-fixture";
import { grantsOrEndsLease } from "./lease-journal";
import type { Command } from "./types";

const grant = (id: number): Command => ({
  kind: "lease-grant",
  request: { id: BigInt(id) as LeaseId, ttlSeconds: 600 },
});

describe("the leases that have changed", () => {
  function build() {
    const state = new StateFixture();
    const apply = (...commands: Command[]): number => (
      state.apply([state.entry(...commands)]),
      state.machine.position.index
    );
    return { state, apply };
  }

  it("are only those of later entries, and an ended one has no value", () => {
    const { state, apply } = build();
    const index = apply(grant(1), grant(2), grant(3));
    apply(grant(4), { kind: "lease-revoke", request: { id: 2n as LeaseId } });
    const rows = state.machine.leasesChangedAfter(index)!;
    expect(rows.keys.map((key, at) => [key.at(-1), rows.values[at]!.length])).toEqual([
      [4, 24],
      [2, 0],
    ]);
    expect(grantsOrEndsLease(rows, index)).toBe(true);
  });

  it("include a checkpoint, which alone is not worth a backup", () => {
    const { state, apply } = build();
    const index = apply(grant(1));
    apply({
      kind: "lease-checkpoint",
      request: { term: 1, checkpoints: [{ id: 1n as LeaseId, sequence: index, remainingSeconds: 300 }] },
    });
    const rows = state.machine.leasesChangedAfter(index)!;
    expect([rows.keys.length, grantsOrEndsLease(rows, index)]).toEqual([1, false]);
  });

  it("are unknown from before a restart, and after too many changes", () => {
    const { state, apply } = build();
    const first = apply(grant(1));
    const second = apply(grant(2));
    state.restart();
    expect([first, second].map((index) => state.machine.leasesChangedAfter(index)?.keys)).toEqual([
      undefined,
      [],
    ]);
    const third = apply(...Array.from({ length: 10_001 }, (_, at) => grant(at + 3)));
    expect([second, third].map((index) => state.machine.leasesChangedAfter(index)?.keys)).toEqual([
      undefined,
      [],
    ]);
  });
});
