import type { X509Certificate } from "node:crypto";
import { statSync } from "node:fs";
import { CERTIFICATE_DAYS_MIN } from "@quorate/inspection";
import { failure, ok, warning, type Finding } from "@quorate/options";
import { parseCertificates, isForHost, readTlsFiles, TlsFilesError, trialHandshake } from "@quorate/tls";
import type { PlannedCertificate } from "./check-plan";
import { filesFinding } from "./finding";

const DAY_MS = 86_400_000;

/**
 * Checks that a certificate can be used, and that others will accept it. The files are read and validated by
 * the same code as at startup.
 *
 * @param nowMs Milliseconds since 1970.
 */
export async function checkCertificate(
  plannedCertificate: PlannedCertificate,
  nowMs: number,
): Promise<Finding[]> {
  const { files, hosts } = plannedCertificate;
  const { cert: flag = "--cert-file", key: keyFlag = "--key-file" } = files.flags ?? {};
  try {
    const { cert, ca = [] } = readTlsFiles(files);
    if (cert === undefined) return [];
    const [leafCertificate, ...caCertificates] = parseCertificates(Buffer.from([cert, ...ca].join("")));
    const validityProblem = validityFinding(flag, leafCertificate!, nowMs);
    const problems = [
      validityProblem,
      // An expired CA certificate is only a warning, because a CA bundle may keep a CA that no longer signs
      // anything. The trial handshake below shows whether this CA is needed.
      ...caCertificates
        .map((authority) => validityFinding(flag, authority, nowMs))
        .map((finding) => finding && { ...finding, state: "warning" as const }),
      ...hosts.map((host) => hostFinding(flag, leafCertificate!, host)),
      validityProblem?.state === "error" ? undefined : await handshakeFinding(flag, plannedCertificate),
      isKeyReadableByOthers(files.key!)
        ? warning(keyFlag, {
            text: `${files.key} can be read by other users of this machine`,
            remedy: `chmod 600 ${files.key}`,
          })
        : undefined,
    ].filter((finding) => finding !== undefined);
    if (problems.length > 0) return problems;
    const expiryDate = leafCertificate!.validToDate.toISOString().slice(0, 10);
    return [ok(flag, `${files.cert} is valid until ${expiryDate}, and has its key`)];
  } catch (error) {
    if (!(error instanceof TlsFilesError)) throw error;
    return [filesFinding(error)];
  }
}

/**
 * Checks a certificate's validity period. Returns a finding if the certificate is not valid yet, has expired
 * or expires soon, and otherwise `undefined`.
 */
export function validityFinding(
  flag: string,
  certificate: X509Certificate,
  nowMs: number,
): Finding | undefined {
  const name = certificate.subject.replaceAll("\n", ", ") || `certificate ${certificate.serialNumber}`;
  const validFromMs = new Date(certificate.validFrom).getTime();
  const daysLeft = (new Date(certificate.validTo).getTime() - nowMs) / DAY_MS;
  if (nowMs < validFromMs)
    return failure(flag, {
      text: `${name} is not valid before ${new Date(validFromMs).toISOString()}`,
      remedy: "Check the clock of this machine, or wait.",
    });
  if (daysLeft < 0)
    return failure(flag, { text: `${name} has expired on ${certificate.validTo}`, remedy: "Renew it." });
  if (daysLeft < CERTIFICATE_DAYS_MIN)
    return warning(flag, {
      text: `${name} expires in ${Math.floor(daysLeft)} days`,
      remedy: "Renew it. Replaced files are read without a restart.",
    });
  return undefined;
}

function hostFinding(flag: string, leaf: X509Certificate, host: string): Finding | undefined {
  if (isForHost(leaf, host)) return undefined;
  return failure(flag, {
    text: `${host} is advertised, and the certificate is for ${leaf.subjectAltName ?? "no host"}, so others would refuse it`,
    remedy:
      "Make a certificate that has this host in its subject alternative names, or advertise another host.",
  });
}

/**
 * Runs trial TLS handshakes to check that the other side would accept the certificate.
 *
 * Members verify each other's certificates with `trustedCa`. A gateway uses that file only to verify its
 * clients, so the gateway's own certificate may come from another CA.
 */
async function handshakeFinding(
  flag: string,
  { files, peerRoles, allowedNames }: PlannedCertificate,
): Promise<Finding | undefined> {
  const remedy =
    "Use a certificate that is valid for this purpose, or change what the other side trusts and allows.";
  for (const role of peerRoles) {
    // Without a CA, members ask for no client certificate, and trust the CAs of their own systems.
    if (files.trustedCa === undefined && role === "client") continue;
    const trustedCa = files.trustedCa ?? files.cert;
    const reason = await trialHandshake(files, role, { files: { ...files, trustedCa }, allowedNames });
    if (reason !== undefined)
      return failure(flag, { text: `the other members would refuse ${files.cert}: ${reason}`, remedy });
  }
  if (peerRoles.length > 0) return undefined;
  const findClientRefusal = (trustedCa: string | undefined): Promise<string | undefined> =>
    trialHandshake(files, "server", { files: { trustedCa } });
  const reason = await findClientRefusal(files.cert);
  if (reason !== undefined)
    return failure(flag, { text: `clients would refuse ${files.cert}: ${reason}`, remedy });
  const refusalWithTrustedCa = files.trustedCa && (await findClientRefusal(files.trustedCa));
  if (refusalWithTrustedCa === undefined) return undefined;
  return warning(flag, {
    text: `clients that trust only ${files.trustedCa} would refuse ${files.cert}: ${refusalWithTrustedCa}`,
    remedy: "If clients verify this server by another CA, ignore this warning.",
  });
}

function isKeyReadableByOthers(keyPath: string): boolean {
  // eslint-disable-next-line quorate/no-blocking-calls -- runs only in a command
  return (statSync(keyPath).mode & 0o044) !== 0;
}
