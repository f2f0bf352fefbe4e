import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { decodeUtf8 } from "@quorate/base";
import {
  brokerConfigCommand,
  permissionsFileText,
  plannedLogins,
  writeBrokerConfig,
} from "./broker-config-command";
import { readApplicationLogins, formatBrokerUsers } from "@quorate/broker";
import { parseClusterName } from "@quorate/protocol";

const CLUSTER = parseClusterName("prod");
const EXAMPLE = join(__dirname, "../../../../../infra/nats/permissions.example.conf");

/** Returns a text that looks like a public key but is invalid, so that a broker refuses it. */
function noKey(at: number): string {
  return `UEXAMPLE${"ABCDEFGHIJKLMNOPQRSTUVWXYZ"[at]!}`.padEnd(56, "X");
}

describe("users of a broker", () => {
  it("are the same as in infra/nats (QUORATE_REWRITE=1 updates that example)", () => {
    const planned = plannedLogins({
      nodes: "n1=a1,n2=a2,n3=a3",
      gateways: "gateway1",
      fanouts: "fanout1",
      clients: "app",
      admins: "ops",
      backups: "nightly",
    });
    const logins = planned.map((login, at) => ({ ...login, publicKey: noKey(at) }));
    const text = permissionsFileText({ cluster: CLUSTER, logins, allowsAnonymous: false });
    if (process.env["QUORATE_REWRITE"] === "1") writeFileSync(EXAMPLE, text);
    expect(readFileSync(EXAMPLE, "utf8")).toBe(text);
  });

  it("are bound to a member id only for members", () => {
    const logins = plannedLogins({ nodes: "n1=0A1,n2", gateways: "g" });
    expect(logins).toEqual([
      { name: "node-n1", roles: ["node"], member: "a1" },
      { name: "node-n2", roles: ["node"], member: "*" },
      { name: "gateway-g", roles: ["gateway"] },
    ]);
  });

  it.each([
    [{ nodes: "n1=xyz" }, /NAME=ID/],
    [{ gateways: "g=a1" }, /not a name/],
    [{ clients: "a,a" }, /named twice/],
    [{ clients: "../x/y" }, /not a name/],
    [{}, /No users/],
  ])("can't be made from %j", (flags, message) => expect(() => plannedLogins(flags)).toThrow(message));

  it("must have keys with different beginnings, which are part of their inboxes", () => {
    const twins = ["A", "B"].map((end) => {
      return { name: end, roles: ["client"] as const, publicKey: "U".padEnd(55, "X") + end };
    });
    expect(() => formatBrokerUsers({ cluster: CLUSTER, logins: twins, allowsAnonymous: false })).toThrow(
      /begin alike/,
    );
  });
});

