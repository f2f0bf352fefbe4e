import { toEngineLoadError, toOpenError, toReadError, toWriteError } from "./native-errors";

const failed = (message: string, code?: string): unknown => ({ message, code });

describe("toEngineLoadError", () => {
  it.each([
    ["/lib/libc.so.6: version `GLIBC_2.34' not found (required by x.node)", "too old, and lacks GLIBC_2.34."],
    ["/lib/libstdc++.so.6: version `GLIBCXX_3.4.30' not found", "too old, and lacks GLIBCXX_3.4.30."],
  ])("explains %j", (message, text) => {
    expect(toEngineLoadError(failed(message)).message).toContain(text);
  });

  it("names the system's libraries only if the loader has failed", () => {
    expect(toEngineLoadError(failed("no libstdc++\n  at x", "ERR_DLOPEN_FAILED")).message).toContain(
      ": no libstdc++. On Linux",
    );
    expect(toEngineLoadError(failed("no make")).message).toBe("Cannot load the storage engine: no make");
  });
});

describe("toOpenError", () => {
  it.each([
    [
      failed("IO error: lock /d/LOCK: Resource unavailable", "LEVEL_LOCKED"),
      "storage-locked",
      /another process/,
    ],
    [failed("Corruption: bad magic", "LEVEL_CORRUPTION"), "storage-corruption", /is corrupt.*bad magic/],
    [failed("IO error: /d/LOCK: Permission denied", "LEVEL_IO_ERROR"), "storage-open", /right to write/],
    [failed("EACCES: permission denied, mkdir '/d'", "EACCES"), "storage-open", /right to write/],
    [
      failed("IO error: /d/MANIFEST: Read-only file system", "LEVEL_IO_ERROR"),
      "storage-open",
      /the file system is read-only/,
    ],
    [
      failed("IO error: While opening: /d/MANIFEST-000005: No such file or directory", "LEVEL_IO_ERROR"),
      "storage-corruption",
      /is corrupt.*MANIFEST/,
    ],
    [failed("IO error: No space left on device", "LEVEL_IO_ERROR"), "storage-full", /the disk is full/],
    [
      failed("IO error: While fdatasync: /d/000014.sst: Input/output error", "LEVEL_IO_ERROR"),
      "storage-write",
      /the disk failed/,
    ],
    [failed("IO error: While open a file: /d/CURRENT: Input/output error"), "storage-open", /Cannot open/],
    [failed("IO error: /d/1.sst: Too many open files", "LEVEL_IO_ERROR"), "storage-open", /ulimit/],
    [
      failed("Invalid argument: /d: does not exist (create_if_missing is false)"),
      "storage-open",
      /there is none/,
    ],
    [failed("IO error: /d/LOCK: Not a directory", "LEVEL_IO_ERROR"), "storage-open", /Choose another path/],
    [failed("Invalid argument: Column families not opened: x"), "unsupported-version", /other columns/],
    [failed("something else"), "storage-open", /in \/d: something else/],
    ["not an error at all", "storage-open", /not an error at all/],
  ])("maps %j to %s and says what to do", (cause, code, text) => {
    const error = toOpenError("/d", cause);

    expect(error).toMatchObject({ code, cause });
    expect(error.message).toMatch(text);
    expect(error.message).toContain("/d");
  });
});

describe("toReadError and toWriteError", () => {
  it("contain the directory and the cause", () => {
    const cause = failed("IO error", "LEVEL_IO_ERROR");

    expect(toReadError("/d", cause)).toMatchObject({ code: "storage-corruption", cause });
    expect(toWriteError("/d", cause)).toMatchObject({ code: "storage-write", cause });
    expect(toWriteError("/d", cause).message).toContain("/d");
  });

  it("say that the disk is full, where, and what to do", () => {
    const cause = failed("IO error: No space left on device: While appending to file", "LEVEL_IO_ERROR");

    expect(toWriteError("/d", cause)).toMatchObject({ code: "storage-full", cause });
    expect(toWriteError("/d", cause).message).toContain(
      "Cannot write to the database in /d: the disk is full. Free some space and start again.",
    );
  });
});
