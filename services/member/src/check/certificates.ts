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
export async function checkCertificate(planned: PlannedCertificate, nowMs: number): Promise<Finding[]> {
  const { files, hosts } = planned;
  const { cert: flag = "--cert-file", key: keyFlag = "--key-file" } = files.flags ?? {};
  try {
    const { cert, ca = [] } = readTlsFiles(files);
    if (cert === undefined) return [];
    const [leaf, ...authorities] = parseCertificates(Buffer.from([cert, ...ca].join("")));
    const validity = validityFinding(flag, leaf!, nowMs);
    const problems = [
      validity,
      // A bundle may keep a CA that signs nothing any more. The handshake tells whether this one is needed.
      ...authorities
        .map((authority) => validityFinding(flag, authority, nowMs))
        .map((finding) => finding && { ...finding, state: "warning" as const }),
      ...hosts.map((host) => hostFinding(flag, leaf!, host)),
      validity?.state === "error" ? undefined : await handshakeFinding(flag, planned),
      isKeyReadableByOthers(files.key!)
        ? warning(keyFlag, {
            text: `${files.key} can be read by other users of this machine`,
            remedy: `chmod 600 ${files.key}`,
          })
        : undefined,
    ].filter((finding) => finding !== undefined);
    if (problems.length > 0) return problems;
    const until = leaf!.validToDate.toISOString().slice(0, 10);
    return [ok(flag, `${files.cert} is valid until ${until}, and has its key`)];
  } catch (error) {
    if (!(error instanceof TlsFilesError)) throw error;
    return [filesFinding(error)];
  }
}

/** @returns `undefined` if the certificate is valid for longer. */
export function validityFinding(
  flag: string,
  certificate: X509Certificate,
  nowMs: number,
): Finding | undefined {
  const name = certificate.subject.replaceAll("\n", ", ") || `certificate ${certificate.serialNumber}`;
  const from = new Date(certificate.validFrom).getTime();
  const days = (new Date(certificate.validTo).getTime() - nowMs) / DAY_MS;
  if (nowMs < from)
    return failure(flag, {
      text: `${name} is not valid before ${new Date(from).toISOString()}`,
      remedy: "Check the clock of this machine, or wait.",
    });
  if (days < 0)
    return failure(flag, { text: `${name} has expired on ${certificate.validTo}`, remedy: "Renew it." });
  if (days < CERTIFICATE_DAYS_MIN)
    return warning(flag, {
      text: `${name} expires in ${Math.floor(days)} days`,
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
 * Members verify each other's certificates by `trustedCa`. A gateway uses that file only for its clients'
 * certificates, so its own one may have another CA.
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
  const refusal = (trustedCa: string | undefined): Promise<string | undefined> =>
    trialHandshake(files, "server", { files: { trustedCa } });
  const reason = await refusal(files.cert);
  if (reason !== undefined)
    return failure(flag, { text: `clients would refuse ${files.cert}: ${reason}`, remedy });
  const withCa = files.trustedCa && (await refusal(files.trustedCa));
  if (withCa === undefined) return undefined;
  return warning(flag, {
    text: `clients that trust only ${files.trustedCa} would refuse ${files.cert}: ${withCa}`,
    remedy: "If clients verify this server by another CA, ignore this warning.",
  });
}

function isKeyReadableByOthers(key: string): boolean {
  // eslint-disable-next-line quorate/no-blocking-calls -- runs only in a command
  return (statSync(key).mode & 0o044) !== 0;
}
