import { readFileSync } from "node:fs";
import { X509Certificate } from "node:crypto";
import { testCertificate } from "@quorate/testing";
import { readRevocations, RevocationListError } from "./revocations";
import { sampleRevocations } from "../testing/sample-revocations";

const pem = readFileSync(testCertificate("revocations"));
const der = Buffer.from(pem.toString().replaceAll(/-----[^-]+-----/g, ""), "base64");
const { serialNumber } = new X509Certificate(readFileSync(testCertificate("revoked")));

describe("readRevocations", () => {
  it.each([
    ["PEM", pem],
    ["DER", der],
    ["two lists in PEM", Buffer.concat([pem, pem])],
  ])("reads %s", (_, file) => {
    const { serials, nextUpdate } = readRevocations(file);
    expect([...serials]).toEqual([serialNumber]);
    expect(nextUpdate!.getTime()).toBeGreaterThan(Date.UTC(2100));
  });

  it.each([
    ["00", "0"],
    ["01", "01"],
    ["00ff", "FF"],
    ["0100", "0100"],
    ["ff", "-01"],
    ["ff00", "-0100"],
  ])("returns the serial number %s as Node does", (bytes, serial) => {
    expect([...readRevocations(sampleRevocations([bytes])).serials]).toEqual([serial]);
  });

  it("reads the time of the next list", () => {
    expect(readRevocations(sampleRevocations([])).nextUpdate).toBeUndefined();
    expect(readRevocations(sampleRevocations([], "491231235959Z")).nextUpdate).toEqual(
      new Date("2049-12-31T23:59:59Z"),
    );
    expect(readRevocations(sampleRevocations([], "20500101000000Z")).nextUpdate).toEqual(
      new Date("2050-01-01T00:00:00Z"),
    );
  });

  it("refuses every list that is cut off, and other files", () => {
    for (let length = 0; length < der.length; length += 1)
      expect(() => readRevocations(der.subarray(0, length))).toThrow(RevocationListError);
    expect(() => readRevocations(pem.subarray(0, pem.length - 5))).toThrow(RevocationListError);
    for (const other of [readFileSync(testCertificate("server")), Buffer.from("nothing")])
      expect(() => readRevocations(other)).toThrow(RevocationListError);
  });
});
