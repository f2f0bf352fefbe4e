import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { testKey } from "@quorate/testing";
import { TlsFilesError } from "./certificate-files";
import { selfSignedFiles } from "./self-signed-files";
import { readTlsFiles } from "./tls-files";

describe("selfSignedFiles", () => {
  const root = mkdtempSync(join(tmpdir(), "quorate-auto-tls-"));
  const directory = join(root, "fixtures/client");
  const request = { hosts: ["localhost"] };
  afterAll(() => rmSync(root, { recursive: true }));

  const contents = (): string[] => {
    const { cert, key } = selfSignedFiles(directory, request);
    readTlsFiles({ cert, key }); // throws if they don't match
    return [cert, key].map((path) => readFileSync(path, "utf8"));
  };

  it("are kept, and only their owner can read them", () => {
    const first = contents();
    expect(contents()).toEqual(first);
    expect(readdirSync(directory)).toEqual(["cert.pem", "key.pem"]);
    expect(statSync(directory).mode & 0o777).toBe(0o700);
    for (const name of readdirSync(directory))
      expect(statSync(join(directory, name)).mode & 0o777).toBe(0o600);
  });

  it("leave the unfinished files of another process alone", () => {
    const shared = mkdtempSync(join(root, "shared-"));
    const others = ["cert.pem.new", "key.pem.new"].map((name) => join(shared, name));
    for (const path of others) writeFileSync(path, "half");
    selfSignedFiles(shared, request);
    expect(others.map((path) => readFileSync(path, "utf8"))).toEqual(["half", "half"]);
  });

  it.each<[string, () => void]>([
    ["is missing", () => rmSync(join(directory, "key.pem"))],
    ["is half written", () => writeFileSync(join(directory, "cert.pem"), "-----BEGIN CERT")],
    ["doesn't match", () => writeFileSync(join(directory, "key.pem"), readFileSync(testKey("client")))],
  ])("are made anew if one %s", (_, corrupt) => {
    const first = contents();
    corrupt();
    const [cert, key] = contents();
    expect(cert).not.toBe(first[0]);
    expect(key).not.toBe(first[1]);
  });

  it("are made anew if the certificate has expired", () => {
    const first = contents();
    jest.useFakeTimers({ now: Date.now() + 366 * 86_400_000, doNotFake: ["performance"] });
    try {
      expect(contents()).not.toEqual(first);
    } finally {
      jest.useRealTimers();
    }
  });

  it("report a directory that can't be written", () => {
    const file = join(root, "file");
    writeFileSync(file, "");
    expect(() => selfSignedFiles(join(file, "client"), request)).toThrow(TlsFilesError);
  });
});
