import type { X509Certificate } from "node:crypto";
import { isIP } from "node:net";
import { checkServerIdentity } from "node:tls";

/**
 * Returns whether subjectAltName has this host, by Go's rules. OpenSSL and Node refuse short wildcards such
 * as `*.etcd`.
 */
export function isForHost(certificate: X509Certificate, host: string): boolean {
  // A certificate has no zone for a link-local address.
  const address = host.replace(/^\[(.*)\]$/, "$1").replace(/%.*/, "");
  if (isIP(address) !== 0) return certificate.checkIP(address) !== undefined;
  const name = host.toLowerCase().replace(/\.$/, "");
  const wildcard = name.replace(/^[^.]+(?=\.)/, "*");
  // Node escapes the commas inside a name.
  const names = (certificate.subjectAltName ?? "").toLowerCase().split(", ");
  return names.includes(`dns:${name}`) || names.includes(`dns:${wildcard}`);
}

/**
 * Verifies a server's host name as the command line and the client library do. Besides subjectAltName, they
 * accept a host in the common name, as Node does.
 */
export function isForServer(certificate: X509Certificate, host: string): boolean {
  return (
    isForHost(certificate, host) || checkServerIdentity(host, certificate.toLegacyObject()) === undefined
  );
}
