import { mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { applicationLogins } from "./application-secrets";
import { writeNewCredentials } from "./credential-files";

describe("applicationLogins", () => {
  let folder: string;
  beforeEach(() => (folder = mkdtempSync(join(tmpdir(), "clients-"))));
  afterEach(() => rmSync(folder, { recursive: true }));

  it("finds the secrets of applications, and no others", () => {
    const keys = ["client-b", "client-a"].map((name) => writeNewCredentials(join(folder, `${name}.nkey`)));
    writeNewCredentials(join(folder, "admin-ops.nkey"));
    writeFileSync(join(folder, "notes"), "");
    expect(applicationLogins(folder)).toEqual([
      { name: "client-a", roles: ["client"], publicKey: keys[1] },
      { name: "client-b", roles: ["client"], publicKey: keys[0] },
    ]);
  });

  it("doesn't lift a restriction whose file can't be read", () => {
    writeNewCredentials(join(folder, "client-a.nkey"));
    symlinkSync("client-a.events", join(folder, "client-a.events"));
    expect(() => applicationLogins(folder)).toThrow("ELOOP");
  });

  it("refuses a directory without secrets, which would lock out all applications", () => {
    expect(() => applicationLogins(folder)).toThrow("has no secret of an application");
    expect(() => applicationLogins(join(folder, "none"))).toThrow("cannot read the directory");
    writeFileSync(join(folder, "client-a.nkey"), "nonsense", { mode: 0o600 });
    expect(() => applicationLogins(folder)).toThrow("client-a.nkey");
  });
});
