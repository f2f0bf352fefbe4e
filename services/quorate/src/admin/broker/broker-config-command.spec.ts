import { mkdirSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { textOf } from "@quorate/base";
import { permissionsFileText, plannedLogins, writeBrokerConfig } from "./broker-config-command";
import { applicationLogins, brokerUsersText } from "@quorate/broker";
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
    const logins = plannedLogins({ nodes: "n1=0A1", gateways: "g" });
    expect(logins).toEqual([
      { name: "node-n1", roles: ["node"], member: "a1" },
      { name: "gateway-g", roles: ["gateway"] },
    ]);
  });

  it.each([
    [{ nodes: "n1" }, /NAME=ID/],
    [{ gateways: "g=a1" }, /not a name/],
    [{ clients: "a,a" }, /named twice/],
    [{ clients: "../x/y" }, /not a name/],
    [{}, /No users/],
  ])("can't be made from %j", (flags, message) => expect(() => plannedLogins(flags)).toThrow(message));

  it("must have keys with different beginnings, which are part of their inboxes", () => {
    const twins = ["A", "B"].map((end) => {
      return { name: end, roles: ["client"] as const, publicKey: "U".padEnd(55, "X") + end };
    });
    expect(() => brokerUsersText({ cluster: CLUSTER, logins: twins, allowsAnonymous: false })).toThrow(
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
      applicationLogins(join(out, "credentials")).map(({ hears }) => hears?.map(textOf));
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
    [{}, { clients: "a", admins: "b" }, /^Newly admitted: admin-b/],
    [importers, { ...importers, importers: "A=ann,A=al,B=bob" }, /account-A: subscribe \S+inbox\.al\.>/],
  ])("says what is wider than %j in %j", (first, second, line) => {
    expect(write(first)).toEqual([]);
    expect(write(second)).toEqual([expect.stringMatching(line)]);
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
