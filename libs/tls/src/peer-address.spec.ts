import type { X509Certificate } from "node:crypto";
import { isForAddress, type NameLookups } from "./peer-address";

const ADDRESSES: Readonly<Record<string, string | undefined>> = {
  "m1.example": "10.0.0.1",
  "m2.example": "10.0.0.2",
  "m1.peers.svc": "10.0.0.1",
  "m1.other.svc": "10.0.0.9",
};
const LOOKUPS: NameLookups = {
  addressesOf: (name) => {
    if (name === "slow.example") return new Promise(() => undefined);
    const address = ADDRESSES[name];
    return address === undefined ? Promise.reject(new Error("ENOTFOUND")) : Promise.resolve([address]);
  },
  nameOf: () => Promise.resolve("m1.peers.svc.cluster.local."),
};

describe("a peer that connects from 10.0.0.1", () => {
  it.each([
    [undefined, true],
    ["email:m1@example.com", true],
    ["IP Address:10.0.0.1", true],
    ["IP Address:10.0.0.2", false],
    ["DNS:m1.example, IP Address:10.0.0.2", true],
    ["DNS:slow.example, DNS:m1.example", true],
    ["DNS:m2.example, DNS:unknown.example", false],
    ["DNS:m1.peers.svc.cluster.local", true],
    ["DNS:*.svc.cluster.local", true],
    ["DNS:*.peers.svc", true],
    ["DNS:*.other.svc", false],
  ])("with a certificate for %s is accepted: %s", async (subjectAltName, isAccepted) => {
    const checkIP = (address: string) => (subjectAltName?.endsWith(`:${address}`) ? address : undefined);
    const certificate = { subjectAltName, checkIP } as unknown as X509Certificate;
    expect(await isForAddress(certificate, "10.0.0.1", LOOKUPS)).toBe(isAccepted);
  });
});
