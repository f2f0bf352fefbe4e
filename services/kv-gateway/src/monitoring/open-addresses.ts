import type { GatewaySecurity } from "@quorate/inspection";
import { isEncryptedUrl, isLocalUrl, type TlsSettings } from "@quorate/options";
import type { Logger } from "@quorate/telemetry";
import type { Transport } from "@quorate/transport";
import type { AuthView } from "../middleware/auth/auth-view";

export interface OpenAddressesDependencies {
  readonly users: Pick<AuthView, "access" | "onChange">;
  readonly logger: Pick<Logger, "warn">;
}

/** Returns the addresses that other machines can reach without a client certificate. */
export function openAddresses(
  urls: readonly string[],
  settings: Pick<TlsSettings, "trustedCaFile" | "clientCertAuth">,
): readonly string[] {
  return withoutCertificates(urls, settings).filter((url) => !isLocalUrl(url));
}

/** Returns the addresses, including local addresses, at which clients need no certificate. */
export function withoutCertificates(
  urls: readonly string[],
  { trustedCaFile, clientCertAuth }: Pick<TlsSettings, "trustedCaFile" | "clientCertAuth">,
): readonly string[] {
  const needsCertificates = clientCertAuth || trustedCaFile !== undefined;
  return urls.filter((url) => !(needsCertificates && isEncryptedUrl(url)));
}

/**
 * Logs a warning if `urls` are served while authentication is off. `urls` are addresses that need no client
 * certificate.
 *
 * The check runs again at each change of users, because authentication may be turned on or off at any time,
 * and its state isn't known at the start.
 */
export function warnOfOpenAddresses(
  urls: readonly string[],
  { users, logger }: OpenAddressesDependencies,
): void {
  if (urls.length === 0) return;
  let wasOpen = false;
  const check = (): void => {
    if (users.access === undefined) return;
    const isOpen = !users.access.state.isEnabled;
    if (isOpen && !wasOpen)
      logger.warn("INSECURE: whoever reaches these addresses can read and write all keys", {
        urls,
        remedy: "demand client certificates (--trusted-ca-file), or turn on users (etcdctl auth enable)",
      });
    wasOpen = isOpen;
  };
  users.onChange(check);
  check();
}

type BrokerConnection = Pick<Transport, "status" | "broker" | "brokerHasUsers">;

/**
 * Returns the gateway's broker if it has no users, and the gateway reaches it at an address other than
 * loopback. Authentication doesn't close such a broker, because its clients can talk to the members directly.
 */
export function brokerWeaknesses(transport: BrokerConnection): GatewaySecurity["weaknesses"] {
  const broker = transport.status === "connected" ? transport.broker?.() : undefined;
  if (broker === undefined || transport.brokerHasUsers?.() !== false) return [];
  const url = `nats://${broker.address}`;
  if (isLocalUrl(url)) return [];
  return [
    {
      url,
      text: "the broker has no users, so whoever can connect to it can read and write all keys, even with authentication on",
      remedy: "Give the brokers users: quorate broker-config.",
    },
  ];
}

/** Logs one warning for each broker with a weakness that the gateway connects to, now or later. */
export function warnOfOpenBrokers(
  transport: BrokerConnection & Pick<Transport, "onStatus">,
  logger: Pick<Logger, "warn">,
): void {
  const loggedUrls = new Set<string>();
  const check = (): void => {
    for (const { url, text, remedy } of brokerWeaknesses(transport)) {
      if (!loggedUrls.has(url)) logger.warn(`INSECURE: ${text}`, { urls: [url], remedy });
      loggedUrls.add(url);
    }
  };
  transport.onStatus(check);
  check();
}
