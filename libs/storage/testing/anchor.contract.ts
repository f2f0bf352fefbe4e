import type { LogIndex, MemberId, Term } from "@quorate/raft";
import type { Anchor, AnchorRecord } from "../src/anchor";
import { ANCHOR_SLOT_BYTES } from "../src/anchor-slot";

/** A file or disk for the anchor of one member. */
export interface AnchorFixture {
  open(): Anchor;
  /** Changes one bit of the byte at `offset`. The anchor must be closed. */
  flip(offset: number): Promise<void>;
}

const record = (index: number, vote?: bigint, chain?: number): AnchorRecord => ({
  clusterId: 0xc0ffee_0000_0001n,
  memberId: 0xffff_ffff_ffff_fff1n as MemberId,
  incarnation: 3,
  term: 7 as Term,
  vote: vote as MemberId | undefined,
  last: { term: 5 as Term, index: index as LogIndex },
  chain,
});

/** Tests that every {@link Anchor} must pass. Call it at the top level of a spec file. */
export function anchorContract(name: string, newFixture: () => Promise<AnchorFixture>): void {
  describe(`${name} as an Anchor`, () => {
    let fixture: AnchorFixture;
    beforeEach(async () => (fixture = await newFixture()));

    const write = (...records: readonly AnchorRecord[]): void => {
      using anchor = fixture.open();
      for (const each of records) anchor.write(each);
    };
    const readRecord = (): AnchorRecord | undefined => {
      using anchor = fixture.open();
      return anchor.recordAtOpen;
    };
    const corruptSlots = (): number => {
      using anchor = fixture.open();
      return anchor.corruptSlots;
    };

    it("is empty before the first write", () => {
      expect(readRecord()).toBeUndefined();
      expect(corruptSlots()).toBe(0);
    });

    it.each([
      ["with everything", record(9, 0xffff_ffff_ffff_fffen, 0xffff_ffff)],
      ["without a vote", record(9, undefined, 0)],
      ["without a chain hash", record(2 ** 53 - 1, 1n)],
    ])("returns a record %s", (_what, written) => {
      write(written);

      expect(readRecord()).toEqual(written);
    });

    it("returns the newest of many records, after any number of starts", () => {
      write(record(1), record(2), record(3));
      expect(readRecord()).toEqual(record(3));
      write(record(4));
      expect(readRecord()).toEqual(record(4));
      write(record(5), record(6));
      expect(readRecord()).toEqual(record(6));
    });

    it.each([0, 50, 100, 4000, ANCHOR_SLOT_BYTES - 1])(
      "returns the record before if byte %i of the newest slot is corrupt, and then overwrites the corruption",
      async (offset) => {
        write(record(1), record(2), record(3)); // the third is in the first slot
        await fixture.flip(offset);

        expect(readRecord()).toEqual(record(2));
        expect(corruptSlots()).toBe(1);

        write(record(4));
        expect(readRecord()).toEqual(record(4));
        expect(corruptSlots()).toBe(0);
      },
    );

    it("ignores corruption to the older slot", async () => {
      write(record(1), record(2), record(3));
      await fixture.flip(ANCHOR_SLOT_BYTES + 20);

      expect(readRecord()).toEqual(record(3));
      expect(corruptSlots()).toBe(1);
    });

    it("has no record but reports corruption if both slots are corrupt", async () => {
      write(record(1), record(2));
      await fixture.flip(30);
      await fixture.flip(ANCHOR_SLOT_BYTES + 30);

      expect(readRecord()).toBeUndefined();
      expect(corruptSlots()).toBe(2);
    });
  });
}
