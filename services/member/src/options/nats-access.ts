import { isEncryptedUrl, socketPathOf, type TlsSettings } from "@quorate/options";

/** Where the broker listens for applications, unless that port is taken. */
export const NATS_URL_DEFAULT = "nats://127.0.0.1:4222";

/** The options of a member that decide who may connect to its broker. */
export interface NatsAccessSettings extends Pick<TlsSettings, "trustedCaFile" | "clientCertAuth"> {
  readonly listenClientUrls: readonly string[];
  readonly listenClientHttpUrls?: readonly string[] | undefined;
  readonly listenNatsUrl?: string | undefined;
  /** The directory with the secrets of the applications that may connect. */
  readonly natsClients?: string | undefined;
  /** With "shared", clients without a secret may subscribe to each other's inboxes. */
  readonly natsInboxes: "private" | "shared";
}

/** Where applications connect to a member's embedded broker, and who may connect. */
export interface NatsAccess {
  /** The address of the broker itself, without TLS. A starting member may choose another port. */
  readonly listenNatsUrl: string;
  /** The address of this process's NATS proxy, which accepts applications for the broker. */
  readonly natsProxyUrl: string | undefined;
  /**
   * Who may connect to the broker. "off" means that the broker has no address for applications, and that it
   * accepts only logins with a secret.
   */
  readonly natsAdmits: "anybody" | "with-certificate" | "with-secret" | "off";
}

export function needsClientCertificates(
  settings: Pick<TlsSettings, "trustedCaFile" | "clientCertAuth">,
): boolean {
  return settings.clientCertAuth || settings.trustedCaFile !== undefined;
}

/**
 * Returns whether every user of this machine can connect at the client URLs. That is not so if certificates
 * are required, or if all URLs are unix sockets, whose directory may restrict access.
 */
export function admitsLocalUsers(settings: NatsAccessSettings): boolean {
  const urls = [...settings.listenClientUrls, ...(settings.listenClientHttpUrls ?? [])];
  return !needsClientCertificates(settings) && urls.some((url) => socketPathOf(url) === undefined);
}

/**
 * Decides who may use the broker. The broker is as restricted as the etcd client port, unless the operator
 * has configured an unencrypted address for the broker.
 */
export function natsAccessOf(settings: NatsAccessSettings): NatsAccess {
  const { listenNatsUrl: configuredUrl, natsClients } = settings;
  const needsCertificates = needsClientCertificates(settings);
  if (configuredUrl === "off")
    return { listenNatsUrl: NATS_URL_DEFAULT, natsProxyUrl: undefined, natsAdmits: "off" };
  if (configuredUrl !== undefined && isEncryptedUrl(configuredUrl)) {
    const policyWithoutSecrets = needsCertificates ? "with-certificate" : "anybody";
    const natsAdmits = natsClients === undefined ? policyWithoutSecrets : "with-secret";
    return { listenNatsUrl: NATS_URL_DEFAULT, natsProxyUrl: configuredUrl, natsAdmits };
  }
  const url = configuredUrl ?? NATS_URL_DEFAULT;
  // Applications connect through the NATS proxy even with secrets, because the broker itself would disconnect
  // an application that is slow or busy.
  if (natsClients !== undefined) return { listenNatsUrl: url, natsProxyUrl: url, natsAdmits: "with-secret" };
  return configuredUrl === undefined && !admitsLocalUsers(settings)
    ? { listenNatsUrl: url, natsProxyUrl: undefined, natsAdmits: "with-secret" }
    : { listenNatsUrl: url, natsProxyUrl: url, natsAdmits: "anybody" };
}

/**
 * Returns a list with the address at which applications connect to the broker. The list is empty if
 * `--listen-nats-url` is `off`.
 */
export function applicationUrls(access: NatsAccess): readonly string[] {
  return access.natsAdmits === "off" ? [] : [access.natsProxyUrl ?? access.listenNatsUrl];
}

/** A setting that leaves the broker less protected than the etcd client port. */
export interface NatsWeakness {
  readonly flag: string;
  readonly url: string;
  readonly text: string;
  readonly remedy: string;
}

/**
 * Lists the ways in which the broker is less protected than the client port. They are reported for loopback
 * addresses too, because every user of the machine can reach those.
 */
export function natsWeaknesses(options: NatsAccess & NatsAccessSettings): NatsWeakness[] {
  const { natsProxyUrl: url, natsAdmits } = options;
  if (url === undefined || natsAdmits === "with-secret") return [];
  const weaknesses: NatsWeakness[] = [];
  if (natsAdmits === "anybody" && needsClientCertificates(options))
    weaknesses.push({
      flag: "--listen-nats-url",
      url,
      text: "clients need certificates, but the broker lets applications in without one",
      remedy: "Leave out --listen-nats-url, give it tls://, or demand secrets with --nats-clients.",
    });
  if (options.natsInboxes === "shared")
    weaknesses.push({
      flag: "--nats-inboxes",
      url,
      text: "NATS clients without a secret can hear each other's answers and tokens",
      remedy: "Leave out --nats-inboxes shared.",
    });
  return weaknesses;
}
