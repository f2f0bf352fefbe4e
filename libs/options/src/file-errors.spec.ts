import { mkdirSync, openSync, readFileSync } from "node:fs";
import { describeFileError } from "./file-errors";

function errorOf(work: () => unknown): unknown {
  try {
    return work();
  } catch (error) {
    return error;
  }
}

describe("the reason why the system refuses a file", () => {
  it.each([
    [() => openSync("/nowhere/file", "r"), "there is no such file or directory"],
    [() => readFileSync("/"), "it is a directory"],
    [() => openSync(`${__filename}/x`, "r"), "a part of the path is a file"],
    [() => mkdirSync("\0"), /null bytes/],
  ])("is in words: %#", (work, expected) => {
    expect(describeFileError(errorOf(work))).toMatch(expected);
  });
});
