import type { BackupFacts, GatewayFacts, OpenAddressFacts } from "@quorate/inspection";
import { isLocalUrl, ok, warning, type Advice, type Finding } from "@quorate/options";
import { oldProgramAdvice, validityFinding } from "@quorate/member";
import type { EndpointFlags } from "../../endpoints/endpoint-flags";
import { probeTls } from "./handshake";

export interface SecurityInput {
  /** Whether authentication is enabled. `undefined` if the cluster doesn't report it. */
  readonly hasUsers: boolean | undefined;
  /**
   * The gateways' security settings. `undefined` if the caller isn't root, or the cluster has no overview.
   */
  readonly gateways: readonly Pick<GatewayFacts, "name" | "security">[] | undefined;
  /** The members that should have a gateway. */
  readonly memberNames: readonly string[];
  readonly lastBackup: BackupFacts["last"];
}

const FINDING_SUBJECT = "security";

/** Returns the security findings of `quorate doctor`. Anything that couldn't be checked is a warning too. */
export function securityFindings({ hasUsers, gateways, memberNames, lastBackup }: SecurityInput): Finding[] {
  const gatewaySettings = (gateways ?? []).map(({ name, security }) => ({ name, ...security }));
  // If every client needs a certificate, neither users nor an audit log are demanded. Kubernetes works this
  // way, and keeps its own audit log.
  const reliesOnClientCertificates =
    hasUsers === false &&
    gatewaySettings.length > 0 &&
    gatewaySettings.every(({ openAddresses }) => openAddresses.every(({ isFor }) => isFor !== "clients"));
  const gatewaysWithoutAuditLog = gatewaySettings
    .filter(({ hasAuditLog }) => !hasAuditLog)
    .map(({ name }) => name);
  const advice = [
    ...gatewaySettings.flatMap(({ name, openAddresses }) =>
      openAddresses.map((address) => addressAdvice(name, address, hasUsers === true)),
    ),
    ...gatewaySettings.flatMap(({ name, weaknesses }) =>
      weaknesses.map(({ url, text, remedy }) => ({ text: `${url} of ${name} is open: ${text}`, remedy })),
    ),
    ...(reliesOnClientCertificates
      ? []
      : [authenticationAdvice(hasUsers), auditAdvice(gatewaysWithoutAuditLog)]),
    lastBackup?.encrypted === false ? UNENCRYPTED_BACKUPS_ADVICE : undefined,
    ...outdatedVersionAdvice(
      "node",
      gatewaySettings.map(({ name, nodeVersion }) => [name, nodeVersion]),
    ),
    ...outdatedVersionAdvice(
      "nats-server",
      gatewaySettings.map(({ name, brokerVersion }) => [name, brokerVersion]),
    ),
    skippedChecksAdvice(gateways, memberNames),
  ].filter((item) => item !== undefined);
  if (advice.length > 0) return advice.map((item) => warning(FINDING_SUBJECT, item));
  const accessControlText = reliesOnClientCertificates
    ? "every client with a certificate may do everything"
    : "users and the audit log are on";
  return [ok(FINDING_SUBJECT, `no address is open, ${accessControlText}, and the programs are current`)];
}

const UNENCRYPTED_BACKUPS_ADVICE: Advice = {
  text: "backups are not encrypted, so whoever reads them has all keys",
  remedy: "Give the backup agent --encryption-key-file.",
};

