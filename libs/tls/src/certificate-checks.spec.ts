import { X509Certificate } from "node:crypto";
import { readFileSync } from "node:fs";
import { testCertificate } from "@quorate/testing";
import { hasAllowedName, findRevoked, type AllowedNames } from "./certificate-checks";
import { selfSignedCertificate } from "./issue-certificate";

const hosts = ["m1.example", "*.members.example", "10.0.0.1", "fd00::1"];
const member = new X509Certificate(selfSignedCertificate({ hosts }).cert);
/** Its common name is "root", and it has no other name. */
const root = new X509Certificate(readFileSync(testCertificate("client")));

describe("hasAllowedName", () => {
  it.each<[AllowedNames, boolean]>([
    [{}, true],
    [{ hostnames: ["m1.example"] }, true],
    [{ hostnames: ["M1.Example"] }, true],
    [{ hostnames: ["other", "m1.example"] }, true],
    [{ hostnames: ["m2.example"] }, false],
    [{ hostnames: ["example"] }, false],
    [{ hostnames: [".example"] }, false],
    [{ hostnames: ["a.members.example"] }, true],
    [{ hostnames: ["a.b.members.example"] }, false],
    [{ hostnames: ["10.0.0.1"] }, true],
    [{ hostnames: ["10.0.0.2"] }, false],
    [{ hostnames: ["[fd00::1]"] }, true],
    [{ hostnames: [] }, false],
    [{ commonNames: [""] }, true],
    [{ commonNames: ["m1.example"] }, false],
  ])("compares the names of a member with %j: %j", (allowed, expected) => {
    expect(hasAllowedName(member, allowed)).toBe(expected);
  });

  it.each<[AllowedNames, boolean]>([
    [{ commonNames: ["other", "root"] }, true],
    [{ commonNames: ["Root"] }, false],
    [{ hostnames: ["root"] }, false],
  ])("compares a common name with %j: %j", (allowed, expected) => {
    expect(hasAllowedName(root, allowed)).toBe(expected);
  });
});

describe("findRevoked", () => {
  it("compares the serial number", () => {
    const listed = (...serials: readonly string[]): boolean =>
      findRevoked([member], [], {
        serials: new Set(serials),
        serialsByIssuer: new Map(),
        nextUpdate: undefined,
      }) === member;
    expect(listed(member.serialNumber)).toBe(true);
    expect(listed(root.serialNumber)).toBe(false);
  });
});
