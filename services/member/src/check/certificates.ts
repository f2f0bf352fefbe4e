import type { X509Certificate } from "node:crypto";
import { statSync } from "node:fs";
import { CERTIFICATE_DAYS_MIN } from "@quorate/inspection";
import { failure, ok, warning, type Finding } from "@quorate/options";
import { certificatesIn, isForHost, readTlsFiles, TlsFilesError, trialHandshake } from "@quorate/tls";
import type { PlannedCertificate } from "./check-plan";
import { filesFinding } from "./finding";

const DAY_MS = 86_400_000;

/**
 * Checks that a certificate can be used, and that others will accept it. The code of the start reads the files and judges them.
 *
 * @param nowMs Milliseconds since 1970.
 */
export async function checkCertificate(planned: PlannedCertificate, nowMs: number): Promise<Finding[]> {
  const { files, hosts } = planned;
  const { cert: flag = "--cert-file", key: keyFlag = "--key-file" } = files.flags ?? {};
  try {
    const { cert, ca = [] } = readTlsFiles(files);
    if (cert === undefined) return [];
    const [own, ...authorities] = certificatesIn(Buffer.from([cert, ...ca].join("")));
    const validity = validityFinding(flag, own!, nowMs);
    const problems = [
      validity,
      // A bundle may keep a CA that signs nothing any more. The handshake tells whether this one is needed.
      ...authorities
        .map((each) => validityFinding(flag, each, nowMs))
        .map((finding) => finding && { ...finding, state: "warning" as const }),
      ...hosts.map((host) => hostFinding(flag, own!, host)),
      validity?.state === "error" ? undefined : await handshakeFinding(flag, planned),
      isKeyOpen(files.key!)
        ? warning(keyFlag, {
            text: `${files.key} can be read by other users of this machine`,
            remedy: `chmod 600 ${files.key}`,
          })
        : undefined,
    ].filter((finding) => finding !== undefined);
    if (problems.length > 0) return problems;
    const until = own!.validToDate.toISOString().slice(0, 10);
    return [ok(flag, `${files.cert} is valid until ${until}, and has its key`)];
  } catch (error) {
    if (!(error instanceof TlsFilesError)) throw error;
    return [filesFinding(error)];
  }
}

/** @returns `undefined` if the certificate is valid for longer. */
export function validityFinding(flag: string, each: X509Certificate, nowMs: number): Finding | undefined {
  const name = each.subject.replaceAll("\n", ", ") || `certificate ${each.serialNumber}`;
  const from = new Date(each.validFrom).getTime();
  const days = (new Date(each.validTo).getTime() - nowMs) / DAY_MS;
  if (nowMs < from)
    return failure(flag, {
      text: `${name} is not valid before ${new Date(from).toISOString()}`,
      remedy: "Check the clock of this machine, or wait.",
    });
  if (days < 0) return failure(flag, { text: `${name} has expired on ${each.validTo}`, remedy: "Renew it." });
  if (days < CERTIFICATE_DAYS_MIN)
    return warning(flag, {
      text: `${name} expires in ${Math.floor(days)} days`,
      remedy: "Renew it. Replaced files are read without a restart.",
    });
  return undefined;
}

function hostFinding(flag: string, own: X509Certificate, host: string): Finding | undefined {
  if (isForHost(own, host)) return undefined;
  return failure(flag, {
    text: `${host} is advertised, and the certificate is for ${own.subjectAltName ?? "no host"}, so others would refuse it`,
    remedy:
      "Make a certificate that has this host in its subject alternative names, or advertise another host.",
  });
}

/**
 * Members verify each other's certificates by `trustedCa`. A gateway uses that file only for its clients' certificates, so its
 * own one may have another CA.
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

function isKeyOpen(key: string): boolean {
  // eslint-disable-next-line quorate/no-blocking-calls -- runs only in a command
  return (statSync(key).mode & 0o044) !== 0;
}
