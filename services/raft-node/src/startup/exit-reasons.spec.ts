import { InvariantError } from "@quorate/base";
import { BrokerUnreachableError, TransportConfigurationError } from "@quorate/transport-nats";
import { StorageFullError, StorageOpenError, StorageWriteError } from "@quorate/storage";
import { startExitCode, describeFatalError } from "./exit-reasons";

const systemError = (code: string): Error => Object.assign(new Error(`${code}: it failed`), { code });

describe("startExitCode", () => {
  it.each([
    ["a taken address", systemError("listen"), 64],
    ["a certificate that is missing", systemError("tls-files"), 64],
    ["a broker that is away", new BrokerUnreachableError(["a:1"], 1, { cause: "x" }), 69],
    ["a full disk", systemError("ENOSPC"), 70],
    ["a shortage of the machine", new StorageOpenError("000004.log: Too many open files in system"), 70],
    ["something unforeseen", new Error("x is not a function"), 70],
    ["a broken rule", new InvariantError("terms rise"), 71],
    ["a directory of another user", systemError("EACCES"), 73],
    ["a broker that allows only small messages", new TransportConfigurationError("too small", {}), 76],
  ])("tells %s", (_, error, code) => {
    expect(startExitCode(error)).toBe(code);
  });
});

const noSpace = Object.assign(new Error("ENOSPC: no space left on device, write"), { code: "ENOSPC" });

describe("describeFatalError", () => {
  it.each([
    [
      new StorageFullError("Cannot write to /d: the disk is full."),
      /^Cannot write to \/d: the disk is full\.$/,
      70,
    ],
    [new StorageWriteError("A write to /d failed", { cause: noSpace }), /^The disk is full\. Free .*\/d/, 70],
    [noSpace, /^The disk is full\. Free some space and start again\. \(ENOSPC/, 70],
    [new StorageWriteError("A write to /d failed"), /^a bug: A write to \/d failed$/, 70],
    [new InvariantError("terms rise"), /^a bug: Invariant broken: terms rise$/, 71],
  ])("explains %s", (error, text, code) => {
    expect(describeFatalError("a bug", error)).toEqual({ text: expect.stringMatching(text), code });
  });
});
