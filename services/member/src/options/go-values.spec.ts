import { goBoolean, goDurationMs, goInteger } from "./go-values";

describe("values in Go's syntax", () => {
  it.each([
    ["t", true],
    ["TRUE", true],
    ["0", false],
    ["False", false],
    ["yes", undefined],
    ["", undefined],
  ])("boolean %j is %s", (text, value) => expect(goBoolean(text)).toBe(value));

  it.each([
    ["10", 10],
    ["+5", 5],
    ["-1", -1],
    ["0", 0],
    ["1_000", 1000],
    ["0x10", 16],
    ["0b11", 3],
    ["0o17", 15],
    ["017", 15],
    ["9223372036854775807", Number.MAX_SAFE_INTEGER],
    ["-9223372036854775808", Number.MIN_SAFE_INTEGER],
    ["08", undefined],
    ["1__0", undefined],
    ["1.5", undefined],
    ["1e3", undefined],
    ["", undefined],
  ])("integer %j is %s", (text, value) => expect(goInteger(text)).toBe(value));

  it.each([
    ["1h30m", 5_400_000],
    ["+.5s", 500],
    ["-5s", 0],
    ["0", 0],
    ["5", undefined],
    ["", undefined],
  ])("duration %j has %s ms", (text, value) => expect(goDurationMs(text)).toBe(value));
});
