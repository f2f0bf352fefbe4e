import { join } from "node:path";

const DIRECTORY = join(__dirname, "../certificates");

export type TestCertificateName =
  "authority" | "server" | "replacement" | "client" | "intruder" | "revoked" | "revocations";

/**
 * Paths of certificates from `certificates/make.sh`: of a CA, of two servers on this machine (`replacement`
 * is the second), and of clients (`intruder` is signed by another CA, `revoked` is in the list
 * `revocations`).
 */
export function testCertificate(name: TestCertificateName): string {
  return join(DIRECTORY, `${name}.pem`);
}

export function testKey(name: Exclude<TestCertificateName, "authority" | "revocations">): string {
  return join(DIRECTORY, `${name}.key`);
}
