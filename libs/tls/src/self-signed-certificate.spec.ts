import { once } from "node:events";
import { createPrivateKey, X509Certificate } from "node:crypto";
import type { AddressInfo } from "node:net";
import { connect, createServer } from "node:tls";
import { selfSignedCertificate } from "./issue-certificate";

describe("selfSignedCertificate", () => {
  it("names its hosts and is valid from now on", () => {
    const { cert, key } = selfSignedCertificate({ hosts: ["m1.example", "127.0.0.1", "::1"], years: 2 });
    const certificate = new X509Certificate(cert);
    expect(certificate.subjectAltName).toBe(
      "DNS:m1.example, IP Address:127.0.0.1, IP Address:0:0:0:0:0:0:0:1",
    );
    expect(certificate.keyUsage).toEqual(["1.3.6.1.5.5.7.3.1", "1.3.6.1.5.5.7.3.2"]);
    expect(certificate.ca).toBe(false);
    expect(certificate.checkPrivateKey(createPrivateKey(key))).toBe(true);
    expect(certificate.verify(certificate.publicKey)).toBe(true);
    expect(certificate.validFromDate.getTime()).toBeLessThan(Date.now());
    const days = (certificate.validToDate.getTime() - Date.now()) / 86_400_000;
    expect(Math.round(days)).toBe(730);
  });

  it("is trusted by clients that know it, from both sides", async () => {
    const pair = selfSignedCertificate({ hosts: ["localhost"] });
    const server = createServer({ ...pair, ca: pair.cert, requestCert: true, rejectUnauthorized: true });
    server.on("secureConnection", (socket) => socket.end("seen"));
    server.listen(0, "127.0.0.1");
    await once(server, "listening");
    const { port } = server.address() as AddressInfo;
    const client = connect({ port, host: "127.0.0.1", servername: "localhost", ca: pair.cert, ...pair });
    expect(String((await once(client, "data"))[0])).toBe("seen");
    client.destroy();
    server.close();
  });
});