describe("quorate broker-config", () => {
  let out: string;
  beforeEach(() => (out = mkdtempSync(join(tmpdir(), "broker-config-"))));
  afterEach(() => rmSync(out, { recursive: true }));
  /** Returns the warnings. */
  const write = (flags: object): string[] => {
    const lines: string[] = [];
    writeBrokerConfig({ cluster: "prod", out, members: "all=*", clients: "a,b", ...flags }, (line) =>
      lines.push(line),
    );
    return lines;
  };
  const read = (name: string): string => readFileSync(join(out, name), "utf8");

  it("tells the broker of a member who hears which prefixes, until --events all", () => {
    const heard = (): unknown =>
      readApplicationLogins(join(out, "credentials")).map(({ eventPrefixes: hears }) =>
        hears?.map(decodeUtf8),
      );
    write({ events: "a=x/,a=y%2c/" });
    expect(heard()).toEqual([["x/", "y,/"], []]);
    rmSync(join(out, "permissions.conf"));
    write({ clients: "a,b,new" });
    expect(heard()).toEqual([["x/", "y,/"], [], []]);
    write({ clients: "a,b,new", events: "all" });
    expect(heard()).toEqual([undefined, undefined, undefined]);
  });

  const importers = { clients: undefined, account: "Q", importers: "A=ann,B=bob" };

  it.each([
    [{ anyClient: true }, "a=x/"],
    [importers, "A=/x.y//ä%2c/,A=z/"],
  ])("writes the same again for %j without --events", (flags, events) => {
    write({ ...flags, events });
    const first = read("permissions.conf");
    expect(write(flags)).toEqual([expect.stringContaining("Kept --events")]);
    expect(read("permissions.conf")).toBe(first);
  });

  it.each(["nodes", "members", "gateways", "fanouts", "clients", "admins", "backups", "importers", "events"])(
    "adds up a repeated --%s",
    (flag) => {
      const command = brokerConfigCommand();
      command.parseOptions([`--${flag}=a,b`, `--${flag}=b,c`]);
      expect(command.opts()).toEqual({ [flag]: "a,b,c" });
    },
  );

  it("asks for a longer max_control_line only if a JWT needs it", () => {
    const printed = (users: object): string =>
      writeBrokerConfig(
        { cluster: "prod", out, account: "Q", operatorMode: true, ...users },
        () => undefined,
      );
    expect(printed({ nodes: "n", gateways: "g", fanouts: "f", backups: "b" })).not.toContain(
      "max_control_line",
    );
    expect(printed({ members: "all" })).toContain("max_control_line: 8192");
  });

  it("tells which JWTs of nsc must be revoked", () => {
    const flags = { account: "Q", operatorMode: true };
    write({ ...flags, clients: "a,b,c", events: "a=x/,b=x/" });
    const warnings = write({ ...flags, events: "a=x/y/,b=x/" }).join("\n");
    expect(warnings.match(/\S+(?= --revoke)/g)).toEqual(["prod-client-a", "prod-client-c"]);
  });

  it("keeps --events for other accounts in operator mode", () => {
    write({ ...importers, operatorMode: true, events: "A=x/" });
    const first = read("streams.txt");
    expect(first).toContain("A Q quorate.prod.inbox.member-all.*.s.*");
    expect(write({ ...importers, operatorMode: true })).toEqual([expect.stringContaining("Kept --events")]);
    expect(read("streams.txt")).toBe(first);
  });

  it("does not replace the credentials of another operator", () => {
    const flags = { account: "Q", ownOperator: true, clients: undefined };
    write(flags);
    const creds = read("credentials/member-all.creds");
    rmSync(join(out, "operator-keys"), { recursive: true });
    expect(() => write(flags)).toThrow(/member-all.creds was not signed/);
    expect(read("credentials/member-all.creds")).toBe(creds);
  });

  it.each([
    [{ operatorMode: true }, /needs --account/],
    [{ ...importers, ownOperator: true }, /no other accounts/],
  ])("refuses %j", (flags, message) => expect(() => write(flags)).toThrow(message));

  it("keeps --events for the accounts of nsc", () => {
    write(importers);
    const seed = read("credentials/member-all.nkey");
    const creds = `-----BEGIN NATS USER JWT-----\njwt\n${seed}`;
    writeFileSync(join(out, "credentials/member-all.creds"), creds, { mode: 0o600 });
    rmSync(join(out, "permissions.conf"));
    write({ ...importers, events: "A=x/" });
    const first = read("streams.txt");
    write(importers);
    expect(read("streams.txt")).toBe(first);
  });

  it.each([
    [
      { events: "a=x/,b=x/y/" },
      { events: "a=x/y/,b=x/" },
      /^Wider rights for client-b: subscribe \S+\.x\.>\.$/,
    ],
    [{ clients: "a", events: "a=x/" }, { clients: "a", events: "all" }, /client-a: subscribe \S+event\.>/],
    [{ members: "m=a1" }, { members: "m=*" }, /^Wider rights for member-m: .* more\.$/],
    [{}, { anyClient: true }, /^Newly admitted: connections without credentials/],
    [{}, { admins: "b" }, /^Newly admitted: admin-b/],
    [importers, { ...importers, importers: "A=ann,A=al,B=bob" }, /account-A: subscribe \S+inbox\.al\.>/],
  ])("says what is wider than %j in %j", (first, second, line) => {
    expect(write(first)).toEqual([]);
    expect(write(second)).toEqual([expect.stringMatching(line)]);
  });

  it.each([
    ["client-a", {}],
    ["member-all", {}],
    ["member-all", importers],
  ])("says that the secret of %s is new, and not that rights are wider (%j)", (who, flags) => {
    write(flags);
    rmSync(join(out, `credentials/${who}.nkey`));
    expect(write(flags)).toEqual([
      expect.stringContaining(`New secret for ${who}. Copy ${out}/credentials/${who}.nkey`),
    ]);
  });

  it.each([
    ["nkey", {}, "permissions.conf"],
    ["creds", { account: "Q", ownOperator: true }, "operator.conf"],
  ])(
    "names a %s file that was moved away, also if the last configuration is gone too",
    (kind, flags, configuration) => {
      write(flags);
      for (const gone of [[], [configuration]]) {
        for (const name of [`credentials/member-all.${kind}`, ...gone]) rmSync(join(out, name));
        expect(write(flags).filter((line) => line.includes("member-all"))).toEqual([
          expect.stringMatching(/^New secret for member-all\. Copy .* before you reload/),
        ]);
      }
    },
  );

  it("names each user and account that loses its access, and empties the imports of the account", () => {
    write({ ...importers, admins: "ops" });
    expect(write({ ...importers, importers: "A=ann" })).toEqual([
      "No longer admitted: admin-ops.",
      "No longer admitted: account-B.",
    ]);
    expect(read("account-B.conf")).toBe("exports: [\n]\nimports: [\n]\n");
  });

  describe("with credentials/ copied over a member's older copy", () => {
    const secret = (file: string): string => join(out, "credentials", file);
    const admitted = (flags: object): string[] => {
      write(flags);
      cpSync(join(out, "credentials"), join(out, "copy"), { recursive: true });
      return readApplicationLogins(join(out, "copy")).map((login) =>
        "user" in login ? login.user : login.name,
      );
    };
    beforeEach(() => void admitted({}));

    it.each([
      [[]],
      [["client-b.nkey"]],
      [["client-b.nkey", "../permissions.conf"]],
      // Without the list, the rights of the last run name the applications.
      [["applications.txt", "client-b.nkey"]],
      [["applications.txt", "../permissions.conf"]],
    ])("removes an application until it is named again, after %j were deleted", (deleted: string[]) => {
      for (const file of deleted) rmSync(secret(file));
      expect(admitted({ clients: "a" })).toEqual(["client-a"]);
      expect(admitted({ clients: "a,c" })).toEqual(["client-a", "client-c"]);
      expect(admitted({})).toEqual(["client-a", "client-b"]);
    });

    it("names the secret that is left, once", () => {
      expect(write({ clients: "a" })).toContainEqual(expect.stringContaining(secret("client-b.nkey")));
      expect(write({ clients: "a" })).toEqual([]);
    });

    it("removes the last application, and the member still starts", () => {
      expect(admitted({ clients: undefined })).toEqual([]);
    });

    it("removes a password that a key has replaced", () => {
      writeFileSync(secret("client-b.password"), "bob:secret\n", { mode: 0o600 });
      expect(admitted({})).toEqual(["client-a", "bob"]);
      rmSync(secret("client-b.password"));
      expect(admitted({})).toEqual(["client-a", "client-b"]);
    });

    it("refuses and reports a secret that the list doesn't name", () => {
      writeFileSync(secret("client-c.password"), "carl:secret\n", { mode: 0o600 });
      const unlisted = jest.fn();
      expect(readApplicationLogins(secret(""), unlisted).map(({ name }) => name)).toEqual([
        "client-a",
        "client-b",
      ]);
      expect(unlisted.mock.calls).toEqual([[secret("client-c.password")]]);
    });

    it("refuses a list that was cut off before its removals", () => {
      writeFileSync(secret("applications.txt"), "admitted client-a.nkey\n");
      expect(() => readApplicationLogins(secret(""))).toThrow("is incomplete");
    });
  });

  it("says nothing about rights that become narrower", () => {
    write({ anyClient: true });
    expect(write({ members: "all=a1", events: "a=x/" })).toEqual([]);
  });

  it("lets clients without a secret hear nothing once --events is given", () => {
    write({ events: "a=x/", anyClient: true });
    expect(read("permissions.conf").split("without credentials")[1]).not.toContain(".event.");
  });

  it("exports each change once, and only to the accounts that may hear it", () => {
    write({ account: "Q", importers: "A=ann,B=bob", events: "A=x/y/,A=x/" });
    expect(read("account-A.conf").match(/quorate\.prod\.event[^"]*/g)).toEqual(["quorate.prod.event.*.x.>"]);
    expect(read("account-B.conf")).not.toMatch(/\.event\.|inbox\.ann/);
  });

  it("takes a password that the operator has chosen, and then hides the permissions", () => {
    mkdirSync(join(out, "credentials"));
    write({});
    writeFileSync(join(out, "credentials/member-all.password"), "store:secret\n", { mode: 0o600 });
    write({});
    expect(read("permissions.conf")).toMatch(
      /user: "store"\s+password: "secret".*"q\.prod\.inbox\.store\.>"/s,
    );
    expect(statSync(join(out, "permissions.conf")).mode & 0o077).toBe(0);
  });

  it.each([
    [{ events: "a=x" }, /ends with \//],
    [{ events: "c=x/" }, /c is none of --clients/],
    [{ importers: "A=ann" }, /needs --account/],
    [{ account: "Q", importers: "ann" }, /not ACCOUNT=USER/],
    [{ account: "Q", importers: "Q=ann" }, /own account/],
    [{ account: "Q", importers: "A=ann,B=ann" }, /given twice/],
    [{ account: "Q", anyClient: true }, /without accounts/],
  ])("refuses %j", (flags, message) => expect(() => write(flags)).toThrow(message));
});
