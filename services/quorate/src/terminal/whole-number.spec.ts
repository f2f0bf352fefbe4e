import { parseWholeNumber } from "./whole-number";

describe("parseWholeNumber", () => {
  it.each(["16", "+16", "016", "16.0", "1.6e1", "0x10"])("reads %j", (text) => {
    expect(parseWholeNumber("--rev", text)).toBe(16);
  });

  it.each(["", " ", "-1", "1.5", "x", "9007199254740993"])("refuses %j", (text) => {
    expect(() => parseWholeNumber("--rev", text)).toThrow(
      `--rev "${text}" is not a whole number of at least 0.`,
    );
  });

  it("takes a negative number if the caller allows it", () => {
    expect(parseWholeNumber("TTL", "-1", { min: -Infinity })).toBe(-1);
  });
});
