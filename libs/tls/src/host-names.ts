import type { X509Certificate } from "node:crypto";
import { isIP } from "node:net";
import { checkServerIdentity } from "node:tls";

/**
 * Returns whether a certificate's subjectAltName matches this host, by the rules of Go, which etcd uses.
 * OpenSSL and Node would refuse short wildcards such as `*.etcd`.
 */
export function isForHost(certificate: X509Certificate, host: string): boolean {
  // Strips the brackets and the zone (`%eth0`) of an IPv6 address, because certificates contain neither.
  const address = host.replace(/^\[(.*)\]$/, "$1").replace(/%.*/, "");
  if (isIP(address) !== 0) return certificate.checkIP(address) !== undefined;
  const name = host.toLowerCase().replace(/\.$/, "");
  const wildcardName = name.replace(/^[^.]+(?=\.)/, "*");
  // Splitting at commas is safe, because Node escapes any comma inside a name.
  const names = (certificate.subjectAltName ?? "").toLowerCase().split(", ");
  return names.includes(`dns:${name}`) || names.includes(`dns:${wildcardName}`);
}

/**
 * Verifies a server's host name. Quorate's command line tool and the client library use this check. A match
 * in subjectAltName is accepted, and so is a match in the common name, as in Node.
 */
export function isForServer(certificate: X509Certificate, host: string): boolean {
  return (
    isForHost(certificate, host) || checkServerIdentity(host, certificate.toLegacyObject()) === undefined
  );
}
