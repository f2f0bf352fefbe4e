import { bumpAbove, REVISION_JUMP } from "./revision-jump";

describe("the jump of a restored revision", () => {
  it("is the wanted one if that passes all revisions in the target", () => {
    expect(bumpAbove(100, 1000, 1099)).toBe(1000);
  });

  it.each([1100, 5e9, 31_910_842_502_010])("leaves the wanted distance above revision %i", (highest) => {
    const bump = bumpAbove(100, 1000, highest);
    expect(100 + bump).toBeGreaterThanOrEqual(highest + 1000);
    // The line for the other members repeats the raised number.
    expect(bumpAbove(100, bump, highest)).toBe(bump);
  });

  it("keeps its distance from a cluster that was restored from an earlier point", () => {
    expect(100 + bumpAbove(100, REVISION_JUMP, REVISION_JUMP + 99)).toBeGreaterThan(2 * REVISION_JUMP);
  });

  it("is the same for a member that is restored some backups later", () => {
    expect(bumpAbove(7, REVISION_JUMP, 5e9 + 900)).toBe(bumpAbove(7, REVISION_JUMP, 5e9 + 1));
  });
});
