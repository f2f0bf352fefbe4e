import { X509Certificate } from "node:crypto";
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { readRevocations, readTlsFiles } from "@quorate/tls";
import { CommandError } from "../../terminal/command-error";
import { CertificateDirectory, type CertificateOwner } from "./certificate-directory";
import { plannedOwners } from "./certs-command";

const DAYS = 30;
const m1: CertificateOwner = { kind: "members", name: "m1", hosts: ["m1.example", "10.0.0.1", "fd00::1"] };
const app: CertificateOwner = { kind: "clients", name: "app" };

describe("CertificateDirectory", () => {
  let path: string;
  let directory: CertificateDirectory;

  beforeEach(() => {
    path = mkdtempSync(join(tmpdir(), "quorate-certs-"));
    directory = new CertificateDirectory(path);
    directory.createAuthorities(DAYS);
    for (const owner of [m1, app]) directory.issue(owner, DAYS);
  });
  afterEach(() => rmSync(path, { recursive: true }));

  const certificate = (file: string): X509Certificate => new X509Certificate(readFileSync(join(path, file)));
  const trusted = (file: string): X509Certificate[] =>
    (readTlsFiles({ trustedCa: join(path, file) }).ca as string[]).map((pem) => new X509Certificate(pem));
  const isTrusted = (leaf: string, ca: string): boolean =>
    trusted(ca).some(
      (root) => certificate(leaf).checkIssued(root) && certificate(leaf).verify(root.publicKey),
    );

  it("gives members certificates for their hosts, and clients one with their user's name", () => {
    const server = certificate("members/m1/server.crt");
    for (const host of ["10.0.0.1", "fd00::1", "127.0.0.1"]) expect(server.checkIP(host)).toBe(host);
    expect(server.checkHost("m1.example")).toBe("m1.example");
    expect(certificate("members/m1/peer.crt").checkIP("127.0.0.1")).toBeUndefined();
    expect(certificate("clients/app/client.crt").toLegacyObject().subject.CN).toBe("app");
    for (const name of ["members/m1/server", "members/m1/peer", "clients/app/client"])
      // Throws if they don't match.
      readTlsFiles({ cert: join(path, `${name}.crt`), key: join(path, `${name}.key`) });
  });

  it("has a CA for members that signs no client", () => {
    expect(isTrusted("clients/app/client.crt", "members/m1/ca.crt")).toBe(true);
    expect(isTrusted("members/m1/server.crt", "clients/app/ca.crt")).toBe(true);
    expect(isTrusted("members/m1/peer.crt", "members/m1/peer-ca.crt")).toBe(true);
    expect(isTrusted("clients/app/client.crt", "members/m1/peer-ca.crt")).toBe(false);
    expect(isTrusted("members/m1/server.crt", "members/m1/peer-ca.crt")).toBe(false);
  });

  it("lets only the owner of the files read keys", () => {
    const files = readdirSync(path, { recursive: true, encoding: "utf8" });
    const keys = files.filter((file) => file.endsWith(".key"));
    expect(keys).toHaveLength(5);
    for (const key of keys) expect(statSync(join(path, key)).mode & 0o777).toBe(0o600);
  });

  it("knows its owners, and which hosts a certificate lacks", () => {
    expect(directory.owners.map(({ kind, name }) => `${kind}/${name}`)).toEqual([
      "members/m1",
      "clients/app",
    ]);
    expect(directory.missingHosts({ ...m1, hosts: ["10.0.0.1", "FD00:0::1", "m1.example"] })).toEqual([]);
    expect(directory.missingHosts({ ...m1, hosts: ["10.0.0.2", "example"] })).toEqual([
      "10.0.0.2",
      "example",
    ]);
    expect(directory.createAuthorities(DAYS)).toBe(false);
  });

  it("replaces the CAs in steps, in which everybody trusts everybody", () => {
    const old = readFileSync(join(path, "clients/app/client.crt"));
    expect(() => directory.finishCaRotation()).toThrow(CommandError);
    directory.beginCaRotation(DAYS);
    expect(() => directory.beginCaRotation(DAYS)).toThrow(/Finish that change first/);
    expect(isTrusted("clients/app/client.crt", "members/m1/ca.crt")).toBe(true);
    expect(() => directory.finishCaRotation()).toThrow(/server\.crt is signed by the old CA/);
    for (const owner of directory.owners) directory.issue(owner, DAYS);
    expect(isTrusted("clients/app/client.crt", "members/m1/ca.crt")).toBe(true);
    directory.finishCaRotation();
    expect(isTrusted("clients/app/client.crt", "members/m1/ca.crt")).toBe(true);
    expect(isTrusted("members/m1/peer.crt", "members/m1/peer-ca.crt")).toBe(true);
    expect(trusted("members/m1/ca.crt")).toHaveLength(1);
    expect(new X509Certificate(old).verify(trusted("members/m1/ca.crt")[0]!.publicKey)).toBe(false);
    expect(certificate("members/m1/server.crt").checkHost("m1.example")).toBe("m1.example");
  });

  it("revokes all certificates that a client has got, and no others", () => {
    const first = certificate("clients/app/client.crt");
    directory.issue(app, DAYS);
    const second = certificate("clients/app/client.crt");
    const list = () => readRevocations(readFileSync(join(path, "members/m1/revoked.crl")));
    expect(list().serials.has(first.serialNumber)).toBe(false);
    directory.revoke("app");
    expect([first, second].map((each) => list().serials.has(each.serialNumber))).toEqual([true, true]);
    expect(directory.owners.map(({ name }) => name)).toEqual(["m1"]);
    directory.issue(app, DAYS);
    expect(list().serials.has(certificate("clients/app/client.crt").serialNumber)).toBe(false);
  });
});

describe("plannedOwners", () => {
  it("reads members with their hosts, and clients", () => {
    expect(plannedOwners({ member: ["m1=m1.example,10.0.0.1,[fd00::1]"], clients: "app" })).toEqual([
      m1,
      app,
    ]);
  });

  it.each([
    [{ member: [] }, /Nobody is named/],
    [{ member: ["m1"] }, /is not NAME=HOST,HOST/],
    [{ member: ["m1="] }, /is not NAME=HOST,HOST/],
    [{ member: ["../m1=a"] }, /is not NAME=HOST,HOST/],
    [{ member: ["m1=http://a:1"] }, /is not NAME=HOST,HOST/],
    [{ member: [], clients: "a,../b" }, /is not a name/],
    [{ member: [], clients: "a,a" }, /named twice/],
  ])("refuses %j", (flags, message) => {
    expect(() => plannedOwners(flags)).toThrow(message);
  });
});