function addressAdvice(
  gatewayName: string,
  { url, isFor }: OpenAddressFacts,
  isAuthEnabled: boolean,
): Advice | undefined {
  const whoHasAccessText = isLocalUrl(url) ? "every user of that machine" : "whoever reaches it";
  const openAddressAdvice = (capability: string, remedy: string): Advice => ({
    text: `${url} of ${gatewayName} is open: ${whoHasAccessText} can ${capability}`,
    remedy,
  });
  if (isFor === "members")
    return openAddressAdvice(
      "act as a member",
      "Require mTLS between members: --peer-trusted-ca-file and https://.",
    );
  if (isFor === "metrics")
    return isLocalUrl(url)
      ? undefined
      : openAddressAdvice(
          isAuthEnabled ? "read metrics" : "read metrics, with prefixes of keys",
          "Use a firewall, or https:// with --trusted-ca-file.",
        );
  const tlsScheme = /^(?:nats|tls):/.test(url) ? "tls://" : "https://";
  if (!isAuthEnabled)
    return openAddressAdvice(
      "read and write all keys",
      `Require mTLS (${tlsScheme} and --trusted-ca-file), or turn on authentication.`,
    );
  if (isLocalUrl(url) || url.startsWith(tlsScheme)) return undefined;
  return {
    text: `${url} of ${gatewayName} is open: it has no TLS, so passwords and values can be read on the network`,
    remedy: `Use ${tlsScheme} with --cert-file and --key-file.`,
  };
}

function authenticationAdvice(isAuthEnabled: boolean | undefined): Advice | undefined {
  if (isAuthEnabled !== false) return undefined;
  return {
    text: "authentication is off, so every client that connects may do everything",
    remedy:
      "If clients should differ in their rights, add users and roles (RBAC), then run quorate auth enable.",
  };
}

function auditAdvice(gatewaysWithoutAuditLog: readonly string[]): Advice | undefined {
  if (gatewaysWithoutAuditLog.length === 0) return undefined;
  return {
    text: `there is no audit log on ${gatewaysWithoutAuditLog.join(", ")}, so nobody can tell who changed a key`,
    remedy: "Give --audit-log FILE.",
  };
}

/** Returns one warning for each outdated version of Node.js or nats-server that a gateway reports. */
function outdatedVersionAdvice(
  program: "node" | "nats-server",
  versions: readonly (readonly [name: string, version: string | undefined])[],
): (Advice | undefined)[] {
  return [...Map.groupBy(versions, ([, version]) => version)].map(([version, gatewaysWithVersion]) => {
    const advice = version === undefined ? undefined : oldProgramAdvice(program, version);
    return (
      advice && { ...advice, text: `${gatewaysWithVersion.map(([name]) => name).join(", ")}: ${advice.text}` }
    );
  });
}

function skippedChecksAdvice(
  gateways: SecurityInput["gateways"],
  memberNames: readonly string[],
): Advice | undefined {
  const notExaminedText = "addresses, audit logs and programs were not examined";
  if (gateways === undefined)
    return {
      text: notExaminedText,
      remedy: "Quorate tells them only to a user with the role root: give such a --user.",
    };
  const membersWithoutReport = memberNames.filter((member) => gateways.every(({ name }) => name !== member));
  if (membersWithoutReport.length === 0 && gateways.length > 0) return undefined;
  return {
    text:
      membersWithoutReport.length === 0
        ? notExaminedText
        : `${notExaminedText} on ${membersWithoutReport.join(", ")}`,
    remedy: "Gateways tell them a second after their start. A raft-node without a gateway tells none.",
  };
}

/**
 * Checks the expiry of the server certificates that members present to clients. A member that doesn't respond
 * is left out.
 */
export async function checkServedCertificates(
  urls: readonly string[],
  { cert, key }: Pick<EndpointFlags, "cert" | "key">,
  nowMs: number,
): Promise<Finding[]> {
  const findings = await Promise.all(
    urls
      .filter((url) => url.startsWith("https:"))
      .map(async (url) => {
        // Only the certificate's dates matter here, so it is accepted even if it is no longer trusted.
        const certificate = (await probeTls(url, { cert, key }, "anybody"))?.certificate;
        if (certificate === undefined) return undefined;
        const subject = `certificate of ${url}`;
        return (
          validityFinding(subject, certificate, nowMs) ?? ok(subject, `valid until ${certificate.validTo}`)
        );
      }),
  );
  return findings.filter((finding) => finding !== undefined);
}
