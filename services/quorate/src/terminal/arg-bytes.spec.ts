import { originalArgs, argToBytes, bytesToArg } from "./arg-bytes";

describe("words", () => {
  it.each(["", "efbbbf61", "ff", "636166e9", "eda080edb280", "f09f9280ff", "f09f92", "c080", "efbfbd80"])(
    "keep the bytes %p",
    (hex) => {
      expect(Buffer.from(argToBytes(bytesToArg(Buffer.from(hex, "hex")))).toString("hex")).toBe(hex);
    },
  );

  it("are refused if bytes were replaced and the system doesn't have them", () => {
    expect(originalArgs(["put", "é"], "/missing")).toEqual(["put", "é"]);
    expect(() => originalArgs(["put", "\ufffd"], "/missing")).toThrow("not UTF-8");
  });
});
