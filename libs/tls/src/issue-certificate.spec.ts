import { X509Certificate } from "node:crypto";
import { issueCertificate, issueRevocations } from "./issue-certificate";
import { readRevocations } from "./revocations";

const validUntil = Date.UTC(2100, 0, 1);
const authority = issueCertificate({ commonName: "CA", hosts: [], uses: "authority", validUntil });

describe("issueCertificate", () => {
  it("signs certificates for servers and clients with a CA", () => {
    const root = new X509Certificate(authority.cert);
    expect([root.ca, root.subject]).toEqual([true, "O=quorate\nCN=CA"]);
    for (const [uses, keyUsage] of [
      ["server", ["1.3.6.1.5.5.7.3.1"]],
      ["client", ["1.3.6.1.5.5.7.3.2"]],
    ] as const) {
      const request = { commonName: "jürgen", hosts: ["m1.example"], uses, validUntil };
      const issued = new X509Certificate(issueCertificate(request, authority).cert);
      expect(issued.checkIssued(root) && issued.verify(root.publicKey)).toBe(true);
      expect([issued.ca, issued.keyUsage]).toEqual([false, keyUsage]);
      expect(issued.toLegacyObject().subject.CN).toBe("jürgen");
      expect(issued.validToDate.getTime()).toBe(validUntil);
    }
  });
});

describe("issueRevocations", () => {
  it("lists serial numbers, which readRevocations understands", () => {
    for (const serials of [[], ["01", "FF01", new X509Certificate(authority.cert).serialNumber]]) {
      const list = readRevocations(
        Buffer.from(issueRevocations({ serials, nextUpdate: validUntil }, authority)),
      );
      expect([...list.serials]).toEqual(serials);
      expect(list.nextUpdate?.getTime()).toBe(validUntil);
    }
  });
});
