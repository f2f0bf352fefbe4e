import { mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { readApplicationLogins, writeSecretList } from "./application-secrets";
import { writeNewCredentials } from "./credential-files";

describe("readApplicationLogins", () => {
  let directory: string;
  beforeEach(() => (directory = mkdtempSync(join(tmpdir(), "clients-"))));
  afterEach(() => rmSync(directory, { recursive: true }));

  it("finds the secrets of applications, and no others", () => {
    const keys = ["client-b", "client-a"].map((name) => writeNewCredentials(join(directory, `${name}.nkey`)));
    writeNewCredentials(join(directory, "admin-ops.nkey"));
    writeFileSync(join(directory, "notes"), "");
    writeSecretList(directory, ["client-a", "client-b", "admin-ops"], []);
    expect(readApplicationLogins(directory)).toEqual([
      { name: "client-a", roles: ["client"], publicKey: keys[1] },
      { name: "client-b", roles: ["client"], publicKey: keys[0] },
    ]);
  });

  describe("with a list that an editor has saved", () => {
    const END = "# Written by `quorate broker-config` for members with --nats-clients.";
    const LIST = `removed client-a.nkey\nadmitted client-b.nkey\n${END}\n`;
    const admitted = (list: string | Buffer) => {
      for (const name of ["client-a", "client-b"]) writeNewCredentials(join(directory, `${name}.nkey`));
      writeFileSync(join(directory, "applications.txt"), list);
      return readApplicationLogins(directory).map(({ name }) => name);
    };

    it.each([
      ["a byte order mark", `\ufeff${LIST}`],
      ["UTF-16", Buffer.from(`\ufeff${LIST}`, "utf16le")],
      ["trailing spaces and CRLF", LIST.replaceAll("\n", "  \r\n")],
      ["CR", LIST.replaceAll("\n", "\r")],
      ["indents and tabs", LIST.replace("removed ", "  removed\t")],
      ["a comment", LIST.replace("a.nkey", "a.nkey # replaced by client-b.nkey")],
      ["both sides of a merge", LIST.replace("admitted", "admitted client-a.nkey\nadmitted")],
    ])("keeps an application removed despite %s", (_name, list) => {
      expect(admitted(list)).toEqual(["client-b"]);
    });

    it.each([
      "removed client-a",
      "Removed client-a.nkey",
      "- removed client-a.nkey",
      "removed client-a.nkey client-c.nkey",
    ])("refuses the line %j, instead of admitting the application", (line) => {
      expect(() => admitted(LIST.replace("removed client-a.nkey", line))).toThrow(`has the line "${line}"`);
    });
  });

  it("doesn't lift a restriction whose file can't be read", () => {
    writeNewCredentials(join(directory, "client-a.nkey"));
    symlinkSync("client-a.events", join(directory, "client-a.events"));
    writeSecretList(directory, ["client-a"], []);
    expect(() => readApplicationLogins(directory)).toThrow("ELOOP");
  });

  it("refuses a directory without secrets, which would lock out all applications", () => {
    expect(() => readApplicationLogins(directory)).toThrow("has no secret of an application");
    expect(() => readApplicationLogins(join(directory, "none"))).toThrow("cannot read the directory");
    writeFileSync(join(directory, "client-a.nkey"), "nonsense", { mode: 0o600 });
    writeSecretList(directory, ["client-a"], []);
    expect(() => readApplicationLogins(directory)).toThrow("client-a.nkey");
  });
});
