import { join } from "node:path";

const CERTIFICATE_DIRECTORY = join(__dirname, "../certificates");

export type TestCertificateName =
  "authority" | "server" | "replacement" | "client" | "intruder" | "revoked" | "revocations";

/**
 * Returns the path of a test certificate that `certificates/make.sh` has generated. `authority` is the CA.
 * `server` and `replacement` are two server certificates for this machine. The others are for clients:
 * `intruder` is signed by another CA, and `revoked` is listed in the revocation list `revocations`.
 */
export function testCertificate(name: TestCertificateName): string {
  return join(CERTIFICATE_DIRECTORY, `${name}.pem`);
}

export function testKey(name: Exclude<TestCertificateName, "authority" | "revocations">): string {
  return join(CERTIFICATE_DIRECTORY, `${name}.key`);
}
