import { ScratchMemory } from "./scratch-memory";

describe("ScratchMemory", () => {
  it.each([0, 1, 1024, 1025, 100_000])(
    "returns arrays of %d bytes, and those of other lengths stay",
    (length) => {
      const memory = new ScratchMemory();
      const other = memory.allocate(length + 1).fill(7);
      expect(memory.allocate(length).fill(1).length).toBe(length);
      expect(memory.allocate(length).length).toBe(length);
      expect(other.every((byte) => byte === 7)).toBe(true);
    },
  );
});
